//! Tiered storage (KIP-405): the list of its checks, and what they share.

mod accounts;
mod cluster;
mod exchange;
mod health;
mod history;
mod one_node;
mod outage;
mod trouble;

use anyhow::{Result, ensure};
use checks::Need;

use super::{Entry, Tier};
use crate::kit::Layout;
use crate::kit::remote_store::Keys;
use crate::raw::leader::{self, EARLIEST_LOCAL, Leader};
use history::{History, RECORDS};

const MIB: u64 = 1 << 20;

pub fn entries() -> Vec<Entry> {
    let with_s3 = |name, run| Entry::isolated(name, run).tier(Tier::All).needs(&[Need::Seaweedfs]);
    vec![
        Entry::isolated("tiers in a folder", one_node::folder).tier(Tier::Test).needs(&[]),
        with_s3("tiers in s3", one_node::s3),
        Entry::isolated("tiers in azure", one_node::azure).tier(Tier::All).needs(&[Need::Node]),
        with_s3("tiers with a failing store", outage::run),
        with_s3("tiers under node failures", trouble::run),
        Entry::isolated_with("tiers from kafka and back, plain", false, exchange::run).tier(Tier::All),
        Entry::isolated_with("tiers from kafka and back, compressed", true, exchange::run).tier(Tier::All),
        Entry::isolated("tiers in a mixed cluster", cluster::mixed).tier(Tier::All).needs(&[Need::Java]),
        Entry::isolated("tiers for a replaced broker", cluster::replaced).needs(&[]),
        Entry::isolated("tiers in cluster health", health::run).tier(Tier::All).needs(&[]),
    ]
}

/// Returns the keys of a broker that tiers to `store`, with short intervals and few internal partitions.
fn broker_keys(store: Keys) -> Keys {
    let keys = [
        ("remote.log.storage.system.enable", "true"),
        ("remote.log.manager.task.interval.ms", "100"),
        ("ottla.remote.storage.counter.interval.ms", "500"),
        ("rlmm.config.remote.log.metadata.topic.num.partitions", "3"),
        ("log.initial.task.delay.ms", "100"),
        ("log.retention.check.interval.ms", "100"),
        ("log.segment.delete.delay.ms", "0"),
        ("log.message.timestamp.after.max.ms", "9223372036854775807"),
        ("transaction.state.log.num.partitions", "3"),
        ("offsets.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.num.partitions", "1"),
    ];
    keys.into_iter().map(|(key, value)| (key, value.to_owned())).chain(store).collect()
}

pub fn layout(store: Keys) -> Layout {
    broker_keys(store).iter().fold(Layout::default(), |layout, (key, value)| layout.with(key, value))
}

/// The sizes of a tiered topic, in bytes.
#[derive(Clone, Copy)]
struct Shape {
    segment: u64,
    local: u64,
}

impl Shape {
    /// The smallest segments, of which only the active one stays on disk.
    const SMALL: Self = Self { segment: MIB, local: 1 };

    fn create(self, addresses: &[String], topic: &str, replicas: &[i32]) -> Result<History> {
        let (segment, local) = (self.segment.to_string(), self.local.to_string());
        let configs =
            [("remote.storage.enable", "true"), ("segment.bytes", &segment), ("local.retention.bytes", &local)];
        History::new(Leader::create(addresses, topic, replicas, &configs)?)
    }

    /// Waits until the leader has no more on its disk than retention allows. Returns the local log start offset.
    fn wait_until_tiered(self, history: &mut History) -> Result<i64> {
        // A batch has a little more than 120,000 bytes, and up to one transaction marker follows it.
        let most = ((self.local + self.segment) / 120_000 + 1).cast_signed() * (RECORDS + 1);
        let end = history.end();
        let mut local_start = i64::MIN;
        // Gigabytes can take longer than one wait allows, so each segment that leaves the disk starts a new wait.
        while local_start < end - most {
            local_start = history.leader.call("the old segments are only in the store", |connection, topic| {
                let start = leader::list_offset(connection, topic, EARLIEST_LOCAL)?;
                ensure!(start > local_start, "offsets {start} to {end} are local");
                Ok(start)
            })?;
        }
        Ok(local_start)
    }
}
