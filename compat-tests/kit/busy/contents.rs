//! What the busy cluster has. The narrow login sees the names that start with `shop-`.

use anyhow::{Result, ensure};

use super::Site;
use super::client::{Client, To};
use crate::raw::leader::{self, EARLIEST, Leader};
use crate::raw::record::{self, BatchOptions, Codec, NewRecord};
use crate::raw::{Connection, admin};
use crate::wait::eventually;

/// Has transfers, each of which is a transaction with a debit and a credit in different partitions.
pub const LEDGER: &str = "shop-ledger";
/// Is compacted all the time.
pub const PRICES: &str = "shop-prices";
/// Loses its oldest segments to retention all the time.
pub const CLICKS: &str = "shop-clicks";
pub const ORDERS: &str = "shop-orders";
/// Has a record of [`LONG_TRANSACTION`] in each partition, at [`LONG_TRANSACTION_OFFSET`].
pub const REFUNDS: &str = "shop-refunds";
/// Has its only replica on [`LONE_NODE`].
pub const DRAFTS: &str = "shop-drafts";
/// Is read only by a group that the narrow login cannot see.
pub const RECEIPTS: &str = "shop-receipts";
/// Is the only topic that nobody needs.
pub const IDLE: &str = "shop-idle";
/// Is not used either, but keeps its records for ever.
pub const HISTORY: &str = "shop-history";
/// Is written by the mirror [`MIRROR`].
pub const IMPORTS: &str = "shop-imports";
pub const SALARIES: &str = "hr-salaries";

pub const LONE_NODE: i32 = 3;
pub const MIRROR: &str = "imports";
/// The transactional id that writes the ledger.
pub const TRANSFERS: &str = "shop-transfers";
/// The id of a transaction that stays open. Its records have timestamps that are an hour old.
pub const LONG_TRANSACTION: &str = "hr-refunds";
pub const LONG_TRANSACTION_OFFSET: i64 = 10;
/// Retention never deletes one of the newest this many records of [`CLICKS`], which take less than its 16 KiB.
pub const RETAINED_CLICKS: i64 = 200;

pub struct Topic {
    pub name: &'static str,
    pub partitions: i32,
    /// The end offset of each partition when the cluster has started. Only three topics grow from there.
    pub first_end: i64,
    configs: &'static str,
}

const fn topic(name: &'static str, partitions: i32, first_end: i64, configs: &'static str) -> Topic {
    Topic { name, partitions, first_end, configs }
}

pub const TOPICS: [Topic; 11] = [
    topic(LEDGER, 3, 0, "flush.messages=1"),
    topic(PRICES, 1, 150, "cleanup.policy=compact internal.segment.bytes=4096 min.cleanable.dirty.ratio=0.01"),
    topic(CLICKS, 1, 450, "retention.bytes=16384 internal.segment.bytes=4096"),
    topic(ORDERS, 3, 100, "retention.ms=86400000"),
    topic(REFUNDS, 2, 110, ""),
    topic(DRAFTS, 1, 10, ""),
    topic(RECEIPTS, 1, 10, ""),
    topic(IDLE, 1, 0, ""),
    topic(HISTORY, 1, 10, "retention.ms=-1"),
    topic(IMPORTS, 1, 30, ""),
    topic(SALARIES, 1, 100, ""),
];

pub struct Group {
    pub name: &'static str,
    /// The group's type: `classic`, `consumer`, `share` or `streams`.
    pub kind: &'static str,
    /// The topics to which its one member subscribes. Without any, the group has no member.
    pub subscription: &'static [&'static str],
    /// The offsets of each topic's partitions, from partition 0 on. For a share group, they are the start offsets.
    pub commits: &'static [(&'static str, &'static [i64])],
}

/// The group that keeps committing the end offset of [`PRICES`].
pub const MOVING_GROUP: &str = "shop-tail";

pub const GROUPS: [Group; 8] = [
    Group {
        name: "shop-app",
        kind: "classic",
        subscription: &[ORDERS, SALARIES],
        commits: &[(ORDERS, &[100, 100, 100]), (SALARIES, &[0])],
    },
    // Its member has not noticed the third partition.
    Group { name: "shop-outgrown", kind: "classic", subscription: &[ORDERS], commits: &[(ORDERS, &[100, 100])] },
    // It waits for the long transaction.
    Group { name: "shop-billing", kind: "consumer", subscription: &[REFUNDS], commits: &[(REFUNDS, &[10, 10])] },
    Group { name: "shop-workers", kind: "share", subscription: &[ORDERS], commits: &[(ORDERS, &[70, 80, 90])] },
    Group { name: "shop-totals", kind: "streams", subscription: &[ORDERS], commits: &[(ORDERS, &[1, 2, 3])] },
    Group { name: "shop-archive", kind: "classic", subscription: &[], commits: &[(DRAFTS, &[3]), (SALARIES, &[40])] },
    Group { name: MOVING_GROUP, kind: "classic", subscription: &[], commits: &[(PRICES, &[150])] },
    Group { name: "hr-payroll", kind: "classic", subscription: &[], commits: &[(RECEIPTS, &[4])] },
];

const FIRST_SCHEMA: &str = r#"{"type":"record","name":"Row","fields":[{"name":"id","type":"long"}]}"#;
/// The text of the schema with id 2. It is also in the file `{dir}/2.avsc`.
pub const SECOND_SCHEMA: &str = concat!(
    r#"{"type":"record","name":"Row","fields":[{"name":"id","type":"long"},"#,
    r#"{"name":"note","type":"string","default":""}]}"#
);

