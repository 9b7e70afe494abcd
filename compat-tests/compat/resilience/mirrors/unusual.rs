//! Sources that differ in how they are read: with tokens that expire, without topic ids, or from their tier.

use std::path::Path;

use anyhow::{Result, ensure};

use super::source::Source;
use super::{layout, ottla, start_destination};
use crate::compat::harness::Harness;
use crate::kit::authorization_server::AuthorizationServer;
use crate::kit::jars::Release;
use crate::kit::remote_store::{Folder, plugin};
use crate::kit::{Layout, programs};
use crate::raw::leader::{self, EARLIEST_LOCAL};
use crate::raw::{Connection, admin};
use crate::wait::eventually;

const TOPIC: &str = "events";
const PARTITIONS: i32 = 3;

pub fn with_tokens(harness: &Harness, name: &str) -> Result<String> {
    let (dir, server) = (harness.folder(name)?, AuthorizationServer::start(10)?);
    let source = Source::with_tokens(&dir.join("source"), &server)?;
    fill(&source, &[])?;
    copy(&source, &dir, || {
        let first = server.tokens();
        eventually("the brokers renew their tokens", || {
            ensure!(server.tokens() >= 2 * first, "{} were issued", server.tokens());
            Ok(())
        })
    })
}

pub fn without_ids(harness: &Harness, name: &str) -> Result<String> {
    let layout = Layout { release: Release::Second, ..layout() }.with("inter.broker.protocol.version", "2.7");
    let dir = harness.folder(name)?;
    let source = Source::with_zookeeper(&dir.join("source"), layout)?;
    fill(&source, &[])?;
    copy(&source, &dir, || Ok(()))
}

pub fn from_tier(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let keys = [plugin::keys(&Folder(dir.join("store")), 1 << 20)?, plugin::single_node_keys()].concat();
    let layout = Layout { release: plugin::RELEASE, ..layout() }
        .with("remote.log.storage.system.enable", "true")
        .with("remote.log.manager.task.interval.ms", "100")
        .with("log.initial.task.delay.ms", "100")
        .with("log.retention.check.interval.ms", "500")
        .with("rlmm.config.remote.log.metadata.topic.num.partitions", "1");
    let source = Source::plain(&dir.join("source"), keys.iter().fold(layout, |it, (key, value)| it.with(key, value)))?;
    let connection = &mut fill(&source, &[("remote.storage.enable", "true"), ("local.retention.ms", "1")])?;
    eventually("records are only in the store", || {
        let start = leader::list_offset(connection, TOPIC, EARLIEST_LOCAL)?;
        ensure!(start >= 100, "the local log starts at {start}");
        Ok(())
    })?;
    copy(&source, &dir, || Ok(()))
}

fn write(source: &Source) -> Result<()> {
    (0..PARTITIONS).try_for_each(|partition| {
        let args = ["-P", "-t", TOPIC, "-p", &partition.to_string()];
        programs::kcat(&source.broker.address(), &args, "record\n".repeat(100).as_bytes())?.ok().map(drop)
    })
}

/// One partition starts within a batch.
fn fill(source: &Source, configs: &[(&str, &str)]) -> Result<Connection> {
    let mut connection = Connection::open(&source.broker.address())?;
    admin::create_with(&mut connection, TOPIC, PARTITIONS, configs)?;
    write(source)?;
    admin::delete_records(&mut connection, TOPIC, 1, 7)?;
    Ok(connection)
}

/// Mirrors what is there, and what is written after `between`.
fn copy(source: &Source, dir: &Path, between: impl FnOnce() -> Result<()>) -> Result<String> {
    let cluster = start_destination(dir)?;
    source.mirror_to(&cluster)?;
    ottla(&cluster.addresses(), "mirror describe old --wait")?;
    between()?;
    write(source)?;
    ottla(&cluster.addresses(), "mirror promote old --max-wait 45s")?;
    let read = |address: &str| {
        let text = programs::kcat(address, &["-C", "-t", TOPIC, "-e", "-f", "%p %o %T %s\n"], b"")?.ok()?;
        let mut lines = Vec::from_iter(text.lines().map(str::to_owned));
        lines.sort();
        anyhow::Ok(lines)
    };
    let (original, copy) = (read(&source.broker.address())?, read(&cluster.addresses())?);
    ensure!(original.len() == 593, "the source has {} records", original.len());
    ensure!(copy == original, "the copy has {copy:?}");
    Ok(format!("{} records have their offsets and timestamps", copy.len()))
}
