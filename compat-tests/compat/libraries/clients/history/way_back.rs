//! The way back to Apache Kafka, which serves batches without records to consumers. After a trial on one broker, a
//! plain swap must do. After a full migration, the steps of `docs/migrate.md` must remove those batches.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::topic::{Topic, ottla};
use super::topics::{COMPACTED, HOLES, MOVED, PRODUCERS, TRIMMED};
use super::{OldCluster, fragile_clients, in_parallel};
use crate::compat::harness::Harness;
use crate::kit::cache;
use crate::kit::{Kind, paths};

/// One broker of a Kafka cluster runs Ottla while leaders change and topics are compacted, and is then switched back.
pub fn after_trial(harness: &Harness, name: &str) -> Result<String> {
    const TRIED: i32 = 1;
    let folder = harness.folder(name)?;
    let mut old = OldCluster::start_mixed(Kind::Kafka, [Kind::Ottla, Kind::Kafka, Kind::Kafka], &folder, COMPACTED)?;
    old.cluster.check_health()?;
    old.cluster.stop(TRIED)?;
    start_as(&mut old, TRIED, Kind::Kafka)?;
    for topic in &mut old.topics {
        check_what_is_left(topic)?;
        topic.leader.move_to(TRIED)?;
    }
    old.read_with_fragile_clients(&folder, |_| true)?;
    Ok(format!("both clients read {} topics after a plain swap", old.topics.len()))
}

/// All brokers run Ottla, but their registrations do not show that, because the controller runs Kafka. The cleaners
/// must keep Ottla's empty batches all the same. Each history asserts that while it is written.
pub fn after_last_broker(harness: &Harness, name: &str) -> Result<String> {
    let old = OldCluster::start_mixed(Kind::Kafka, [Kind::Ottla; 3], &harness.folder(name)?, COMPACTED)?;
    old.cluster.check_health()?;
    Ok(format!("{} topics keep their empty batches", old.topics.len()))
}

pub fn to_kafka(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let mut old = OldCluster::start(Kind::Ottla, &folder, &[COMPACTED, &[TRIMMED, MOVED, HOLES]].concat())?;
    // What Ottla serves must not depend on anything that its cleaner has left in memory.
    for id in old.cluster.ids() {
        old.cluster.stop(id)?;
        start_as(&mut old, id, Kind::Ottla)?;
    }
    old.topics.iter_mut().try_for_each(Topic::restore_leader)?;
    old.read_with_fragile_clients(&folder, |_| true)?;

    check_that_steps_are_needed(&mut old, &folder)?;

    let addresses = old.cluster.address_list();
    ottla(&addresses, &format!("config set --topic {} min.cleanable.dirty.ratio=0.4", TRIMMED.name))?;
    for id in old.cluster.ids() {
        old.cluster.stop(id)?;
        prepare_directory(&old, id)?;
        start_as(&mut old, id, Kind::Kafka)?;
    }
    old.topics.iter_mut().filter(|topic| is_compacted(topic)).try_for_each(Topic::wait_until_compacted)?;
    old.topics.iter().try_for_each(check_what_is_left)?;

    // No cleaner removes the empty batch of a hole from a topic that is not compacted.
    let holes = old.topics.iter_mut().find(|topic| topic.name() == HOLES.name).context("no topic has holes")?;
    let shape = holes.shape()?;
    let last_empty = shape.batches().filter(|batch| batch.records.is_empty()).last().context("no hole")?;
    holes.trim(last_empty.base + 1)?;

    old.topics.iter_mut().try_for_each(Topic::restore_leader)?;
    old.read_with_fragile_clients(&folder, |topic| topic.name() != PRODUCERS.name)?;
    Ok("both clients fail without the steps, and read each record after them".to_owned())
}

fn is_compacted(topic: &Topic) -> bool {
    topic.name() != HOLES.name
}

/// Starts a stopped broker as Ottla or as Kafka, and waits until its replicas are in sync.
fn start_as(old: &mut OldCluster, id: i32, kind: Kind) -> Result<()> {
    old.cluster.set_kind(id, kind);
    old.cluster.start_again(id)?;
    old.topics.iter_mut().try_for_each(Topic::wait_until_in_sync)
}

/// Has one broker run Kafka, without any step. Both clients must fail when it leads the first topic.
fn check_that_steps_are_needed(old: &mut OldCluster, folder: &Path) -> Result<()> {
    const BROKER: i32 = 2;
    old.cluster.stop(BROKER)?;
    start_as(old, BROKER, Kind::Kafka)?;
    old.topics[0].leader.move_to(BROKER)?;
    in_parallel(fragile_clients(), |client| {
        let result = old.read(client, &old.topics[0], folder);
        ensure!(result.is_err(), "{} reads the empty batches, so the steps prove nothing", client.name);
        Ok(())
    })?;
    old.cluster.stop(BROKER)?;
    start_as(old, BROKER, Kind::Ottla)
}

/// Runs the manual's commands on the log directory of a stopped broker.
fn prepare_directory(old: &OldCluster, id: i32) -> Result<()> {
    let manual = std::fs::read_to_string(paths::checkout()?.join("docs/migrate.md"))?;
    let block = |start: &str| {
        let mut paragraphs = manual.split("\n\n");
        paragraphs.find(|it| it.trim_start().starts_with(start)).with_context(|| format!("the manual lacks `{start}`"))
    };
    let mut script = r#"ottla() { "$OTTLA" "$@"; }"#.to_owned();
    for topic in old.topics.iter().filter(|topic| is_compacted(topic)) {
        script += &format!("\n{}", block("for dir in")?.replace("TOPIC", topic.name()));
    }
    script += &format!("\n{}", block("rm LOG_DIR")?);
    let mut shell = Command::new("sh");
    shell.args(["-ec", &script.replace("LOG_DIR", ".")]).env("OTTLA", std::path::absolute(paths::ottla()?)?);
    cache::run(shell, &old.cluster.log_dir(id)?).map(drop)
}

/// Checks that each replica has only those empty batches that the manual says remain.
fn check_what_is_left(topic: &Topic) -> Result<()> {
    let expected = match topic.name() {
        // The last batch of each of four producers.
        name if name == PRODUCERS.name => "pppp",
        name if name == HOLES.name => "hh",
        _ => "",
    };
    for shape in topic.shapes()? {
        let shape = shape.to_string();
        let empty = String::from_iter(shape.matches(['h', 'p']));
        ensure!(empty == expected, "a replica of {} should have the empty batches `{expected}`: {shape}", topic.name());
    }
    Ok(())
}
