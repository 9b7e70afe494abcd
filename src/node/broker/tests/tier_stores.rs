//! A remote store that another cluster uses too, or that is slow.

use client::protocol::{string, topic_name};
use host::simulation::{Delay, DiskFaults};
use host::troubles::Trouble;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{DeleteTopicsRequest, DescribeLogDirsRequest, IncrementalAlterConfigsRequest};
use wire::own_fields::{self, NodeTroubles};

use crate::damage::{TIERS, first_segment};
use crate::lab::{Lab, SECOND};

const NODES: [i32; 4] = [4, 1, 2, 3];
const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// Returns a cluster that advances its counter every `seconds`, and has uploaded one segment of `t`.
fn tiered(seconds: u32) -> Lab {
    let settings = format!(
        "{TIERS}ottla.remote.storage.counter.interval.ms={seconds}000\nottla.remote.storage.timeout.ms=3600000\n\
         log.initial.task.delay.ms=0\nlog.segment.delete.delay.ms=0\n"
    );
    let lab = Lab::with(&[4], &settings);
    upload(&lab, "t");
    lab
}

/// Creates a topic on broker 1, and waits until the store has its first segment.
fn upload(lab: &Lab, topic: &str) {
    lab.create(topic, 1, &[1], &[("remote.storage.enable", "true"), ("internal.segment.bytes", "100")]);
    for offset in 0..2 {
        assert_eq!(lab.write(1, topic, 0, 1), (0, offset));
    }
    lab.within(10 * SECOND, "a segment is uploaded", || has_segments(lab, topic));
    lab.world.run_for(SECOND);
}

/// Returns the path of the first entry of the store whose name starts with `prefix`.
fn in_store(lab: &Lab, prefix: &str) -> Option<String> {
    let entries = lab.store().inspect(|| host::fs::list_dir("/store")).unwrap();
    entries
        .into_iter()
        .map(|it| format!("/store/{}", it.name))
        .find(|path| path.starts_with(&format!("/store/{prefix}")) && !path.ends_with(".part"))
}

fn has_segments(lab: &Lab, topic: &str) -> bool {
    in_store(lab, &format!("{topic}-")).is_some()
}

fn counter(lab: &Lab) -> u64 {
    let Some(path) = in_store(lab, "ottla-counter-") else { return 0 };
    let bytes = lab.store().inspect(|| host::fs::read(path)).unwrap();
    String::from_utf8(bytes).unwrap().trim().parse().unwrap()
}

fn put_counter(lab: &Lab, value: u64) {
    let path = in_store(lab, "ottla-counter-").unwrap();
    lab.store().inspect(|| host::fs::write_atomically(path, value.to_string().as_bytes())).unwrap();
}

fn delete_topic(lab: &Lab) {
    let request = DeleteTopicsRequest::default().with_topic_names(vec![topic_name("t")]).with_timeout_ms(1_000);
    assert_eq!(lab.call(3, 5, &request).responses[0].error_code, 0);
}

fn set_config(lab: &Lab, kind: i8, name: &str, key: &str, value: &str) {
    let config = AlterableConfig::default().with_name(string(key)).with_value(Some(string(value)));
    let resource = AlterConfigsResource::default().with_resource_type(kind).with_resource_name(string(name));
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![config])]);
    assert_eq!(lab.call(3, 1, &request).responses[0].error_code, 0);
}

/// Asks broker 3 as `ottla cluster health` does. Its answer leaves out some of the troubles that it has noted.
fn is_told_to_health(lab: &Lab, kind: Trouble) -> bool {
    let request = DescribeLogDirsRequest::default().with_unknown_tagged_fields(own_fields::request::<NodeTroubles>());
    let told: NodeTroubles = own_fields::get(&lab.call(3, 4, &request).unknown_tagged_fields).unwrap();
    told.troubles.iter().any(|trouble| trouble.kind == kind.name())
}

fn is_shared(lab: &Lab) -> bool {
    !lab.troubles(3, Trouble::TierShared).is_empty()
}

