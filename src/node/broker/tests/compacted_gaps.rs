//! A replica returns to a leader that has compacted the offsets at which it ends.

use host::fs;
use kafka_protocol::messages::ElectLeadersRequest;
use model::Timestamp;
use model::batch::{BatchBuilder, BatchSettings, Batches};

use crate::dropped::dropped;
use crate::lab::{Lab, SECOND, produce};

const DIR: &str = "/a/t-0";

/// Starts a cluster in which broker 1 leads `t`, with the keys `first` and `hot`.
fn start(replicas: &[i32], min_isr: &str) -> Lab {
    let lab = Lab::with(&[4], "log.dirs=/a\nlog.cleaner.backoff.ms=500\nauto.leader.rebalance.enable=false\n");
    // Each batch gets a segment of its own.
    let configs = [
        ("cleanup.policy", "compact"),
        ("internal.segment.bytes", "100"),
        ("min.cleanable.dirty.ratio", "0.01"),
        ("min.insync.replicas", min_isr),
    ];
    lab.create("t", 1, replicas, &configs);
    for key in ["first", "hot", "hot"] {
        write(&lab, 1, key, -1);
    }
    lab
}

fn write(lab: &Lab, id: i32, key: &str, acks: i16) {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.append(Some(key.as_bytes()), Some(b"value"), &[], Timestamp(1_800_000_000_000));
    let response = lab.call(id, 9, &produce("t", [0], acks, &batch.build().unwrap()));
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

/// Returns the paths of a replica's files whose names end so.
fn files(lab: &Lab, id: i32, suffix: &str) -> Vec<std::path::PathBuf> {
    let all = lab.node(id).inspect(|| fs::list_dir(DIR)).unwrap();
    all.into_iter().filter(|file| file.name.ends_with(suffix)).map(|file| file.path).collect()
}

/// Returns the offsets of a replica's records.
fn offsets(lab: &Lab, id: i32) -> Vec<i64> {
    let mut offsets = Vec::new();
    for path in files(lab, id, ".log") {
        let bytes = lab.node(id).inspect(|| fs::read(path)).unwrap();
        let batches = Batches::new(&bytes).map(Result::unwrap).filter(|batch| batch.count() > 0);
        offsets.extend(batches.map(|batch| batch.base_offset().0));
    }
    offsets
}

#[track_caller]
fn await_state(lab: &Lab, leader: i32, isr: &[i32]) {
    lab.world.run_for(5 * SECOND);
    lab.within(60 * SECOND, "the leader and the ISR", || lab.leader_and_isr(leader, "t") == (leader, isr.to_vec()));
}

/// Has broker 2 overwrite `hot`, until only the first record and the last two are left.
fn update_and_compact(lab: &Lab) {
    for _ in 0..8 {
        write(lab, 2, "hot", -1);
    }
    lab.within(30 * SECOND, "the log is compacted", || offsets(lab, 2).len() == 3);
}

/// Makes the log of broker 2 look like one that it has copied after Kafka's compaction.
fn remove_empty_batches(lab: &Lab) {
    lab.stop(2);
    for path in files(lab, 2, ".log") {
        let bytes = lab.node(2).inspect(|| fs::read(&path)).unwrap();
        let kept = Batches::new(&bytes).map(Result::unwrap).filter(|batch| batch.count() > 0);
        let kept = Vec::from_iter(kept.flat_map(|batch| batch.bytes().to_vec()));
        lab.node(2).inspect(|| fs::write_whole(&path, &kept)).unwrap();
    }
    for suffix in ["index", ".deleted", "leader-epoch-checkpoint"] {
        for path in files(lab, 2, suffix) {
            lab.node(2).inspect(|| fs::remove_file(path)).unwrap();
        }
    }
    lab.restart(2);
    await_state(lab, 2, &[2]);
}

#[test]
fn a_follower_keeps_its_committed_records_and_drops_the_others() {
    for has_kafkas_gaps in [false, true] {
        let lab = start(&[1, 2], "1");
        lab.world.run_for(6 * SECOND);
        lab.cut(&[1], &[2]);
        write(&lab, 1, "uncommitted", 1);
        lab.node(1).kill();
        await_state(&lab, 2, &[2]);
        lab.world.heal();
        update_and_compact(&lab);
        if has_kafkas_gaps {
            remove_empty_batches(&lab);
        }
        lab.restart(1);
        await_state(&lab, 2, &[1, 2]);
        lab.within(30 * SECOND, "both have the same records", || offsets(&lab, 1) == [0, 9, 10]);
        assert_eq!((files(&lab, 1, ".aside"), dropped(&lab, 1)), (vec![], vec![]));
    }
}

#[test]
fn a_leader_that_has_copied_a_compacted_log_still_shows_an_unclean_election() {
    let lab = start(&[1, 2, 3], "1");
    lab.stop(2);
    lab.stop(3);
    for key in ["lost", "too"] {
        write(&lab, 1, key, -1);
    }
    lab.stop(1);
    lab.restart(2);
    lab.world.run_for(10 * SECOND);
    lab.call(2, 2, &ElectLeadersRequest::default().with_election_type(1).with_topic_partitions(None));
    await_state(&lab, 2, &[2]);
    update_and_compact(&lab);
    lab.restart(3);
    await_state(&lab, 2, &[2, 3]);
    lab.stop(2);
    await_state(&lab, 3, &[3]);

    lab.restart(1);
    await_state(&lab, 3, &[1, 3]);
    lab.within(30 * SECOND, "the lost records are gone", || offsets(&lab, 1) == [0, 9, 10]);
    assert_eq!(dropped(&lab, 1), [(3, 4)]);
    assert!(!files(&lab, 1, ".aside").is_empty());
}

#[test]
fn a_file_that_was_set_aside_blocks_an_election_only_until_its_replica_has_been_in_sync() {
    for has_been_in_sync in [true, false] {
        let lab = start(&[1, 2, 3], "2");
        let set_aside = |time: i64| {
            let path = format!("{DIR}/{:020}.log.{time}.aside", 0);
            lab.node(1).inspect(|| fs::write_whole(path, b"records")).unwrap();
        };
        let now = lab.node(1).inspect(host::clock::now).0;
        lab.stop(1);
        set_aside(now);
        lab.restart(1);
        await_state(&lab, 2, &[1, 2, 3]);
        lab.world.run_for(6 * SECOND);
        (1..=4).for_each(|id| lab.node(id).kill());
        if !has_been_in_sync {
            set_aside(now + 1);
        }
        for id in [4, 1, 3] {
            lab.restart(id);
        }
        lab.world.run_for(40 * SECOND);
        assert_eq!(lab.leader(3, "t") != Some(-1), has_been_in_sync);
        assert!(!files(&lab, 1, ".aside").is_empty());
    }
}
