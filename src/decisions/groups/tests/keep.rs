//! Offsets that are kept beyond Kafka's retention.

use bytes::BytesMut;
use machine::Shard;
use model::{InternalTopic, Offset, PartitionIndex, Timestamp, TopicPartition};

use super::kit::*;
use crate::*;

const DAY: i64 = 24 * 60 * 60 * 1000;

fn keeping() -> Settings {
    Settings { keeps_overdue_offsets: true, ..Settings::default() }
}

/// Checks for expired offsets on this day. `starts` has the known log start offsets, for partition 0 of each topic.
fn expire(script: &mut Script, day: i64, starts: &[(&str, i64)]) {
    script.now = Timestamp(day * DAY);
    let starts = starts.iter().map(|(topic, start)| (TopicPartition::new(*topic, 0), Offset(*start)));
    script.event("expire", Event::Expire(LogStarts::new(starts.collect())));
}

fn commit_for(script: &mut Script, group: &str) {
    commit(script, OffsetCommit { group: group.into(), ..committing("t", 5) });
}

fn has_offset(script: &Script, group: &str, topic: &str) -> bool {
    script.shard.latest().offsets.get(group, topic, PartitionIndex(0)).is_some()
}

fn counted_groups(script: &mut Script) -> String {
    script.text();
    send(script, 1, "count", Request::CountGroups(CountGroups(String::new())));
    script.text().split("groups: ").nth(1).unwrap().chars().take_while(char::is_ascii_digit).collect()
}

/// Returns a request with so much metadata that the budget has room for four such groups, but not for five.
fn large_commit(group: &str) -> OffsetCommit {
    let mut request = OffsetCommit { group: group.into(), ..committing("t", 5) };
    let first = request.topics[0].partitions.remove(0);
    for index in 0..220 {
        let partition = CommitPartition { index: PartitionIndex(index), metadata: Some("m".repeat(4_000)), ..first };
        request.topics[0].partitions.push(partition);
    }
    request
}

#[test]
fn an_offset_stays_until_it_is_known_to_lie_below_the_log_start() {
    let mut script = with(keeping());
    commit(&mut script, committing("t", 5));
    expire(&mut script, 6, &[("t", 6)]);
    assert!(has_offset(&script, "g", "t"), "it stays for seven days in any case");
    for starts in [&[][..], &[("t", 5)], &[("other", 9)]] {
        expire(&mut script, 8, starts);
        assert!(has_offset(&script, "g", "t"), "{starts:?}");
    }
    let asked = script.shard.machine().overdue_partitions(script.shard.latest());
    assert_eq!(Vec::from_iter(asked), [TopicPartition::new("t", 0)]);
    expire(&mut script, 8, &[("t", 6)]);
    assert_eq!(script.shard.latest().groups.size(), 0);
    assert!(!has_offset(&script, "g", "t"));
}

#[test]
fn an_offset_stays_for_a_year_at_most_and_not_beyond_the_clients_own_retention() {
    let mut script = with(keeping());
    commit(&mut script, committing("t", 5));
    commit(&mut script, committing("none", -1));
    commit(&mut script, OffsetCommit { retention_ms: Some(DAY), ..committing("chosen", 5) });
    expire(&mut script, 364, &[]);
    assert_eq!(["t", "none", "chosen"].map(|topic| has_offset(&script, "g", topic)), [true, false, false]);
    expire(&mut script, 365, &[("t", 0)]);
    assert_eq!(script.shard.latest().groups.size(), 0);
}

#[test]
fn an_offset_that_is_set_in_a_kept_group_gets_its_own_time() {
    let mut script = take_over(&stable(&["a"]), keeping());
    script.event("loaded", Event::Loaded);
    commit(&mut script, OffsetCommit { member: id("a"), generation: 1, ..committing("t", 5) });
    leave(&mut script, 1, vec![leaving(&id("a"), None)]);
    expire(&mut script, 364, &[]);
    commit(&mut script, committing("u", 5));
    expire(&mut script, 366, &[]);
    assert_eq!(["t", "u"].map(|topic| has_offset(&script, "g", topic)), [false, true]);
}

#[test]
fn kept_groups_are_not_counted_until_they_return_even_by_a_new_coordinator() {
    let mut script = with(keeping());
    for group in ["g", "commits", "deleted"] {
        commit_for(&mut script, group);
    }
    assert_eq!(counted_groups(&mut script), "3");
    expire(&mut script, 8, &[]);
    commit_for(&mut script, "new");
    assert_eq!(counted_groups(&mut script), "1");

    let mut script = take_over(&script, keeping());
    script.event("loaded", Event::Loaded);
    assert_eq!(counted_groups(&mut script), "1");
    send(&mut script, 1, "delete", Request::DeleteGroup(DeleteGroup("deleted".into())));
    assert_eq!(counted_groups(&mut script), "1");
    commit_for(&mut script, "commits");
    assert_eq!(counted_groups(&mut script), "2");
    join(&mut script, 1, joining("a"));
    pass(&mut script, 3_000);
    assigned(&mut script, &["a"], 1);
    assert_eq!(counted_groups(&mut script), "3");
}