#[test]
fn a_clone_deletes_nothing_until_the_operator_adopts_the_store() {
    let lab = tiered(15);
    lab.within(30 * SECOND, "the counter is written", || counter(&lab) > 0);
    NODES.into_iter().for_each(|id| lab.node(id).kill());
    let at_snapshot = counter(&lab);
    NODES.into_iter().for_each(|id| lab.restart(id));

    // The nodes play the clone, and the test plays its original. That is idle, and advances only after the topic was
    // deleted in the clone.
    lab.world.run_for(20 * SECOND);
    delete_topic(&lab);
    lab.world.run_for(5 * SECOND);
    assert_eq!(counter(&lab), at_snapshot, "a cluster that has just started should not advance");
    let foreign = at_snapshot + 9;
    put_counter(&lab, foreign);
    lab.within(20 * SECOND, "health reports the other cluster", || is_shared(&lab));
    upload(&lab, "new");
    set_config(&lab, TOPIC, "new", "local.retention.bytes", "1");
    lab.within(5 * SECOND, "local retention goes on", || first_segment(&lab, 1, "new").is_none());
    assert_eq!(counter(&lab), foreign);

    // Neither an older store nor a wrong value ends the protection.
    put_counter(&lab, at_snapshot);
    set_config(&lab, BROKER, "", "ottla.remote.storage.adopt.counter", "999");
    lab.world.run_for(15 * SECOND);
    assert!(has_segments(&lab, "t") && is_shared(&lab));

    set_config(&lab, BROKER, "", "ottla.remote.storage.adopt.counter", &foreign.to_string());
    lab.within(10 * SECOND, "the segments are deleted", || !has_segments(&lab, "t") && !is_shared(&lab));
    assert!(counter(&lab) > foreign);
}

#[test]
fn a_deletion_reads_the_counter_itself() {
    let lab = tiered(20);
    lab.within(40 * SECOND, "the counter is written", || counter(&lab) > 0);
    lab.world.run_for(SECOND);
    put_counter(&lab, 99);
    delete_topic(&lab);
    lab.within(20 * SECOND, "health reports the other cluster", || is_shared(&lab));
    assert!(has_segments(&lab, "t"));
}

#[test]
fn the_counter_advances_through_crashes_failed_writes_and_an_older_store() {
    let lab = tiered(2);
    let advances = |what| {
        let before = counter(&lab);
        lab.within(20 * SECOND, what, || counter(&lab) > before);
    };
    advances("an idle cluster advances");
    for id in 1..=3 {
        lab.node(id).kill();
        advances("the other brokers advance");
        lab.restart(id);
        lab.world.run_for(12 * SECOND);
    }
    lab.store().set_disk_faults(DiskFaults { write_errors: 1.0, ..DiskFaults::default() });
    lab.within(20 * SECOND, "health reports the counter", || is_told_to_health(&lab, Trouble::TierCounter));
    lab.store().set_disk_faults(DiskFaults::default());
    advances("the store takes writes again");
    put_counter(&lab, 1);
    delete_topic(&lab);
    lab.within(5 * SECOND, "the segments are deleted", || !has_segments(&lab, "t"));
}

#[test]
fn an_upload_advances_the_counter() {
    let lab = tiered(15);
    lab.within(30 * SECOND, "the counter is written", || counter(&lab) > 0);
    lab.world.run_for(SECOND);
    let before = counter(&lab);
    upload(&lab, "new");
    assert!(counter(&lab) > before);
}

#[test]
fn a_segment_stays_and_health_says_so_while_its_lookups_are_too_slow() {
    let lab = tiered(60);
    let under = in_store(&lab, "t-").map(Into::into);
    let read_delay = Delay::up_to(3_000_000);
    lab.store().set_disk_faults(DiskFaults { under, uncached_reads: 1.0, read_delay, ..DiskFaults::default() });
    set_config(&lab, TOPIC, "t", "local.retention.bytes", "1");
    lab.within(45 * SECOND, "health reports the lookups", || lab.troubles(1, Trouble::TierTrim) == ["t-0"]);
    assert!(first_segment(&lab, 1, "t").is_some());

    lab.store().set_disk_faults(DiskFaults::default());
    lab.within(15 * SECOND, "the segment leaves the disk", || first_segment(&lab, 1, "t").is_none());
    assert_eq!(lab.troubles(1, Trouble::TierTrim), [""; 0]);
}