/// The commands that create everything but topics and groups.
const COMMANDS: [&str; 12] = [
    "acl add --allow-principal User:shop --operation Read --operation DescribeConfigs --topic shop- --group shop- \
     --resource-pattern-type prefixed",
    "acl add --allow-principal User:shop --operation Describe --transactional-id shop- \
     --resource-pattern-type prefixed",
    "acl add --allow-principal User:shop --operation Describe --cluster",
    "acl add --allow-principal User:intern --operation Create --cluster",
    "acl add --allow-principal User:intern --operation Write --topic hr-salaries",
    "acl add --deny-principal User:intern --operation Describe --topic hr-salaries",
    "user set intern --password secret",
    "quota set --user intern consumer_byte_rate=1000000",
    "rule set keep --topics hr-* --protected",
    "schema register shop-orders-value {dir}/1.avsc",
    "schema register shop-orders-value {dir}/2.avsc",
    "schema register hr-salaries-value {dir}/1.avsc",
];

/// Returns the key of the record at an offset, in any topic but the ledger.
pub fn key_at(offset: i64) -> String {
    if is_key_unique(offset) { format!("once-{offset}") } else { format!("often-{}", offset % 7) }
}

/// Returns true if no other record has the key of the one at this offset, so that compaction must keep it.
pub fn is_key_unique(offset: i64) -> bool {
    offset % 10 == 0
}

/// Returns the value of the record at an offset, in any topic but the ledger.
pub fn value_at(offset: i64) -> String {
    format!("record {offset:033}")
}

pub(super) fn record_at(offset: i64, timestamp: i64) -> NewRecord {
    NewRecord { timestamp, key: key_at(offset).into_bytes(), value: Some(value_at(offset).into_bytes()) }
}

/// Returns true if this transfer of the ledger is committed. The others are aborted.
pub fn is_committed(transfer: i64) -> bool {
    transfer % 4 != 3
}

/// Returns the partition and the amount of a transfer's debit and credit. Their key is the transfer's number.
pub fn entries_of(transfer: i64) -> [(i32, i64); 2] {
    let from = (transfer % 3) as i32;
    [(from, -1 - transfer), ((from + 1) % 3, 1 + transfer)]
}

/// Creates the empty topics, the rights and the schemas.
pub(super) fn create(site: &Site, addresses: &[String]) -> Result<()> {
    for Topic { name, partitions, configs, .. } in &TOPICS {
        match *name {
            IMPORTS => {}
            DRAFTS => drop(Leader::create(addresses, DRAFTS, &[LONE_NODE], &[])?),
            _ => {
                let configs: String = configs.split_whitespace().map(|config| format!(" --config {config}")).collect();
                site.change(&format!("topic create {name} --if-not-exists --partitions {partitions}{configs}"))?;
            }
        }
    }
    std::fs::write(site.dir.join("1.avsc"), FIRST_SCHEMA)?;
    std::fs::write(site.dir.join("2.avsc"), SECOND_SCHEMA)?;
    for line in COMMANDS {
        site.change(line)?;
    }
    // A repeated attempt would create a second token.
    site.run(super::Login::Super, "token create")?.ok().map(drop)
}

/// Creates the mirror, and waits until all nodes know its topic. They then know all earlier changes too.
pub(super) fn create_mirror(site: &Site, addresses: &[String], source: &str) -> Result<()> {
    let mut connection = Connection::open(source)?;
    admin::create(&mut connection, IMPORTS, 1)?;
    let records = Vec::from_iter((0..30).map(|offset| record_at(offset, super::load::now_ms())));
    let options = BatchOptions { codec: Codec::None, producer: None, is_transactional: false };
    leader::produce(&mut connection, IMPORTS, &record::encode_batch(&records, options)?)?;
    site.change(&format!("mirror create {MIRROR} --replace --from {source} --topics {IMPORTS} --without-schemas"))?;
    Client::new(addresses).call(To::Leader(IMPORTS, 0), |connection| {
        ensure!(leader::list_offset(connection, IMPORTS, leader::LATEST)? == 30, "the mirror is behind");
        Ok(())
    })?;
    for address in addresses {
        eventually("all nodes know the mirror's topic", || {
            ensure!(admin::existing_topics(&mut Connection::open(address)?, &[IMPORTS])? == 1, "{address} does not");
            Ok(())
        })?;
    }
    Ok(())
}

/// Waits until retention and the cleaner have both removed records.
pub(super) fn wait_until_logs_shrink(addresses: &[String]) -> Result<()> {
    let mut client = Client::new(addresses);
    client.call(To::Leader(CLICKS, 0), |connection| {
        ensure!(leader::list_offset(connection, CLICKS, EARLIEST)? > 0, "retention has deleted nothing");
        Ok(())
    })?;
    client.call(To::Leader(PRICES, 0), |connection| {
        let bytes = leader::fetch(connection, PRICES, 0, false)?.records.unwrap_or_default();
        let batches = record::read(&bytes)?;
        let second = batches.iter().flat_map(|batch| &batch.records).nth(1);
        ensure!(second.is_some_and(|record| record.offset > 1), "the cleaner has removed nothing");
        Ok(())
    })
}
