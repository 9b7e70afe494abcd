//! Tests of the rates and the bounds of the history.

use super::*;

/// Returns a sample in which each broker has received this many bytes for the topic `orders`.
fn sample(second: i64, brokers: &[(i32, i64)]) -> Sample {
    let broker = |(id, bytes_in): &(i32, i64)| {
        let topic = TopicSample { bytes_in: *bytes_in, log_bytes: 7, ..TopicSample::default() };
        let produce = Requests { count: *bytes_in, micros: bytes_in * 2_000 };
        (*id, BrokerSample { topics: [("orders".to_owned(), topic)].into(), produce, ..BrokerSample::default() })
    };
    let time = Timestamp(second * 1_000);
    Sample { time, uptime: time, brokers: brokers.iter().map(broker).collect(), ..Sample::default() }
}

#[test]
fn rates_add_up_over_brokers_and_survive_silence_and_restarts() {
    let mut activity = Activity::default();
    activity.record(sample(0, &[(1, 1_000), (2, 5_000)]));
    activity.record(sample(10, &[(1, 1_100), (2, 5_200)]));
    activity.record(Sample { silent: vec![2], ..sample(20, &[(1, 1_200)]) });
    assert_eq!(activity.silent(), [2]);
    activity.record(sample(30, &[(1, 1_300), (2, 9_000)]));
    activity.record(sample(40, &[(1, 1_400), (2, 50)]));
    let points: Vec<_> = activity.cluster().iter().map(|(_, it)| (it.traffic.bytes_in, it.is_partial)).collect();
    assert_eq!(points, [(30.0, false), (10.0, true), (10.0, true), (15.0, false)]);
    assert!(activity.cluster().iter().all(|(_, it)| it.produce_ms == Some(2.0) && it.commit_ms.is_none()));
    let latest = Traffic { bytes_in: 15.0, log_bytes: 14.0, ..Traffic::default() };
    assert_eq!(activity.topic("orders").last(), Some(&(Timestamp(40_000), Some(latest))));
}

#[test]
fn an_unknown_lag_is_a_gap_and_a_new_partition_is_no_progress() {
    let mut activity = Activity::default();
    for (second, lag, committed, partitions) in [(0, Some(5), 100, 1), (10, Some(9), 150, 1), (20, None, 9_000, 2)] {
        let groups = [("billing".to_owned(), GroupSample { lag, committed, partitions })].into();
        activity.record(Sample { groups, ..sample(second, &[]) });
    }
    let first = Some(Consumption { lag: Some(9.0), records_out: 5.0, partitions: 1 });
    let second = Some(Consumption { lag: None, records_out: 0.0, partitions: 2 });
    let points = |visible| activity.group("billing", visible).into_iter().map(|(_, it)| it).collect::<Vec<_>>();
    assert_eq!(points(2), [first, second]);
    assert_eq!(points(1), [first, None], "a point with a hidden partition should be left out");
    assert_eq!(activity.cluster()[1].1.consumption.lag, None);
}

#[test]
fn the_history_is_bounded_in_time_and_in_names() {
    let mut activity = Activity::default();
    for round in 0..POINTS as i64 + 10 {
        activity.record(sample(round * 10, &[(1, round)]));
    }
    assert_eq!((activity.cluster().len(), activity.topic("orders").len()), (POINTS, POINTS));
    for round in 1_000..1_001 + POINTS as i64 {
        activity.record(sample(round * 10, &[]));
    }
    assert!(activity.topic("orders").is_empty(), "an idle hour should end the series");
    let group = |number| (format!("group-{number}"), GroupSample { lag: Some(1), ..GroupSample::default() });
    activity.record(Sample { groups: (0..MAX_SERIES + 5).map(group).collect(), ..sample(20_000, &[]) });
    assert_eq!(activity.groups.0.len(), MAX_SERIES);
}
