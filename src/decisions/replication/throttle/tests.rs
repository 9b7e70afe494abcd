//! Tests of the replication throttle, in simulated time.

use super::*;

const KIB: i64 = 1_024;

/// Every `step_ms`, sends chunks of `chunk` bytes until the quota is exceeded. Returns the bytes sent in each second.
fn send(throttle: &mut Throttle, chunk: i64, step_ms: i64, from_ms: i64, seconds: i64) -> Vec<i64> {
    (0..seconds)
        .map(|second| {
            let begun = from_ms + second * 1_000;
            let moments = (begun..begun + 1_000).step_by(step_ms as usize).map(Timestamp);
            moments.map(|now| send_at(throttle, chunk, now)).sum()
        })
        .collect()
}

fn send_at(throttle: &mut Throttle, chunk: i64, now: Timestamp) -> i64 {
    let mut sent = 0;
    while !throttle.is_exceeded(now) {
        throttle.record(chunk as usize, now);
        sent += chunk;
    }
    sent
}

fn throttle(bound: i64) -> Throttle {
    let mut throttle = Throttle::new(11, 1);
    throttle.set_bound(bound);
    throttle
}

#[test]
fn the_average_rate_is_within_the_quota() {
    for bound in [10 * KIB, 1_000 * KIB, 100_000 * KIB] {
        for (chunk, step_ms) in [(bound / 100, 1), (bound / 10, 10), (bound / 3, 100), (bound, 50), (2 * bound, 500)] {
            let bytes_per_second = send(&mut throttle(bound), chunk, step_ms, 5_000, 60);
            // Allow for an initial burst: a whole second's quota is available at once, and chunks can overshoot it.
            assert!(bytes_per_second[0] <= bound + 2 * chunk, "{bound} {chunk} {bytes_per_second:?}");
            for window in bytes_per_second.windows(11) {
                let rate = window.iter().sum::<i64>() as f64 / 11.0;
                let error = (rate - bound as f64).abs() / bound as f64;
                assert!(error < 0.2 + 2.0 * chunk as f64 / (11.0 * bound as f64), "{bound} {chunk} {step_ms}: {error}");
            }
            let rate = bytes_per_second.iter().sum::<i64>() as f64 / 60.0;
            assert!((rate - bound as f64).abs() / (bound as f64) < 0.2, "{bound} {chunk} {step_ms}: {rate}");
        }
    }
}

#[test]
fn free_at_is_the_time_when_the_rate_is_within_the_quota_again() {
    let mut throttle = throttle(1_000);
    throttle.record(1_000, Timestamp(0));
    assert_eq!(throttle.free_at(Timestamp(0)), None, "one second's quota should be available at once");
    throttle.record(1_500, Timestamp(100));
    assert_eq!(throttle.free_at(Timestamp(200)), Some(Timestamp(2_500)));
    assert!(throttle.is_exceeded(Timestamp(2_499)));
    assert!(!throttle.is_exceeded(Timestamp(2_500)));
    throttle.record(500, Timestamp(3_000));
    assert!(!throttle.is_exceeded(Timestamp(3_000)), "3,000 bytes in three seconds should be within the quota");
    throttle.record(1, Timestamp(3_000));
    assert_eq!(throttle.free_at(Timestamp(3_000)), Some(Timestamp(3_001)));
}

#[test]
fn expired_samples_do_not_count() {
    let mut throttle = throttle(1_000);
    throttle.record(1_000_000, Timestamp(0));
    throttle.record(2_500, Timestamp(5_000));
    // The first sample expires at 11 s. That leaves 2,500 bytes in the 6 s since the second sample began, and this rate
    // is within the quota.
    assert_eq!(throttle.free_at(Timestamp(5_000)), Some(Timestamp(11_000)));
    assert!(!throttle.is_exceeded(Timestamp(11_000)));
    throttle.set_bound(0);
    assert_eq!(
        throttle.free_at(Timestamp(11_000)),
        Some(Timestamp(16_000)),
        "a quota of 0 should be exceeded until all samples expire"
    );
}

#[test]
fn fetchers_that_all_get_a_response_at_once_stay_within_a_low_quota() {
    for (fetchers, response_kib) in [(4, 6_000), (4, 10_000), (1, 30_000), (4, 100)] {
        let mut throttle = throttle(1_000 * KIB);
        let mut sent_kib = 0;
        for now in (0..1_000_000).step_by(100).map(Timestamp) {
            if !throttle.is_exceeded(now) {
                for fetcher in 0..fetchers {
                    throttle.record_response((NodeId(1), fetcher), response_kib << 10, now);
                    sent_kib += response_kib;
                }
            }
        }
        assert!((950_000..1_060_000).contains(&sent_kib), "{fetchers} of {response_kib} KiB: {sent_kib}");
    }
}

#[test]
fn in_sync_replicas_leave_a_debt_of_one_response_each_until_the_quota_changes() {
    let mut throttle = throttle(1_000);
    for second in 0..=600 {
        for fetcher in 0..2 {
            throttle.record_response((NodeId(1), fetcher), 10_000, Timestamp(second * 1_000));
        }
    }
    assert_eq!(throttle.free_at(Timestamp(612_000)), Some(Timestamp(620_000)));
    throttle.set_bound(1_000);
    assert!(throttle.is_exceeded(Timestamp(612_000)));
    throttle.set_bound(1_001);
    assert!(!throttle.is_exceeded(Timestamp(612_000)));
}

#[test]
fn a_changed_quota_applies_at_once() {
    let mut throttle = Throttle::new(11, 1);
    throttle.record(1 << 40, Timestamp(0));
    assert!(!throttle.is_exceeded(Timestamp(0)));
    throttle.set_bound(1 << 20);
    assert!(throttle.is_exceeded(Timestamp(0)));
    throttle.set_bound(i64::MAX);
    assert!(!throttle.is_exceeded(Timestamp(0)));
    throttle.set_bound(i64::MAX - 1);
    throttle.record(usize::MAX, Timestamp(0));
    assert!(throttle.is_exceeded(Timestamp(0)));
}

#[test]
fn throttled_replicas_are_parsed_from_the_topic_configuration() {
    let of = |text: &str| Throttled::of(&text.split(',').map(str::to_owned).collect::<Vec<_>>(), NodeId(1));
    assert_eq!(of(""), Throttled::Nothing);
    assert_eq!(of("*"), Throttled::All);
    assert_eq!(of("0:1, 2:1 ,3:2"), Throttled::Partitions([0, 2].into()));
    assert_eq!(of("0:2"), Throttled::Partitions([].into()));
    for (list, has) in [("*", true), ("7:1", true), ("7:2", false), ("8:1", false), ("", false)] {
        assert_eq!(of(list).has(PartitionIndex(7)), has, "{list}");
    }
}
