//! The state of mirrors.

use metadata::ConfigResource;
use metadata::records::BrokerFeature;
use mirroring::{
    Change, ComparedReplica, Definition, Durability, Leadership, Mark, Settings, State, Tag, TopicCopy, skipped_to,
};
use model::{LogSummary, NodeId, Offset, TopicPartition};

use super::kit::*;
use super::recovery::{report_log, restart};
use crate::*;

const DURABILITY: Durability = Durability { replicas: 1, min_isr: 1, flush_messages: i64::MAX };

fn change(script: &mut Script, change: Change) {
    let epoch = heartbeat(script, 1).epoch;
    send(script, "", Event::ChangeMirror(ChangeMirror { broker: NodeId(1), epoch, change, topic_ids: vec![id(1)] }));
}

fn mirror() -> String {
    "m".to_owned()
}

fn define_and_copy(script: &mut Script, replication_factor: i16) {
    let (source, topics, groups, source_cluster_id, client, sealed, source_id, configs) = Default::default();
    let settings = Settings {
        source,
        topics,
        groups,
        copies_acls: false,
        skips_deleted: false,
        needs_no_schemas: false,
        max_bytes_per_second: None,
        replication_factor: None,
        refresh_ms: 100,
    };
    let definition = Box::new(Definition {
        settings,
        source_cluster_id,
        client,
        sealed,
        state: State::Mirroring,
        copies_acls_without_topic: false,
    });
    change(script, Change::Define { mirror: mirror(), definition, replaces: false });
    let topics = vec![TopicCopy {
        name: "t".into(),
        source_id,
        partitions: 1,
        replication_factor,
        now_ms: 9,
        horizon_ms: 0,
        configs,
        replaces: None,
        source_durability: DURABILITY,
    }];
    change(script, Change::Copy { mirror: mirror(), topics });
}

fn mirrored() -> Script {
    mirrored_on(1)
}

fn mirrored_on(brokers: i32) -> Script {
    mirrored_with(brokers, brokers as i16)
}

/// Returns a cluster with a copy of `t`, which has `at_source` replicas at the source.
fn mirrored_with(brokers: i32, at_source: i16) -> Script {
    let mut script = cluster(0);
    for broker in 1..=brokers {
        let mut request = registration(broker);
        request.features.push(BrokerFeature { name: MIRRORS_FEATURE.into(), ..Default::default() });
        send(&mut script, "", Event::RegisterBroker(request));
        send_heartbeat(&mut script, broker);
    }
    define_and_copy(&mut script, at_source);
    script
}

#[test]
fn a_copy_gets_at_least_the_default_number_of_replicas() {
    for (at_source, expected) in [(1, 3), (4, 4)] {
        assert_eq!(partition(mirrored_with(4, at_source).shard.latest(), "t", 0).replicas.len(), expected);
    }
}

fn open(epoch: i32) -> Change {
    open_with(epoch, &[])
}

fn open_with(epoch: i32, configs: &[(&str, &str)]) -> Change {
    let configs = configs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let topics = vec![("t".into(), vec![epoch])];
    Change::Open {
        mirror: mirror(),
        topics,
        ends: [].into(),
        aborted: [].into(),
        configs: [("t".into(), configs)].into(),
    }
}

#[test]
fn a_topic_gets_stricter_configs_only_as_it_opens_and_keeps_those_that_a_client_has_set() {
    let script = &mut mirrored_on(3);
    send(script, "", alter(2, "t", &[("flush.messages", 0, Some("7"))]));
    change(script, Change::Move { mirror: mirror(), topics: vec![], to: State::Stopping });
    // An invalid value stands for one that a rule refuses.
    let configs = [("flush.messages", "1"), ("flush.ms", "never"), ("min.insync.replicas", "3")];
    for (epoch, expected, min_isr) in [(5, State::Stopping, None), (0, State::Stopped, Some("3"))] {
        change(script, open_with(epoch, &configs));
        assert_eq!(state(script), Some(expected));
        assert_eq!(script.shard.latest().topic_config("t", "min.insync.replicas"), min_isr);
        assert_eq!(script.shard.latest().topic_config("t", "flush.messages"), Some("7"));
    }
}