#[test]
fn the_budget_takes_groups_that_ran_once_and_then_the_oldest_also_after_compaction() {
    let groups = [("daily", 1), ("a", 2), ("b", 3), ("c", 4), ("d", 5)];
    let mut before = Shard::new(Groups::new(keeping()));
    let mut commit_on = |day: i64, group| {
        let event = Event::Request { to: Token(1), request: Request::OffsetCommit(large_commit(group)) };
        before.on_event(Timestamp(day * DAY), event).append.unwrap().records
    };
    // Compaction removes these records, and the next coordinator loads only the later ones.
    commit_on(0, "daily");
    let mut state = State::default();
    let mut bytes = BytesMut::new();
    for record in groups.into_iter().flat_map(|(group, day)| commit_on(day, group)) {
        let (key, value) = record.encode(&mut bytes).unwrap();
        state.replay(&Record::decode(key, value).unwrap().unwrap());
    }
    let mut script = Script::new(Groups::new(keeping()));
    script.shard = Shard::resume(Groups::new(keeping()), state, Offset(10_000));
    let kept = |script: &Script| groups.map(|(group, _)| has_offset(script, group, "t"));

    expire(&mut script, 11, &[]);
    assert_eq!(kept(&script), [true; 5], "the group d is not overdue, so it needs no budget");
    expire(&mut script, 12, &[]);
    assert_eq!(kept(&script), [true, false, true, true, true]);
    assert!(script.shard.latest().group("a").is_none());
    assert!(script.text().ends_with("< ReportOverBudget([\"a\"])\n"));
}

#[test]
fn a_group_that_is_too_large_for_the_budget_does_not_push_out_the_others() {
    let mut script = with(keeping());
    commit_for(&mut script, "small");
    script.now = Timestamp(DAY);
    for topic in ["t", "u", "v", "w", "x"] {
        let mut request = large_commit("huge");
        request.topics[0].name = topic.into();
        commit(&mut script, request);
    }
    expire(&mut script, 9, &[]);
    assert_eq!(["small", "huge"].map(|group| has_offset(&script, group, "t")), [true, false]);
}

/// Returns the groups in the metrics, which must also be those that are watched.
fn reported(script: &Script) -> Vec<String> {
    let groups = script.shard.machine();
    let state = script.shard.latest();
    let report = groups.report(state);
    assert_eq!(report.groups.len() + report.leftovers, state.groups.size());
    let reported = Vec::from_iter(report.groups.iter().map(|group| group.id.to_string()));
    let watched = Vec::from_iter(groups.observe(state, Timestamp(0)).iter().map(|group| group.id.to_string()));
    assert_eq!(reported, watched);
    reported
}

#[test]
fn a_group_that_ran_once_is_neither_reported_nor_watched_after_seven_days_until_it_returns() {
    let mut script = with(keeping());
    for group in ["daily", "g", "once"] {
        commit_for(&mut script, group);
    }
    script.now = Timestamp(DAY);
    commit_for(&mut script, "daily");
    expire(&mut script, 6, &[]);
    assert_eq!(reported(&script), ["daily", "g", "once"]);
    expire(&mut script, 9, &[]);
    assert_eq!(reported(&script), ["daily"]);

    let mut script = take_over(&script, keeping());
    script.event("loaded", Event::Loaded);
    assert_eq!(reported(&script), ["daily"]);
    commit_for(&mut script, "once");
    join(&mut script, 1, joining("a"));
    assert_eq!(reported(&script), ["daily", "g", "once"]);
    assert!(has_offset(&script, "g", "t"));
}

/// Lets a broker take over that has `bytes` for kept offsets. The offsets topic has 50 partitions.
fn move_to_broker_with(script: &Script, bytes: usize) -> Script {
    let mut cluster = ClusterView::new(1);
    cluster.insert(InternalTopic::Offsets.name().into(), Topic { id: uuid(1), racks: vec![Vec::new(); 50].into() });
    let mut script = take_over(script, Settings { kept_offsets_bytes: bytes, ..keeping() });
    script.event("cluster", Event::ClusterView(cluster.into()));
    script.event("loaded", Event::Loaded);
    script
}

#[test]
fn a_memory_limit_takes_only_the_offsets_of_groups_that_ran_once() {
    let mut script = with(keeping());
    for group in ["daily", "live"] {
        commit_for(&mut script, group);
    }
    for (day, group) in [(1, "daily"), (2, "older"), (3, "newer")] {
        script.now = Timestamp(day * DAY);
        commit_for(&mut script, group);
    }
    // This group is in use, although it has committed only once for the topic t.
    script.now = Timestamp(19 * DAY);
    commit(&mut script, OffsetCommit { group: "live".into(), ..committing("u", 5) });
    let kept_with = |bytes_per_partition: usize| {
        let mut script = move_to_broker_with(&script, 50 * bytes_per_partition);
        expire(&mut script, 20, &[]);
        ["daily", "live", "newer", "older"].map(|group| has_offset(&script, group, "t"))
    };
    // Each of the groups takes a little over 2,200 bytes.
    assert_eq!(kept_with(10_000), [true, true, true, true]);
    assert_eq!(kept_with(5_000), [true, true, true, false]);
    assert_eq!(kept_with(1_000), [true, true, false, false]);
}

#[test]
fn a_partition_that_is_far_above_its_share_shrinks_in_steps() {
    let mut script = with(keeping());
    for number in 10..30 {
        commit_for(&mut script, &number.to_string());
    }
    // The share holds one of these groups.
    let mut script = move_to_broker_with(&script, 50 * 2_250);
    let sizes = [8, 9, 10, 11].map(|day| {
        expire(&mut script, day, &[]);
        script.shard.latest().groups.size()
    });
    assert_eq!(sizes, [12, 4, 1, 1]);
}
