//! The checks of those rows that need more than a few lines.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::seen::{Seen, Situation, absent_entries, items, text};
use crate::kit::busy::contents::*;
use crate::kit::busy::{Login, NODES};
use crate::kit::stopwatch;

/// Checks a verdict that is true on a calm cluster. A loaded machine can make it false for a moment.
pub fn is_yes_soon(seen: &Seen, verdict: &Value) -> Result<()> {
    if *verdict != true {
        seen.lacks("a yes");
    }
    Ok(())
}

/// Checks a list of troubles that is empty on a calm cluster. A loaded machine can fill it for a moment.
pub fn is_none_yet(seen: &Seen, list: &Value) -> Result<()> {
    is_yes_soon(seen, &json!(*list == json!([])))
}

/// Checks that all printed records are those of partition 0, in order, and that these offsets are among them.
pub fn has_records(seen: &Seen, topic: &str, required: impl Iterator<Item = i64>) -> Result<()> {
    let mut printed = BTreeSet::new();
    for record in &seen.objects {
        let offset = record["offset"].as_i64().context("a record has no offset")?;
        ensure!(record["key"] == key_at(offset) && record["value"] == value_at(offset), "{record} was not written");
        ensure!(offset < *seen.truth.end(topic, 0).end(), "{record} is beyond the end");
        ensure!(printed.last() < Some(&offset), "{record} is out of order");
        printed.insert(offset);
    }
    match Vec::from_iter(required.filter(|offset| !printed.contains(offset))).as_slice() {
        [] => Ok(()),
        absent => seen.omits_entries(format!("{} records, from offset {} on", absent.len(), absent[0])),
    }
}

/// Checks that the ledger has no aborted entry, and both entries of each committed transfer, so that its sum is zero.
pub fn ledger(seen: &Seen) -> Result<()> {
    let ended = seen.truth.ended_transfers();
    let entries = |transfers: i64| {
        let committed = (0..transfers).filter(|transfer| is_committed(*transfer));
        committed.flat_map(|n| entries_of(n).map(|(partition, amount)| format!("{n} {partition} {amount}")))
    };
    // A transfer that has ended during the command may be printed in part.
    let absent = absent_entries(&json!(seen.objects), "key partition value", entries(*ended.end()))?;
    match entries(*ended.start()).find(|entry| absent.contains(entry)) {
        Some(entry) => seen.omits_entries(format!("the entry `{entry}`")),
        None => Ok(()),
    }
}

pub fn backup(seen: &Seen) -> Result<()> {
    let ended = seen.truth.ended_transfers();
    let entries = |transfers: i64| 2 * (0..transfers).filter(|transfer| is_committed(*transfer)).count() as i64;
    for (topic, records) in [(LEDGER, entries(*ended.start())..=entries(*ended.end())), (ORDERS, 300..=300)] {
        seen.entry(&seen.json["topics"], "source is_complete", &format!("{topic} true"), |copy| {
            seen.within(&copy["records"], records.clone())
        })?;
    }
    Ok(())
}

pub fn described_topic(seen: &Seen, name: &str) -> Result<()> {
    let count = TOPICS.iter().find(|topic| topic.name == name).context("no such topic")?.partitions;
    seen.entry(&seen.json["topics"], "name", name, |topic| {
        seen.lists(&topic["partitions"], "partition", 0..count)?;
        for (number, partition) in (0..).zip(items(&topic["partitions"])) {
            let end = seen.truth.end(name, number);
            let start = if name == CLICKS { 0..=end.end() - RETAINED_CLICKS } else { 0..=0 };
            seen.within(&partition["start_offset"], start)?;
            seen.within(&partition["end_offset"], end)?;
            if name != LEDGER {
                seen.within(&partition["size_bytes"], 1..=i64::MAX)?;
            }
        }
        Ok(())
    })
}

pub fn unused_topics(seen: &Seen) -> Result<()> {
    // The two topics that only writers use may well pause for a second.
    let absent = absent_entries(&seen.json["topics"], "name", [IDLE, LEDGER, CLICKS])?;
    if !absent.contains(IDLE) {
        return Ok(());
    }
    if seen.situation == Situation::NodeDown && !seen.says(IDLE) {
        return seen.omits_entries(IDLE);
    }
    // After a start or a crash, the brokers have not watched the topic for long enough.
    seen.lacks(IDLE);
    Ok(())
}