fn state(script: &Script) -> Option<State> {
    Tag::of(script.shard.latest(), "t").map(|tag| tag.state)
}

#[test]
fn a_mirror_and_a_broker_without_mirrors_exclude_each_other() {
    let (old, new) = (&mut cluster(1), &mut mirrored());
    define_and_copy(old, 1);
    register(new, 2);
    assert_eq!((state(old), state(new), new.shard.latest().brokers.size()), (None, Some(State::Mirroring), 1));
}

#[test]
fn no_change_of_configs_ends_a_mirror() {
    let script = &mut mirrored();
    send(script, "", alter(2, "t", &[(Tag::KEY, 1, None)]));
    send(script, "", alter(4, "", &[("ottla.mirrors.m", 1, None)]));
    let keep = |key: &str| vec![(key.to_owned(), Some("2".to_owned()))];
    let resources =
        vec![(ConfigResource::topic("t"), keep("retention.ms")), (Definition::resource(), keep("min.insync.replicas"))];
    send(script, "", Event::AlterConfigs(AlterConfigs { resources, may_alter_logins: true, validate_only: false }));
    assert_eq!(script.shard.latest().topic_config("t", "retention.ms"), Some("2"));
    assert_eq!((state(script), Definition::names(script.shard.latest()).count()), (Some(State::Mirroring), 1));
}

#[test]
fn a_topic_opens_only_in_the_epochs_of_its_stop_records_and_is_never_mirrored_again() {
    let script = &mut mirrored();
    let move_to = |to| Change::Move { mirror: mirror(), topics: vec!["t".into()], to };
    for (next, expected) in [
        (Change::Raise { mirror: mirror(), epochs: vec![("t".into(), 0, 5)], producer_id: 7 }, Some(State::Mirroring)),
        (open(15), Some(State::Mirroring)),
        (move_to(State::Stopped), Some(State::Stopping)),
        (move_to(State::Mirroring), Some(State::Stopping)),
        (Change::Delete { mirror: mirror() }, Some(State::Stopping)),
        (open(14), Some(State::Stopping)),
        (open(15), Some(State::Stopped)),
        (move_to(State::Stopping), Some(State::Stopped)),
        (Change::Delete { mirror: mirror() }, None),
    ] {
        change(script, next.clone());
        assert_eq!(state(script), expected, "{next:?}");
    }
    assert!(script.shard.latest().next_producer_id.unwrap().0 > 7);
}

#[test]
fn only_the_leader_of_a_running_copy_tells_what_it_skips_and_nothing_is_taken_back() {
    let script = &mut mirrored();
    let by = |epoch| Leadership { topic_id: id(1).to_string(), partition: 0, epoch };
    let skip = |epoch, start| Change::Skip { mirror: mirror(), starts: vec![(by(epoch), start)], ends: vec![] };
    let skip_deletes = |epoch| Change::SkipDeletes { mirror: mirror(), by: by(epoch) };
    for (next, start, deletes) in [
        (skip(0, 50), 50, false),
        (skip(0, 40), 50, false),
        (skip(-1, 60), 50, false),
        (skip_deletes(-1), 50, false),
        (skip_deletes(0), 50, true),
        (Change::Move { mirror: mirror(), topics: vec![], to: State::Stopping }, 50, true),
        (skip(0, 60), 50, true),
        (open(0), 0, true),
    ] {
        change(script, next.clone());
        let image = script.shard.latest();
        let tag = Tag::of(image, "t").unwrap();
        let stored = skipped_to(image, &TopicPartition::new("t", 0));
        assert_eq!((stored.0, tag.may_lack_deletes, tag.since.0), (start, deletes, 9), "{next:?}");
    }
}

