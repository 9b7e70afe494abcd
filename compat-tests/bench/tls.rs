//! Measures throughput and broker CPU time while Kafka's own load generators produce and consume over TLS.

use std::path::Path;

use anyhow::{Context, Result};

use super::contender::{Contender, Site};
use super::java_tools;
use super::rows::{A_QUARTER, GIB, NOT_WORSE, Plan};
use super::sheet::{Sheet, Unit};
use crate::kit::Layout;
use crate::kit::secure::{Login, SecureNode};
use crate::raw::{Connection, admin};

/// Runs all rounds for each contender (a broker being measured).
///
/// # Errors
/// A contender or a tool fails.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    for round in 0..plan.rounds {
        for contender in contenders {
            let dir = dir.join(format!("{}-{round}", contender.text()));
            one(&dir, plan, *contender, sheet).with_context(|| format!("{}: tls", contender.text()))?;
        }
    }
    Ok(())
}

fn one(dir: &Path, plan: &Plan, contender: Contender, sheet: &mut Sheet) -> Result<()> {
    let secure = SecureNode::new(dir, Layout::default(), Login::None)?;
    let broker = Site::on(contender, secure.node.clone())?.start()?;
    admin::create(&mut Connection::open(&broker.address())?, "tls", 1)?;
    let truststore = format!("ssl.truststore.location={}", secure.certificates.join("ca.pem").display());
    let properties = ["security.protocol=SSL", "ssl.truststore.type=PEM", &truststore];
    let file = dir.join("client.properties");
    std::fs::write(&file, properties.join("\n"))?;
    let properties = [properties, java_tools::LARGE_BATCHES].concat();
    // Each record is 1 KiB.
    let records = plan.mib << 10;
    let gib = (records << 10) as f64 / GIB;
    // Produce once without measuring, to warm up Apache Kafka's JVM.
    java_tools::produce(&secure.address, "tls", (records / 4, 1024), &properties)?;
    let before = broker.process.cpu()?;
    let produced = java_tools::produce(&secure.address, "tls", (records, 1024), &properties)?;
    let between = broker.process.cpu()?;
    let consumed = java_tools::consume(&secure.address, "tls", records, &file)?;
    let after = broker.process.cpu()?;
    for (what, speed, cpu) in [("produce", produced, between - before), ("consume", consumed, after - between)] {
        sheet.add(&format!("{what} over TLS"), Unit::MegabytesPerSecond, NOT_WORSE, contender, speed);
        let cpu = cpu.as_secs_f64() / gib;
        sheet.add(&format!("{what} over TLS, CPU"), Unit::CpuSecondsPerGib, A_QUARTER, contender, cpu);
    }
    broker.stop()?;
    Ok(std::fs::remove_dir_all(dir)?)
}
