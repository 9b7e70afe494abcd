//! Tiered storage: copies to a folder and scans of it. Apache Kafka has Aiven's plugin, with a cache and read-ahead of
//! the sizes that Ottla has by default.

use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;

use anyhow::{Context, Result, ensure};

use super::contender::{Contender, Running, Site};
use super::latency::{self, Pace};
use super::rows::{GIB, NOT_MORE, NOT_WORSE, Plan};
use super::sheet::{Aim, Sheet, Unit};
use super::{beside, throughput};
use crate::kit::broker::Node;
use crate::kit::remote_store::{Folder, plugin};
use crate::kit::{Layout, Stopwatch};
use crate::raw::leader::{self, EARLIEST_LOCAL, EARLIEST_PENDING_UPLOAD, LATEST};
use crate::raw::{Connection, admin};

const KEYS: [(&str, &str); 10] = [
    ("remote.log.storage.system.enable", "true"),
    ("remote.log.manager.task.interval.ms", "100"),
    ("remote.fetch.max.wait.ms", "20000"),
    ("log.initial.task.delay.ms", "100"),
    ("log.retention.check.interval.ms", "500"),
    ("log.segment.delete.delay.ms", "0"),
    ("rlmm.config.remote.log.metadata.topic.num.partitions", "3"),
    ("rsm.config.fetch.chunk.cache.class", "io.aiven.kafka.tieredstorage.fetch.cache.MemoryChunkCache"),
    ("rsm.config.fetch.chunk.cache.size", "134217728"),
    ("rsm.config.fetch.chunk.cache.prefetch.max.size", "8388608"),
];
const PACE: Pace<'static> = Pace { topic: "calm", partition: 0, rate: 20_000, linger_ms: 1 };

/// Measures all contenders in turn, each on a new node in each round.
///
/// # Errors
/// A contender fails.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    for contender in (0..plan.rounds).flat_map(|_| contenders) {
        let keys = [plugin::keys(&Folder(dir.join("store")), 4 << 20)?, plugin::single_node_keys()].concat();
        let keys = keys.iter().map(|(key, value)| (*key, value.as_str())).chain(KEYS);
        let layout = Layout { release: plugin::RELEASE, ..Layout::default() };
        let layout = keys.fold(layout, |layout, (key, value)| layout.with(key, value));
        let running = Site::on(*contender, Node::new(&dir.join(contender.text()), layout)?)?.start()?;
        one(&running, plan, sheet).with_context(|| contender.text())?;
        drop(running);
        std::fs::remove_dir_all(dir)?;
    }
    Ok(())
}

fn one(it: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let (address, name, bytes) = (it.address(), it.site.name, plan.mib << 20);
    // The tenth also serves as the warm-up.
    copy_and_scan(it, "tenth", bytes / 10, &mut Sheet::default())?;
    let (with_a_tenth, _) = it.process.resident_kib()?;
    copy_and_scan(it, "whole", bytes, sheet)?;
    let resident = it.process.resident_kib()?.0 as f64;
    sheet.add("memory after a remote scan", Unit::Mib, NOT_MORE, name, resident / 1024.0);
    let growth = resident / with_a_tenth as f64;
    sheet.add("memory with ten times the data in the tier", Unit::Times, Aim::Under(1.25), name, growth);

    admin::create(&mut Connection::open(&address)?, PACE.topic, 1)?;
    latency::measure(&address, PACE, 2)?;
    let p99 = || anyhow::Ok(latency::measure(&address, PACE, plan.seconds)?.value_at_quantile(0.99) as f64 / 1000.0);
    rustix::fs::sync();
    let calm = p99()?;
    let busy = beside::during(
        &|is_over| {
            while !is_over.load(Relaxed) {
                throughput::consume(&address, "whole", 1, bytes)?;
            }
            Ok(())
        },
        p99,
    )?;
    sheet.add("p99 beside a remote scan", Unit::Milliseconds, NOT_MORE, name, busy);
    sheet.add("p99 beside a remote scan, relative to calm", Unit::Times, Aim::Under(2.0), name, busy / calm);
    Ok(())
}

/// Writes a topic, then turns its tier on, and reads `bytes` once they are only in the store.
fn copy_and_scan(it: &Running, topic: &str, bytes: u64, sheet: &mut Sheet) -> Result<()> {
    let (address, name, segment) = (it.address(), it.site.name, (bytes / 16).max(2 << 20));
    let mut connection = Connection::open(&address)?;
    admin::create_with(&mut connection, topic, 1, &[("segment.bytes", &segment.to_string())])?;
    throughput::produce(&address, topic, 1, bytes)?;
    let end = leader::list_offset(&mut connection, topic, LATEST)?;
    // Seal the last of those segments.
    throughput::produce(&address, topic, 1, segment)?;
    rustix::fs::sync();
    let mut reach = |configs: &[(&str, &str)], timestamp| {
        admin::alter(&mut connection, topic, configs)?;
        leader::eventually("the topic is in the store", || {
            let offset = leader::list_offset(&mut connection, topic, timestamp)?;
            ensure!(offset >= end, "the offset for {timestamp} is {offset}, not {end}");
            Ok(())
        })
    };
    let mut measure = |title: &str, cpu_aim, work: &mut dyn FnMut() -> Result<()>| {
        let (before, watch) = (it.process.cpu()?, Stopwatch::start());
        work()?;
        let (seconds, cpu) = (watch.elapsed().as_secs_f64(), it.process.cpu()?.saturating_sub(before).as_secs_f64());
        sheet.add(title, Unit::MegabytesPerSecond, NOT_WORSE, name, bytes as f64 / seconds / 1e6);
        sheet.add(&format!("{title}, CPU"), Unit::CpuSecondsPerGib, cpu_aim, name, cpu * GIB / bytes as f64);
        anyhow::Ok(())
    };
    measure("copy to the tier", NOT_MORE, &mut || {
        reach(&[("remote.storage.enable", "true")], EARLIEST_PENDING_UPLOAD)
    })?;
    reach(&[("local.retention.bytes", "1")], EARLIEST_LOCAL)?;
    rustix::fs::sync();
    measure("remote scan", Aim::AtMost(0.5), &mut || throughput::consume(&address, topic, 1, bytes).map(drop))
}