#[test]
fn a_tag_with_only_its_first_three_fields_is_read() {
    let (mut image, text) = (metadata::Image::default(), format!("m,mirroring,{}", id(1)));
    image.replay(&crate::configs::config_record(&ConfigResource::topic("t"), Tag::KEY, Some(text.clone())).into());
    assert_eq!(Tag::of(&image, "t").unwrap().to_string(), format!("{text},0,0,false"));
}

#[test]
fn a_skip_that_no_follower_has_seen_does_not_make_them_lost_disks() {
    for (end, leader) in [(Offset(50), NodeId(2)), (Offset(51), NodeId::NONE)] {
        let script = &mut mirrored_on(3);
        send(script, "", alter(2, "t", &[("min.insync.replicas", 0, Some("2"))]));
        let by = Leadership { topic_id: id(1).to_string(), partition: 0, epoch: 0 };
        let broker = partition(script.shard.latest(), "t", 0).leader;
        let epoch = heartbeat(script, broker.0).epoch;
        let change = Change::Skip { mirror: mirror(), starts: vec![(by, 50)], ends: vec![] };
        send(script, "", Event::ChangeMirror(ChangeMirror { broker, epoch, change, topic_ids: vec![] }));
        (1..=3).rev().for_each(|broker| fence(script, broker));
        pass_seconds(script, 20, &[]);
        (1..=3).for_each(|broker| restart(script, broker, 100 + broker as u8, false));
        for (broker, end) in [(1, Offset(0)), (3, Offset(0)), (2, end)] {
            send_heartbeat(script, broker);
            let origin = Some(if end == Offset(0) { model::Origin::New } else { model::Origin::Skipped });
            let start = end.min(Offset(50));
            report_log(script, broker, LogSummary { start, high_watermark: end, end, origin, ..LogSummary::default() });
        }
        assert_eq!(partition(script.shard.latest(), "t", 0).leader, leader);
    }
}

fn leadership() -> Leadership {
    Leadership { topic_id: id(1).to_string(), partition: 0, epoch: 0 }
}

#[test]
fn skipped_offsets_are_counted_once_and_not_before_the_first_record() {
    let script = &mut mirrored();
    for (end, start, count) in [(0, 10, None), (15, 20, Some(5)), (15, 20, Some(5)), (15, 30, Some(15))] {
        change(script, Change::Skip { mirror: mirror(), starts: vec![(leadership(), start)], ends: vec![end] });
        assert_eq!(Mark::Skipped.of(script.shard.latest(), &TopicPartition::new("t", 0)), count, "{end} to {start}");
    }
}

#[test]
fn a_diverged_copy_does_not_skip_until_its_leader_or_the_stop_removes_the_mark() {
    let script = &mut mirrored();
    let partition = TopicPartition::new("t", 0);
    let mark =
        |epoch, end| Change::Diverged { mirror: mirror(), ends: vec![(Leadership { epoch, ..leadership() }, end)] };
    let skip = || Change::Skip { mirror: mirror(), starts: vec![(leadership(), 50)], ends: vec![20] };
    for (next, expected_mark, expected_start) in [
        (mark(-1, Some(20)), None, 0),
        (mark(0, Some(20)), Some(20), 0),
        (skip(), Some(20), 0),
        (mark(-1, None), Some(20), 0),
        (mark(0, None), None, 0),
        (skip(), None, 50),
        (mark(0, Some(60)), Some(60), 50),
        (Change::Move { mirror: mirror(), topics: vec![], to: State::Stopping }, Some(60), 50),
        (open(0), None, 0),
    ] {
        change(script, next.clone());
        let image = script.shard.latest();
        assert_eq!(Mark::Diverged.of(image, &partition), expected_mark, "{next:?}");
        assert_eq!(skipped_to(image, &partition), Offset(expected_start), "{next:?}");
    }
}

