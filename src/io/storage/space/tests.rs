//! The thresholds, the growth of topics and the forecast. `broker/tests/full_disks.rs` fills the disks of whole nodes.

use model::Timestamp;

use super::forecast::Forecast;
use super::growth::Growth;
use super::rule::{default_min_free, default_reserve};
use super::*;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

fn thresholds(capacity: u64) -> Thresholds {
    Thresholds { step: signed(default_min_free(capacity) / 2), reserve: signed(default_reserve(capacity, 0, 0)) }
}

#[test]
fn a_disk_that_is_97_percent_full_is_not_short_and_a_large_one_loses_little() {
    for capacity in [2 * GIB, 20 * GIB, 256 * GIB, 16_000 * GIB] {
        assert_eq!(thresholds(capacity).level(signed(capacity * 3 / 100), Level::Full), Level::Ample, "{capacity}");
        assert_eq!(thresholds(capacity).level(signed(3 * GIB), Level::Full), Level::Ample, "{capacity}");
        assert_eq!(thresholds(capacity).reserve, signed(4 * MIB));
    }
}

#[test]
fn a_level_ends_only_half_way_to_the_next_mark() {
    let thresholds = Thresholds { step: 100, reserve: 80 };
    let mut level = Level::Ample;
    let levels = [501, 400, 450, 451, 200, 0, -20, -40, -30, -29, 551].map(|balance| {
        level = thresholds.level(balance, level);
        level
    });
    use Level::*;
    assert_eq!(levels, [Ample, Tight, Tight, Low, Full, Critical, Depleted, Exhausted, Exhausted, Depleted, Ample]);
}

#[test]
fn clients_stop_before_followers_and_those_before_coordinators() {
    for topic in [TopicKind::Fastest, TopicKind::Ordinary] {
        let writers = [Writer::Mirror, Writer::Client, Writer::Follower, Writer::InSyncFollower, Writer::Coordinator];
        let stops = writers.map(|writer| (0..8).find(|number| !Level::from_number(*number).admits(writer, topic)));
        assert!(stops[0] > Some(0) && stops.is_sorted_by(|earlier, later| earlier < later), "{stops:?}");
    }
}

fn fastest_after(growth: &mut Growth, sizes: &[(&str, u64)]) -> Vec<String> {
    growth.update(sizes.iter().map(|(name, size)| (TopicName::from(*name), *size)).collect(), 100, true);
    growth.fastest.iter().map(ToString::to_string).collect()
}

#[test]
fn a_slow_topic_joins_the_fastest_only_when_it_takes_space_too() {
    let growth = &mut Growth::default();
    assert_eq!(fastest_after(growth, &[("flood", 1_000), ("slow", 10)]), ["flood"]);
    for size in 11..40 {
        assert_eq!(fastest_after(growth, &[("flood", 1_000), ("slow", size)]), ["flood"]);
    }
    assert_eq!(fastest_after(growth, &[("flood", 1_000), ("slow", 200)]), ["flood", "slow"]);
    assert_eq!(fastest_after(growth, &[("flood", 0), ("slow", 200)]), ["slow"]);
}

#[test]
fn a_topic_that_has_hardly_grown_is_not_blamed() {
    assert_eq!(fastest_after(&mut Growth::default(), &[("tiny", 5)]), [""; 0]);
}

#[test]
fn a_steady_rate_is_foreseen_and_what_retention_frees_again_is_not() {
    let last = |balance_at: fn(i64) -> i64| {
        let mut forecast = Forecast::default();
        (0..=7_200).map(|second| forecast.update(Timestamp(second * 1_000), balance_at(second), 0)).collect::<Vec<_>>()
    };
    assert_eq!(last(|second| 36_000 - second)[7_200], Some(Duration::from_secs(8 * 3_600)));
    assert_eq!(last(|second| 300 - second)[30], Some(Duration::from_secs(270)));
    assert!(last(|second| 5_000 - second % 300).iter().all(Option::is_none));
}

#[test]
fn copies_run_only_as_far_as_they_fit_together() {
    let status = ArcSwap::from_pointee(Status { balance: 100, ..Status::default() });
    let volume = Volume { status, ..Volume::default() };
    let claim = |log: &str, left| volume.claim_room(log.into(), 0, left).map_err(|refused| refused.lacking);
    assert_eq!([claim("a", 60), claim("b", 60), claim("c", 40), claim("a", 60)], [Ok(()), Err(20), Ok(()), Ok(())]);
    assert_eq!([claim("a", 0), claim("b", 60)], [Ok(()), Ok(())]);
}

