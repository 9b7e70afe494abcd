//! A row for each command that reads: its command line, and what its JSON output must say.
//!
//! In a command line, `{dir}` is the cluster's folder, and `{new}` is a path that does not exist yet.

use anyhow::ensure;
use serde_json::json;

use super::expected::*;
use super::seen::{Check, Situation, items, text};
use crate::kit::Layout;
use crate::kit::busy::NODES;
use crate::kit::busy::contents::*;

pub struct Row {
    pub line: &'static str,
    pub check: Check,
    /// True if the narrow login has the rights for a complete answer, and so must get one while all nodes run.
    pub is_open_to_narrow: bool,
}

/// A row in which both logins must get the complete answer.
fn row(line: &'static str, check: Check) -> Row {
    Row { line, check, is_open_to_narrow: true }
}

/// A row in which the narrow login lacks a right, and may say so.
fn guarded(line: &'static str, check: Check) -> Row {
    Row { line, check, is_open_to_narrow: false }
}

pub fn rows() -> Vec<Row> {
    [records(), topics(), groups(), transactions(), schemas(), cluster(), settings()].into_iter().flatten().collect()
}

/// These rows hold wherever the replicas are, and whatever other topics exist.
pub fn records() -> Vec<Row> {
    vec![
        row("consume shop-ledger --from earliest --until latest --isolation-level read_committed", ledger),
        row("consume shop-prices --from earliest --until latest", |it| {
            let end = *it.truth.end(PRICES, 0).start();
            has_records(it, PRICES, (0..end).filter(|offset| is_key_unique(*offset)))
        }),
        row("consume shop-clicks:0 --from earliest --until latest", |it| {
            let end = it.truth.end(CLICKS, 0);
            has_records(it, CLICKS, end.end() - RETAINED_CLICKS..*end.start())
        }),
        row("consume shop-drafts --from earliest --until latest", |it| has_records(it, DRAFTS, 0..10)),
        guarded("consume hr-salaries --from earliest --until latest", |it| has_records(it, SALARIES, 0..100)),
        row("consume shop-orders --from earliest --until latest --key once-90", |it| {
            it.lists(&json!(it.objects), "partition offset", ["0 90", "1 90", "2 90"])
        }),
        row("consume shop-refunds:1 --from 8 --until latest --isolation-level read_committed", |it| {
            it.lists(&json!(it.objects), "offset", 8..LONG_TRANSACTION_OFFSET)
        }),
    ]
}

fn topics() -> Vec<Row> {
    vec![
        row("topic list", |it| {
            let all = TOPICS.iter().map(|topic| format!("{} {}", topic.name, topic.partitions));
            it.lists_visible(&it.json["topics"], "name partitions", all)
        }),
        guarded("topic list --unused 1s", unused_topics),
        row("topic describe shop-ledger shop-clicks shop-refunds shop-drafts", |it| {
            [LEDGER, CLICKS, REFUNDS, DRAFTS].into_iter().try_for_each(|topic| described_topic(it, topic))
        }),
        guarded("topic describe hr-salaries", |it| described_topic(it, SALARIES)),
        row("topic backup shop-ledger shop-orders --to {new}", backup),
        row("topic backup shop-drafts --to {new}", |it| {
            it.lists(&it.json["topics"], "source records is_complete", ["shop-drafts 10 true"])
        }),
        guarded("topic delete shop-receipts --dry-run", unread_receipts),
        row("partition list", |it| {
            let all = TOPICS.iter().flat_map(|topic| (0..topic.partitions).map(|n| format!("{} {n}", topic.name)));
            it.lists_visible(&it.json["partitions"], "topic partition", all)
        }),
        row("partition list --unavailable", |it| match it.situation {
            Situation::Calm => is_none_yet(it, &it.json["partitions"]),
            Situation::NodeDown => it.entry(&it.json["partitions"], "topic", DRAFTS, |_| Ok(())),
            Situation::Restarting => Ok(()),
        }),
        guarded("partition verify --topic shop-drafts", verified_drafts),
        row("mirror list", |it| it.entry(&it.json["mirrors"], "name", MIRROR, |entry| mirror(it, entry))),
        row("mirror describe imports", |it| mirror(it, &it.json)),
    ]
}