/// Checks that the dry run of a deletion tells of the group that has not read all records.
pub fn unread_receipts(seen: &Seen) -> Result<()> {
    let removal = &seen.json["removals"][0];
    let is_refused = seen.json["changes"][0]["error"].is_object();
    let has_warned = !items(&seen.json["warnings"]).is_empty();
    if is_refused || has_warned || removal["unread"].is_null() {
        seen.lacks("the unread records");
        return Ok(());
    }
    seen.is(&removal["records"], 10)?;
    seen.lists(&removal["unread"], "group records", ["hr-payroll 6"])
}

pub fn verified_drafts(seen: &Seen) -> Result<()> {
    let state = &seen.json["partitions"][0]["replicas"][0]["state"];
    if *state == "unchecked" {
        seen.lacks("the state of the replica");
        return seen.is(&seen.json["is_whole"], false);
    }
    ensure!(seen.situation != Situation::NodeDown, "a replica that is down has been verified");
    seen.is(state, "whole")
}

pub fn mirror(seen: &Seen, mirror: &Value) -> Result<()> {
    seen.is(&mirror["lag"], 0)?;
    seen.entry(&mirror["topics"], "name", IMPORTS, |topic| seen.is(&topic["partitions"][0]["end_offset"], 30))
}

pub fn described_group(seen: &Seen, name: &str) -> Result<()> {
    let group = GROUPS.iter().find(|group| group.name == name).context("no such group")?;
    let partitions = group.partitions();
    seen.entry(&seen.json["groups"], "name", name, |described| {
        seen.is(&described["type"], group.kind)?;
        seen.is(&json!(items(&described["members"]).len()), usize::from(!group.subscription.is_empty()))?;
        let rows = &described["offsets"];
        absent_entries(rows, "topic partition", partitions.iter().map(|(topic, n)| format!("{topic} {n}")))?;
        for (topic, partition) in &partitions {
            seen.entry(rows, "topic partition", &format!("{topic} {partition}"), |row| {
                seen.within(&row["end_offset"], seen.truth.end(topic, *partition))?;
                is_known_only_if(seen, &row["committed_offset"], seen.truth.commit(group, topic, *partition))?;
                lag_in_seconds(seen, &row["lag_seconds"], &row["lag"])?;
                is_known_only_if(seen, &row["lag"], seen.truth.lag(group, topic, *partition))
            })?;
        }
        lag_in_seconds(seen, &described["lag_seconds"], &described["total_lag"])?;
        is_known_only_if(seen, &described["total_lag"], seen.truth.total_lag(group, &partitions)).context("total lag")
    })
}

/// Checks the lags in `group list`, of all groups or of those that read one topic.
pub fn listed_lags(seen: &Seen, topic: Option<&str>) -> Result<()> {
    let mut names = Vec::new();
    for group in &GROUPS {
        let mut partitions = group.partitions();
        partitions.retain(|(name, _)| topic.is_none_or(|topic| topic == *name));
        if !partitions.is_empty() {
            names.push(group.name);
            let lag = &seen.json["lags"][group.name];
            lag_in_seconds(seen, &seen.json["lag_seconds"][group.name], lag).context(group.name)?;
            is_known_only_if(seen, lag, seen.truth.total_lag(group, &partitions)).context(group.name)?;
        }
    }
    seen.lists(&seen.json["groups"], "name", names)
}

/// Checks that no record has waited for longer than it exists, and that an unknown lag is not called zero seconds.
fn lag_in_seconds(seen: &Seen, seconds: &Value, records: &Value) -> Result<()> {
    let age = stopwatch::now_ms().saturating_sub(seen.filled_ms).div_ceil(1000);
    ensure!(seconds["value"].as_u64().is_none_or(|value| value <= age), "{seconds} is older than the cluster");
    let is_caught_up = *seconds == json!({"value": 0, "is_lower_bound": false});
    ensure!(!is_caught_up || !records.is_null(), "the lag is unknown, but exactly 0 seconds");
    Ok(())
}