#[test]
fn a_mark_lasts_until_all_replicas_are_compared_beyond_it() {
    let script = &mut mirrored_on(2);
    let trust = |belows: &[i64]| {
        let replica = |(broker, below)| ComparedReplica { topic_id: id(1).to_string(), partition: 0, broker, below };
        Change::Trust { mirror: mirror(), compared: (1..).zip(belows.iter().copied()).map(replica).collect() }
    };
    let mark = |below| Change::MayLackTombstones { mirror: mirror(), by: leadership(), below };
    for (next, expected) in [
        (mark(50), Some(50)),
        (mark(40), Some(50)),
        (trust(&[50]), Some(50)),
        (trust(&[50, 49]), Some(50)),
        (trust(&[50, 60]), None),
    ] {
        change(script, next.clone());
        assert_eq!(
            Mark::MayLackTombstones.of(script.shard.latest(), &TopicPartition::new("t", 0)),
            expected,
            "{next:?}"
        );
    }
}

#[test]
fn a_bundle_of_authorities_is_stored_in_parts_and_leaves_none_behind() {
    let script = &mut mirrored();
    let short = Definition::of(script.shard.latest(), "m").unwrap();
    let mut long = short.clone();
    long.client.insert("ssl.truststore.certificates".into(), (0..70_000).map(|n| n.to_string()).collect());
    for (definition, configs) in [(long, 12), (short, 1)] {
        change(script, Change::Define { mirror: mirror(), definition: Box::new(definition.clone()), replaces: true });
        let image = script.shard.latest();
        assert!(Definition::of(image, "m").unwrap() == definition);
        assert_eq!((Definition::stored(image, "m").len(), Definition::names(image).count()), (configs, 1));
    }
}

#[test]
fn a_second_hand_copy_is_marked_once() {
    let script = &mut mirrored();
    let marks = |script: &Script| Vec::from_iter(Mark::MayLackTombstones.all_of(script.shard.latest(), "t"));
    let second_hand = Change::SecondHand { mirror: mirror(), topic_id: id(1).to_string() };
    change(script, second_hand.clone());
    assert_eq!(marks(script), [(0, 0)]);
    let compared = vec![ComparedReplica { topic_id: id(1).to_string(), partition: 0, broker: 1, below: 0 }];
    change(script, Change::Trust { mirror: mirror(), compared });
    change(script, second_hand);
    assert_eq!(marks(script), []);
    change(script, Change::Orphan { mirror: mirror(), topic_ids: vec![id(1).to_string()] });
    let tag = Tag::of(script.shard.latest(), "t").unwrap();
    assert!(tag.is_second_hand && tag.is_orphan);
}

#[test]
fn an_orphan_fits_no_topic_until_it_is_refilled_once() {
    let script = &mut mirrored();
    change(script, Change::Orphan { mirror: mirror(), topic_ids: vec![id(1).to_string()] });
    assert!(Tag::of(script.shard.latest(), "t").unwrap().is_replaced_by(model::TopicId::ZERO));
    let copy = TopicCopy {
        name: "t".into(),
        source_id: String::new(),
        partitions: 2,
        replication_factor: 1,
        now_ms: 10,
        horizon_ms: 0,
        configs: [].into(),
        replaces: Some(id(1).to_string()),
        source_durability: DURABILITY,
    };
    for new_id in [id(2), id(3)] {
        let epoch = heartbeat(script, 1).epoch;
        let change = Change::Copy { mirror: mirror(), topics: vec![copy.clone()] };
        let request = ChangeMirror { broker: NodeId(1), epoch, change, topic_ids: vec![new_id] };
        send(script, "", Event::ChangeMirror(request));
        let image = script.shard.latest();
        assert_eq!(image.topic("t").map(|topic| (topic.id, topic.partitions.size())), Some((id(2), 2)));
        assert!(!Tag::of(image, "t").unwrap().is_orphan);
    }
}
