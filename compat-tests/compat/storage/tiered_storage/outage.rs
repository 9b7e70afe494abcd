//! A store that is slow, down or wrong costs only the reads that need it, and `ottla cluster health` says so.

use anyhow::{Context, Result, ensure};

use super::accounts::settled;
use super::history::Fetched;
use super::{MIB, Shape, layout};
use crate::compat::harness::Harness;
use crate::kit::remote_store::SeaweedFs;
use crate::kit::remote_store::proxy::{Fault, Proxy};
use crate::kit::{Broker, Kind, programs};
use crate::raw::leader::EARLIEST_LOCAL;
use crate::wait::eventually;

pub fn run(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let store = SeaweedFs::start(&dir.join("store"))?;
    let proxy = Proxy::start(store.address())?;
    let layout = layout(SeaweedFs::plugin_keys(proxy.address()))
        .with("rsm.config.storage.s3.api.call.attempt.timeout", "2000")
        .with("remote.log.manager.task.retry.backoff.max.ms", "1000");
    let broker = Broker::start(Kind::Ottla, &dir, layout)?;
    for fault in Fault::ALL {
        one(&broker, &proxy, fault).with_context(|| format!("{fault:?}"))?;
    }
    let segments = settled(&broker.address(), &store, "there are some", |all| !all.is_empty())?;
    let configs = programs::ottla(&["config", "get", "--broker", "7", "-b", &broker.address()], b"")?.ok()?;
    let log = std::fs::read_to_string(broker.node().log(Kind::Ottla))?;
    ensure!(!(log + &configs).contains(SeaweedFs::SECRET), "the log or the configuration shows the secret key");
    Ok(format!(
        "{} requests failed in {} ways; {} segments are whole",
        proxy.injected(),
        Fault::ALL.len(),
        segments.len()
    ))
}

/// Each fault gets a topic of its own, of which the broker has cached nothing.
fn one(broker: &Broker, proxy: &Proxy, fault: Fault) -> Result<()> {
    let (address, topic) = (broker.address(), format!("{fault:?}").to_lowercase());
    let health = || programs::ottla(&["cluster", "health", "--max-disk-usage", "100", "-b", &address], b"");
    let mut history = Shape::SMALL.create(std::slice::from_ref(&address), &topic, &[broker.node().layout().node_id])?;
    history.write(3 * MIB)?;
    Shape::SMALL.wait_until_tiered(&mut history)?;
    let tail = history.end();

    proxy.fail(&[fault], 100);
    history.write(3 * MIB)?;
    history.read(if fault.fails_writes() { tail } else { history.end() - 1 }, history.end(), false)?;
    // Only the outer error is retried.
    eventually("cluster health reports the store", || {
        match history.fetch(0, false) {
            Ok(Fetched::Nothing(_)) => {}
            Ok(Fetched::UpTo(_)) => return Ok(Err(anyhow::anyhow!("records came from a store that gives none"))),
            Err(wrong) => return Ok(Err(wrong)),
        }
        let report = health()?;
        let is_named = report.stdout.contains("remote storage has been failing") && report.stdout.contains(&topic);
        let has_lag = report.stdout.contains("the copies are") || !fault.fails_writes();
        ensure!(report.status == 1 && is_named && has_lag, "it says {}{}", report.stdout, report.stderr);
        ensure!(!report.stdout.contains(SeaweedFs::SECRET), "it shows the secret key");
        let log = std::fs::read_to_string(broker.node().log(Kind::Ottla))?;
        let is_warning = |line: &str| (line.contains("WARN") || line.contains("ERROR")) && line.contains(&topic);
        ensure!(log.lines().any(is_warning), "the log has no warning about {topic}");
        Ok(Ok(()))
    })??;
    let local_start = history.leader.offset(EARLIEST_LOCAL)?;
    ensure!(local_start <= tail || !fault.fails_writes(), "offsets below {local_start} left the disk without a copy");

    proxy.heal();
    Shape::SMALL.wait_until_tiered(&mut history)?;
    history.verify(0)?;
    eventually("the cluster is healthy", || health()?.ok().map(drop))
}