fn groups() -> Vec<Row> {
    vec![
        row("group list", |it| {
            let all = GROUPS.iter().map(|group| format!("{} {}", group.name, group.kind));
            it.lists(&it.json["groups"], "name type", all)
        }),
        guarded("group list --lag", |it| listed_lags(it, None)),
        guarded("group list --topic shop-receipts", |it| listed_lags(it, Some(RECEIPTS))),
        guarded("group describe shop-app", |it| described_group(it, "shop-app")),
        row("group describe shop-outgrown", |it| described_group(it, "shop-outgrown")),
        row("group describe shop-billing", |it| described_group(it, "shop-billing")),
        row("group describe shop-workers", |it| described_group(it, "shop-workers")),
        row("group describe shop-totals", |it| described_group(it, "shop-totals")),
        guarded("group describe shop-archive", |it| described_group(it, "shop-archive")),
        row("group describe shop-tail", |it| described_group(it, MOVING_GROUP)),
        guarded("group describe hr-payroll", |it| described_group(it, "hr-payroll")),
        guarded("group seek shop-archive --to-latest --dry-run", reset_of_archive),
    ]
}

fn transactions() -> Vec<Row> {
    vec![
        row("txn list", |it| {
            it.lists_visible(&it.json["transactions"], "transactional_id", [TRANSFERS, LONG_TRANSACTION])
        }),
        guarded("txn describe hr-refunds", |it| {
            let open = r#"hr-refunds Ongoing ["shop-refunds-0","shop-refunds-1"]"#;
            it.lists(&it.json["transactions"], "transactional_id state partitions", [open])
        }),
        row("txn producers shop-refunds:0", |it| {
            // The other two producers are not transactional.
            let open = Vec::from_iter(items(&it.json["producers"]).iter().filter(|it| !it["start_offset"].is_null()));
            it.lists(&json!(open), "start_offset", [LONG_TRANSACTION_OFFSET])
        }),
        guarded("txn blocking shop-refunds", blocked_refunds),
        guarded("txn hanging", |it| it.lists(&it.json["producers"], "topic partition", [""; 0])),
    ]
}

fn schemas() -> Vec<Row> {
    vec![
        row("schema list", |it| {
            let all = ["shop-orders-value [1,2]", "hr-salaries-value [1]"];
            it.lists_visible(&it.json["subjects"], "name versions", all)
        }),
        row("schema get shop-orders-value", |it| it.is(&it.json["schema"], SECOND_SCHEMA)),
        guarded("schema get hr-salaries-value", |it| it.is(&it.json["id"], 1)),
        row("schema check shop-orders-value {dir}/2.avsc", |it| it.is(&it.json["is_compatible"], true)),
        row("schema diff shop-orders-value", |it| it.is(&json!([it.json["from"], it.json["to"]]), [1, 2])),
        row("schema config shop-orders-value", |it| it.is(&it.json["compatibility"], "BACKWARD")),
        row("schema export", |it| {
            let all = ["shop-orders-value 1 1", "shop-orders-value 2 2", "hr-salaries-value 1 1"];
            it.lists_visible(&it.json["versions"], "subject version id", all)
        }),
    ]
}

fn cluster() -> Vec<Row> {
    vec![
        row("cluster id", |it| it.is(&it.json["cluster_id"], Layout::default().cluster_id)),
        guarded("cluster health", health),
        row("cluster quorum", |it| {
            ensure!(it.situation != Situation::NodeDown || it.json["leader"] != LONE_NODE, "the leader is down");
            it.lists(&it.json["nodes"], "id", NODES)
        }),
        row("cluster features list", |it| {
            it.entry(&it.json["features"], "name", "transaction.version", |feature| it.is(&feature["level"], 2))
        }),
        row("cluster traffic --topic shop-ledger", traffic),
        row("broker list", brokers),
        guarded("broker can-stop 1", |it| match it.situation {
            Situation::Calm => is_yes_soon(it, &it.json["can_stop"]),
            Situation::NodeDown => it.is(&it.json["can_stop"], false),
            Situation::Restarting => Ok(()),
        }),
        row("broker can-stop 3", |it| match it.situation {
            Situation::Calm => it.is(&it.json["can_stop"], false),
            // To stop a node that is down does no harm.
            Situation::NodeDown | Situation::Restarting => Ok(()),
        }),
        row("client list --client judge", clients),
        guarded("migrate check", |it| match it.situation {
            Situation::Calm => is_yes_soon(it, &it.json["is_ready"]),
            Situation::NodeDown => it.is(&it.json["is_ready"], false),
            Situation::Restarting => Ok(()),
        }),
    ]
}

