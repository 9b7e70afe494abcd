//! The writes and reads of `load`, over TLS.

use std::path::Path;

use anyhow::Result;

use super::contender::{self, Contender, Running};
use super::load::{self, PARTITIONS};
use super::plan::Plan;
use super::sheet::Sheet;
use super::{settling, throughput};
use crate::kit::secure::Authority;
use crate::kit::{Layout, port};
use crate::raw::{Connection, admin};

const READ: &str = "tls-read";
const RECORDS_PER_BATCH: usize = 64;

/// # Errors
/// A broker fails.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    std::fs::create_dir_all(dir)?;
    Authority::new(dir)?.issue("node")?;
    let port = port::free()?;
    let layout = Layout::default()
        .with_listener("SECURE", "SSL", port)
        .with("ssl.keystore.type", "PEM")
        .with("ssl.keystore.location", &dir.join("node-all.pem").display().to_string())
        // The first choice of Java's clients and of OpenSSL.
        .with("ssl.cipher.suites", "TLS_AES_256_GCM_SHA384");
    contender::on_new_nodes(dir, &layout, contenders, |node| {
        let mut secure = Connection::open_with_tls(&format!("127.0.0.1:{port}"), &dir.join("ca.pem"))?;
        measure(node, &mut secure, plan, sheet)
    })
}

fn measure(node: &Running, secure: &mut Connection, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let partitions = Vec::from_iter(0..PARTITIONS);
    let batch = throughput::filled(RECORDS_PER_BATCH)?;
    let request_bytes = (batch.len() * partitions.len()) as u64;
    let requests = plan.bytes.div_ceil(request_bytes);
    let mut topics = (0..).map(|number| format!("tls-{number}"));
    settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
        let topic = topics.next().unwrap_or_default();
        admin::create(secure, &topic, PARTITIONS)?;
        let usage = load::transfer(node, "produce over TLS", sheet, || {
            Ok((throughput::repeat(secure, &topic, &partitions, &batch, requests)?, requests * request_bytes))
        })?;
        node.delete_topic(&topic)?;
        Ok(usage)
    })?;
    admin::create(secure, READ, PARTITIONS)?;
    let (_, bytes) = throughput::produce(&node.address(), READ, PARTITIONS, plan.bytes)?;
    settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
        let consume = || throughput::consume_over(secure, READ, &partitions, bytes, None);
        load::transfer(node, "consume over TLS", sheet, consume)
    })
}
