//! Certificates that expire, and renewals that other nodes would refuse.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use rcgen::ExtendedKeyUsagePurpose::ServerAuth;
use serde_json::Value;

use super::{HEALTH, Harness, Operator};
use crate::crash::node_failures::state;
use crate::kit::broker::{Broker, Node};
use crate::kit::secure::Authority;
use crate::kit::{Cluster, Kind, Layout, http, metrics, port, programs, stopwatch};
use crate::raw::Connection;
use crate::wait::eventually;

const DAY: u64 = 86_400;

pub fn expiry(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let authority = Authority::new(&dir)?;
    let now = stopwatch::now_ms() / 1_000;
    let issue_until = |end| {
        authority.issue_with("node", |it| it.not_after = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(end))
    };
    issue_until(now - DAY)?;
    let layout = with_tls(&dir)?.with("ottla.metrics.listener", "127.0.0.1:0").with("ottla.console.enable", "true");
    let broker = Broker::start(Kind::Ottla, &dir, layout)?;
    let operator = Operator(broker.address());
    operator.hears("has an expired certificate for the listener SECURE")?;
    config_check_refuses(broker.node(), "expired at")?;

    let end = now + 20 * DAY;
    issue_until(end)?;
    let text = eventually("a warning does not fail health", || operator.run(HEALTH)?.ok())?;
    ensure!(text.contains("\nwarning: broker ") && text.contains("CN=node expires at"), "{text}");
    let json: Value = serde_json::from_str(&operator.run(&format!("{HEALTH} --json"))?.ok()?)?;
    ensure!(json["is_healthy"] == true && json["warnings"][0]["severity"] == "risk", "{json}");
    let address = metrics::address(&broker.node().log(Kind::Ottla))?;
    let page = metrics::scrape(&address)?;
    let expiry = format!("ottla_certificate_expiry_timestamp_seconds{{listener=\"SECURE\"}} {end}");
    for line in [&expiry, "ottla_warnings{kind=\"certificate_expiring\"} 1"] {
        ensure!(page.contains(line), "the metrics lack {line}");
    }
    eventually("the console shows the warning", || {
        let (_, page) = http::request(&address, "GET", "/", &[])?;
        ensure!(page.contains("CN=node expires at"), "{page}");
        Ok(())
    })?;

    issue_until(now + 90 * DAY)?;
    eventually("the renewal ends the warning", || {
        let text = operator.run(HEALTH)?.ok()?;
        ensure!(!text.contains("certificate"), "{text}");
        Ok("a problem, a warning, and neither".to_owned())
    })
}

pub fn bad_renewal(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let authority = Authority::new(&dir)?;
    authority.issue("node")?;
    let layout = with_tls(&dir)?
        .with("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,SECURE:SSL,CONTROLLER:SSL")
        .with("inter.broker.listener.name", "SECURE")
        .with("ssl.client.auth", "required");
    let mut cluster = Cluster::start(Kind::Ottla, &dir, &layout)?;
    let operator = Operator(cluster.addresses());
    authority.issue_with("node", |it| it.extended_key_usages = vec![ServerAuth])?;
    let copy = dir.join("copy.pem");
    std::fs::copy(dir.join("node-all.pem"), &copy)?;
    for node in cluster.nodes() {
        let id = node.layout().node_id;
        operator.hears(&format!("broker {id}: ignores the new TLS configuration"))?;
        config_check_refuses(node, "clientAuth")?;
        let setting = format!("listener.name.secure.ssl.keystore.location={}", copy.display());
        let set = programs::ottla(&["config", "set", "--broker", &id.to_string(), &setting, "-b", &operator.0], b"")?;
        ensure!(set.status != 0 && set.stdout.contains("clientAuth"), "{}{}", set.stdout, set.stderr);
    }

    operator.run("topic create orders -p 3 -r 3")?.ok()?;
    let controller = state::active_controller(&mut Connection::open(&cluster.nodes()[0].address())?)?;
    cluster.kill(controller)?;
    operator.hears(&format!("broker {controller}: is down"))?;
    operator.produce()?;
    authority.issue("node")?;
    cluster.start_again(controller)?;
    operator.finds_all_well()
}

fn with_tls(dir: &Path) -> Result<Layout> {
    Ok(Layout::default()
        .with_listener("SECURE", "SSL", port::free()?)
        .with("ssl.keystore.type", "PEM")
        .with("ssl.keystore.location", &dir.join("node-all.pem").to_string_lossy())
        .with("ssl.truststore.type", "PEM")
        .with("ssl.truststore.location", &dir.join("ca.pem").to_string_lossy()))
}

fn config_check_refuses(node: &Node, reason: &str) -> Result<()> {
    let output = programs::ottla(&["check-config", &node.properties().to_string_lossy()], b"")?;
    let text = output.stdout;
    ensure!(
        output.status == 1 && text.lines().any(|line| line.starts_with("invalid: ") && line.contains(reason)),
        "{text}"
    );
    Ok(())
}