fn settings() -> Vec<Row> {
    vec![
        row("config get --topic shop-clicks retention.bytes", |it| {
            it.lists(&it.json["configs"], "key value", ["retention.bytes 16384"])
        }),
        guarded("config get --broker 3 broker.rack", |it| it.lists(&it.json["configs"], "value", ["rack-3"])),
        guarded("config list", |it| {
            let values = "topic shop-history retention.ms";
            it.entry(&it.json["configs"], "resource key", values, |config| it.is(&config["value"], "-1"))
        }),
        row("config diff --topic shop-orders --topic shop-history", |it| {
            it.lists(&it.json["differences"], "key values", [r#"retention.ms ["86400000","-1"]"#])
        }),
        guarded("export", |it| {
            it.lists(&it.json["topics"], "name", TOPICS.iter().map(|topic| topic.name))?;
            it.lists(&it.json["quotas"], "user", ["intern"])?;
            it.lists(&it.json["acls"], "principal topic group transactional_id allow deny", EXPORTED_ACLS)
        }),
        row("acl list", |it| it.lists(&it.json["acls"], "principal resource_type operation", ACLS)),
        row("acl why User:shop Read topic:shop-orders", |it| it.is(&it.json["is_allowed"], true)),
        row("acl why User:shop Read topic:hr-salaries", |it| it.is(&it.json["is_allowed"], false)),
        row("acl why User:intern Create topic:anything", |it| it.is(&it.json["is_allowed"], true)),
        // A producer cannot write to a topic that it may not describe.
        row("acl why User:intern Write topic:hr-salaries", |it| it.is(&it.json["is_allowed"], false)),
        row("user list", |it| it.lists(&it.json["users"], "name", ["intern"])),
        guarded("quota list", |it| it.lists(&it.json["quotas"], "key value", ["consumer_byte_rate 1000000.0"])),
        guarded("rule list", |it| it.lists(&it.json["rules"], "name is_protected", ["keep true"])),
        row("token list", |it| {
            // Only its owner sees a token.
            let own = ["User:admin"].into_iter().filter(|owner| owner.ends_with(it.login.user()));
            it.lists(&it.json["tokens"], "owner", own)
        }),
        guarded("audit intern", |it| {
            let resources = Vec::from_iter(items(&it.json["changes"]).iter().map(|change| text(&change["resource"])));
            ["user intern", "quota user=intern"].into_iter().try_for_each(|name| audited(it, &resources, name))
        }),
    ]
}

const ACLS: [&str; 9] = [
    "User:shop TOPIC READ",
    "User:shop TOPIC DESCRIBE_CONFIGS",
    "User:shop GROUP READ",
    "User:shop GROUP DESCRIBE_CONFIGS",
    "User:shop TRANSACTIONAL_ID DESCRIBE",
    "User:shop CLUSTER DESCRIBE",
    "User:intern CLUSTER CREATE",
    "User:intern TOPIC WRITE",
    "User:intern TOPIC DESCRIBE",
];
const EXPORTED_ACLS: [&str; 7] = [
    r#"User:shop shop- null null ["READ","DESCRIBE_CONFIGS"] null"#,
    r#"User:shop null shop- null ["READ","DESCRIBE_CONFIGS"] null"#,
    r#"User:shop null null shop- ["DESCRIBE"] null"#,
    r#"User:shop null null null ["DESCRIBE"] null"#,
    r#"User:intern null null null ["CREATE"] null"#,
    r#"User:intern hr-salaries null null ["WRITE"] null"#,
    r#"User:intern hr-salaries null null null ["DESCRIBE"]"#,
];
