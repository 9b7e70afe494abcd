//! The latency of small writes, while another client makes the broker compute. That client has a fixed rate, so that
//! each contender gets the same work.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::compressing::GzipProducer;
use super::contender::{Contender, Running, Site};
use super::latency::{self, Pace};
use super::plan::Plan;
use super::settling::{self, Meter};
use super::sheet::{Aim, NOT_MORE, Sheet, Unit};
use super::three::ended;
use crate::kit::broker::Node;
use crate::kit::{Layout, port};
use crate::raw::{Connection, admin};

const SMALL: Pace<'static> = Pace { topic: "small", partition: 0, rate: 1000, linger_ms: 1 };
const GZIP_REQUESTS_PER_SECOND: u32 = 20;
const HANDSHAKES_PER_SECOND: u32 = 100;
const HANDSHAKES: &str = include_str!("neighbours/handshakes.py");

/// # Errors
/// The broker fails, or `openssl` or `python3` is missing.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    std::fs::create_dir_all(dir)?;
    let key_store = dir.join("node.pem");
    make_key_store(&key_store)?;
    for contender in contenders {
        eprintln!("  {}", contender.text());
        let dir = dir.join(contender.text());
        one(&dir, &key_store, plan, *contender, sheet).with_context(|| contender.text())?;
        std::fs::remove_dir_all(&dir)?;
    }
    Ok(())
}

fn one(dir: &Path, key_store: &Path, plan: &Plan, contender: Contender, sheet: &mut Sheet) -> Result<()> {
    let tls_port = port::free()?;
    let layout = Layout::default()
        .with_listener("SECURE", "SSL", tls_port)
        .with("ssl.keystore.type", "PEM")
        .with("ssl.keystore.location", &key_store.display().to_string());
    let node = Site::on(contender, &Node::new(dir, layout)?)?.start()?;
    admin::create(&mut Connection::open(&node.address())?, SMALL.topic, 1)?;
    let mut producer = GzipProducer::new(&node.address())?;
    let compress = |length| producer.run(GZIP_REQUESTS_PER_SECOND, length);
    measure(&node, plan, "gzip requests", Aim::AtMost(0.7), sheet, compress)?;
    measure(&node, plan, "TLS handshakes", NOT_MORE, sheet, |length| handshakes(tls_port, key_store, length))
}

/// `neighbour` works for the given time, and returns how many of `what` it has made.
fn measure(
    node: &Running,
    plan: &Plan,
    what: &str,
    aim: Aim,
    sheet: &mut Sheet,
    mut neighbour: impl FnMut(Duration) -> Result<u32>,
) -> Result<()> {
    let address = node.address();
    let contender = node.site.name;
    let length = Duration::from_millis(latency::LEAD_IN_MS) + plan.short_window();
    settling::measure(plan, plan.short_window(), contender, sheet, |sheet| {
        rustix::fs::sync();
        let meter = Meter::start([&node.process])?;
        std::thread::scope(|scope| {
            let writes = scope.spawn(|| latency::measure(&address, SMALL, plan.short_seconds()));
            let rate = f64::from(neighbour(length)?) / length.as_secs_f64();
            let p99 = latency::millis(&ended(writes)?, 0.99);
            sheet.add(&format!("p99 beside {what}"), Unit::Milliseconds, aim, contender, p99);
            sheet.add(what, Unit::PerSecond, Aim::None, contender, rate);
            meter.read(rate)
        })
    })
}

/// Writes an RSA key and its certificate. The elliptic curves of the kit's `Authority` cost too little to show.
fn make_key_store(file: &Path) -> Result<()> {
    let mut openssl = Command::new("openssl");
    openssl.args(["req", "-x509", "-nodes", "-newkey", "rsa:2048", "-subj", "/CN=localhost"]);
    let output = openssl.arg("-keyout").arg(file).arg("-out").arg(file).output().context("cannot run openssl")?;
    ensure!(output.status.success(), "openssl failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

fn handshakes(port: u16, certificate: &Path, length: Duration) -> Result<u32> {
    let mut python = Command::new("python3");
    python.args(["-c", HANDSHAKES, &port.to_string()]).arg(certificate);
    python.args([HANDSHAKES_PER_SECOND.to_string(), length.as_secs_f64().to_string()]);
    Ok(checks::shell::output(python)?.trim().parse()?)
}