#[test]
fn a_snapshot_is_refused_if_it_would_fill_the_disk() {
    let dir = tempfile::tempdir().unwrap();
    let (capacity, _) = host::fs::total_and_usable_space(dir.path()).unwrap();
    assert!(host::fs::is_out_of_space(&check_room_for_snapshot(dir.path(), capacity).unwrap_err()));
    check_room_for_snapshot(dir.path(), 1).unwrap();
}

#[test]
fn a_busy_topic_that_its_retention_holds_at_one_size_is_not_blamed() {
    let mut growth = Growth::default();
    for round in 0..60 {
        let sizes = [("audit".into(), 1_000 + 6 * round), ("orders".into(), 500 + 50 * (round % 5))];
        growth.update(sizes.into(), 100, false);
    }
    assert_eq!(growth.fastest, ["audit".into()].into());
}

#[test]
fn the_remedy_fits_the_topic_and_frees_enough() {
    let replicas = [100, 10].map(|mib| ReplicaSize { size: mib * MIB, largest_segment: 8 * MIB });
    let mut topic = TopicUse { replicas: replicas.into(), ..TopicUse::default() };
    let remedy = |topic: &TopicUse, mib| topic.remedy(&"t".into(), mib * MIB).unwrap_or_default();
    assert!(remedy(&topic, 30).ends_with(&format!(" --force retention.bytes={}`", 62 * MIB)));
    assert!(remedy(&topic, 100).contains("trim --all"));
    assert_eq!(remedy(&topic, 111), "");
    topic.restriction = Some(Restriction::Rule("r".to_owned()));
    assert!(remedy(&topic, 30).contains("`ottla rule delete r`"));
    topic.config.delete = false;
    assert!(remedy(&topic, 30).contains("cannot be trimmed"));
}

#[test]
fn users_topics_stop_before_the_last_inode_is_gone() {
    let volume = Volume::default();
    let admitted = || [Writer::Client, Writer::Coordinator].map(|writer| volume.admits(writer, &"t".into()));
    volume.inodes.note(800, 0);
    assert_eq!(admitted(), [true, true], "this file system may not count");
    volume.inodes.note(800, 105);
    assert_eq!(admitted(), [true, true]);
    volume.inodes.charge();
    assert_eq!(admitted(), [false, true]);
    assert!(volume.check_room(Work::NewLog(TopicKind::Ordinary), 0, 1).unwrap_err().to_string().contains("inodes"));
}

#[test]
fn only_a_node_without_logs_takes_the_marks_for_a_crowded_disk_and_it_keeps_them() {
    for (free, is_crowded) in [(GIB, true), (50 * GIB, false)] {
        let dir = tempfile::tempdir().unwrap();
        let began_crowded = |free| crowded::began_crowded(&[dir.path()], 128 * GIB, free).unwrap();
        assert_eq!(began_crowded(free), is_crowded);
        host::fs::create_dir(dir.path().join("t-0")).unwrap();
        assert_eq!(began_crowded(GIB), is_crowded);
    }
}

#[test]
fn a_loan_takes_room_from_other_work_but_not_from_producers() {
    let thresholds = Thresholds { step: 100, reserve: 0 };
    let status = ArcSwap::from_pointee(Status { balance: 450, thresholds, ..Status::default() });
    let volume = Arc::new(Volume { status, ample_until: 0.into(), ..Volume::default() });
    let mut loan = Loan::new(volume.clone());
    loan.grow(390);
    assert!(volume.admits(Writer::Client, &"t".into()));
    assert!(volume.check_room(Work::Compaction, 390, 10).is_ok());
    volume.charge(20);
    assert!(volume.check_room(Work::Compaction, 390, 1).is_err(), "the copy should give way");
    drop(loan);
    assert!(volume.check_room(Work::Compaction, 0, 300).is_ok());
}

#[test]
fn blocks_that_xfs_moves_while_they_are_counted_are_not_missed() {
    // Of 100 bytes, some are free and the others are allocated ahead. That changes before or after the count.
    for (free_before, counted, free_after) in [(5, 0, 100), (5, 95, 100), (100, 0, 5), (100, 95, 5), (5, 95, 5)] {
        let bounds = watch::with_allocated_ahead(free_before, || counted, || free_after);
        assert!(bounds.contains(&100), "{bounds:?}");
        assert!(free_before != free_after || bounds == (100..=100));
    }
}