/// Checks a number that has no true value without a commit.
fn is_known_only_if(seen: &Seen, value: &Value, bounds: Option<RangeInclusive<i64>>) -> Result<()> {
    let Some(bounds) = bounds else {
        ensure!(value.is_null(), "it says {value}, but a partition has no commit");
        return Ok(());
    };
    seen.within(value, bounds)
}

/// Checks that a reset of all topics covers the hidden one too, or says that it may not.
pub fn reset_of_archive(seen: &Seen) -> Result<()> {
    let all = ["shop-drafts 3 10", "hr-salaries 40 100"];
    for entry in absent_entries(&seen.json["offsets"], "topic old_offset new_offset", all)? {
        seen.omits(entry)?;
    }
    Ok(())
}

pub fn blocked_refunds(seen: &Seen) -> Result<()> {
    let transactions = &seen.json["transactions"];
    seen.lists(transactions, "partition start_offset", ["0 10", "1 10"])?;
    for transaction in items(transactions) {
        ensure!(transaction["is_hanging"] != true, "a live transaction is called hanging");
        seen.is(&transaction["transactional_id"], LONG_TRANSACTION)?;
    }
    Ok(())
}

pub fn health(seen: &Seen) -> Result<()> {
    let problems = items(&seen.json["problems"]);
    for problem in problems.iter().chain(items(&seen.json["warnings"])) {
        let advises_abort = text(&problem["advice"]).contains("txn abort");
        ensure!(!advises_abort && !text(&problem["message"]).contains("is hanging"), "a live transaction hangs");
    }
    let is_healthy = &seen.json["is_healthy"];
    ensure!(seen.login == Login::Super || *is_healthy == false, "it vouches for topics that the login cannot see");
    match seen.situation {
        Situation::Calm => is_yes_soon(seen, is_healthy),
        Situation::NodeDown => {
            seen.is(is_healthy, false)?;
            seen.entry(&seen.json["problems"], "subject", &format!("broker {LONE_NODE}"), |_| Ok(()))
        }
        Situation::Restarting => Ok(()),
    }
}

pub fn brokers(seen: &Seen) -> Result<()> {
    let brokers = &seen.json["brokers"];
    seen.lists(brokers, "id rack", NODES.map(|id| format!("{id} rack-{id}")))?;
    if seen.situation == Situation::NodeDown {
        let down = items(brokers).iter().find(|broker| broker["id"] == LONE_NODE);
        ensure!(down.is_none_or(|it| it["is_fenced"] == true && it["log_bytes"].is_null()), "the broker is down");
        return Ok(());
    }
    items(brokers).iter().try_for_each(|broker| seen.within(&broker["log_bytes"], 1..=i64::MAX))
}

/// Checks that the traffic is that of the ledger's writer. Brokers need a while to measure it, also as new leaders.
pub fn traffic(seen: &Seen) -> Result<()> {
    absent_entries(&seen.json["partitions"], "topic partition", (0..3).map(|n| format!("{LEDGER} {n}")))?;
    let has_writer = items(&seen.json["producers"]).iter().any(|producer| producer["client_id"] == "judge");
    is_yes_soon(seen, &json!(has_writer))
}

/// Checks the writers' connections, which they open again after a failure.
pub fn clients(seen: &Seen) -> Result<()> {
    let clients = &seen.json["clients"];
    let absent = absent_entries(clients, "principal client_id listener", ["User:ANONYMOUS judge PLAINTEXT"])?;
    is_yes_soon(seen, &json!(absent.is_empty()))
}

/// Checks that the audit list has a change, unless it says that it lacks a node or a time.
pub fn audited(seen: &Seen, resources: &[String], resource: &str) -> Result<()> {
    if resources.iter().any(|it| it == resource) {
        return Ok(());
    }
    let lacks_node = !items(&seen.json["missing_nodes"]).is_empty();
    let starts_late = seen.json["complete_since"].as_u64() > Some(seen.filled_ms);
    ensure!(lacks_node || starts_late, "the list silently leaves out {resource}");
    seen.lacks(resource);
    Ok(())
}
