//! An election loses no committed record and brings no deleted one back, and waits only if it must.

use std::path::{Path, PathBuf};

use client::protocol::topic_name;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, ElectLeadersRequest};

use crate::lab::{Lab, SECOND};

type Backup = Vec<(PathBuf, Vec<u8>)>;

/// Starts a cluster with the topic `t`. Without `has_elr`, it has the feature levels of Kafka 3.9.
fn start(has_elr: bool) -> Lab {
    let features = if has_elr { vec![] } else { vec![("metadata.version".to_owned(), 21)] };
    let lab = Lab::with_features(&[4], "", &features);
    lab.create("t", 1, &[1, 2, 3], &[]);
    lab
}

/// Commits records through broker 1, and waits for the checkpoints.
fn write(lab: &Lab, count: usize) {
    (0..count).for_each(|_| assert_eq!(lab.write(1, "t", 0, -1).0, 0));
    lab.world.run_for(7 * SECOND);
}

fn partition_dir(lab: &Lab) -> PathBuf {
    Path::new(lab.dir_of("t", 0)).join("t-0")
}

fn back_up(lab: &Lab) -> Backup {
    let dir = partition_dir(lab);
    lab.node(1).inspect(|| {
        let files = host::fs::list_dir(dir).unwrap();
        files.into_iter().map(|file| (file.path.clone(), host::fs::read(file.path).unwrap())).collect()
    })
}

/// Replaces the partition's directory on broker 1; `None` only removes it.
fn restore(lab: &Lab, backup: Option<&Backup>) {
    let dir = partition_dir(lab);
    lab.node(1).inspect(|| {
        host::fs::remove_dir_all(&dir).unwrap();
        let Some(backup) = backup else { return };
        host::fs::create_dir(&dir).unwrap();
        backup.iter().for_each(|(path, bytes)| host::fs::write_atomically(path, bytes).unwrap());
    });
}

fn restart(lab: &Lab, ids: &[i32]) {
    ids.iter().for_each(|id| lab.restart(*id));
    lab.world.run_for(18 * SECOND);
}

fn kill(lab: &Lab, id: i32) {
    lab.node(id).kill();
    lab.world.run_for(12 * SECOND);
}

/// Stops all brokers, so that 1 is the last leader. Returns a backup with 2 of its 5 records.
fn stopped_with_backup(lab: &Lab) -> Backup {
    write(lab, 2);
    let backup = back_up(lab);
    write(lab, 3);
    (1..=3).rev().for_each(|id| lab.stop(id));
    backup
}

#[track_caller]
fn assert_all_in_sync(lab: &Lab, end: i64) {
    assert_eq!([1, 2, 3].map(|id| lab.fetch(id, "t")), [(0, end); 3]);
    assert_eq!(lab.topic(1, "t").partitions[0].isr_nodes.len(), 3);
}

#[test]
fn a_short_replica_waits_for_the_others_and_gets_its_records_back() {
    for has_elr in [true, false] {
        for case in ["restored", "emptied", "removed"] {
            let lab = start(has_elr);
            let backup = stopped_with_backup(&lab);
            match case {
                "restored" => restore(&lab, Some(&backup)),
                "emptied" => restore(&lab, Some(&vec![])),
                _ => restore(&lab, None),
            }
            restart(&lab, &[1]);
            assert_eq!(lab.leader(1, "t"), Some(-1), "{case}, {has_elr}");
            restart(&lab, &[2, 3]);
            assert_all_in_sync(&lab, 5);
        }
    }
}

#[test]
fn followers_depose_a_leader_that_does_not_know_that_it_is_short() {
    for has_elr in [true, false] {
        let lab = start(has_elr);
        restore(&lab, Some(&stopped_with_backup(&lab)));
        let dir = lab.dir_of("t", 0);
        for name in storage::checkpoints::ALL {
            lab.node(1).inspect(|| host::fs::remove_file(format!("{dir}/{name}")).ok());
        }
        restart(&lab, &[1]);
        assert_eq!(lab.leader(1, "t"), Some(1));
        restart(&lab, &[2, 3]);
        assert_all_in_sync(&lab, 5);
    }
}

#[test]
fn followers_obey_a_short_leader_after_an_unclean_election() {
    let lab = start(true);
    restore(&lab, Some(&stopped_with_backup(&lab)));
    restart(&lab, &[1]);
    lab.call(1, 2, &ElectLeadersRequest::default().with_election_type(1).with_topic_partitions(None));
    restart(&lab, &[2]);
    restart(&lab, &[3]);
    assert_all_in_sync(&lab, 2);
}

#[test]
fn an_objection_ends_in_an_election_although_a_replica_is_gone_for_good() {
    let lab = start(true);
    restore(&lab, Some(&stopped_with_backup(&lab)));
    restart(&lab, &[1]);
    lab.call(1, 2, &ElectLeadersRequest::default().with_election_type(1).with_topic_partitions(None));
    // A new replica ends the leader's recovery, and then the controller forgets the unclean election.
    lab.wipe(3);
    restart(&lab, &[3]);
    kill(&lab, 3);
    restart(&lab, &[4]);
    restart(&lab, &[2]);
    assert_eq!(lab.write(2, "t", 0, -1), (0, 5));
}

#[test]
fn a_flipped_bit_in_the_topic_id_file_of_a_single_replica_costs_no_record() {
    let lab = Lab::start();
    lab.create("t", 1, &[1], &[]);
    write(&lab, 1);
    let path = partition_dir(&lab).join("partition.metadata");
    let sound = lab.node(1).inspect(|| host::fs::read(&path)).unwrap();
    // The version, the id, and a byte that is no text any more.
    for (position, bit) in [(9, 0x01), (25, 0x01), (26, 0x20), (27, 0x80)] {
        lab.stop(1);
        let mut bytes = sound.clone();
        bytes[position] ^= bit;
        lab.node(1).inspect(|| host::fs::write_atomically(&path, &bytes)).unwrap();
        restart(&lab, &[1]);
        assert_eq!(lab.fetch(1, "t"), (0, 1));
        assert_eq!(lab.node(1).inspect(|| host::fs::read(&path)).unwrap(), sound);
    }
}

#[test]
fn the_longest_log_deletes_what_the_others_have_deleted_before_it_leads() {
    let lab = start(true);
    write(&lab, 3);
    (2..=3).for_each(|id| lab.node(id).pause());
    for _ in 0..2 {
        lab.world.run_for(SECOND);
        assert_eq!(lab.write(1, "t", 0, 1).0, 0);
    }
    lab.node(1).kill();
    (2..=3).for_each(|id| lab.node(id).resume());
    lab.world.run_for(15 * SECOND);
    let partitions = vec![DeleteRecordsPartition::default().with_offset(2)];
    let topic = DeleteRecordsTopic::default().with_name(topic_name("t")).with_partitions(partitions);
    let response = lab.call(2, 2, &DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(2_900));
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
    (2..=3).for_each(|id| kill(&lab, id));
    restart(&lab, &[1, 2, 3]);
    assert_eq!(lab.leader(1, "t"), Some(1));
    assert_eq!(lab.batch_at(1, "t", 2).log_start_offset, 2);
}

/// Kills all brokers, so that 3 is the last leader. Returns true if 1 and 2 serve the records after `meanwhile`.
fn serves_without_the_last_leader(has_elr: bool, meanwhile: fn(&Lab)) -> bool {
    let lab = start(has_elr);
    write(&lab, 3);
    (1..=3).for_each(|id| kill(&lab, id));
    meanwhile(&lab);
    restart(&lab, &[1, 2]);
    let leader = lab.leader(1, "t").unwrap();
    if leader != -1 {
        assert_eq!(lab.write(leader, "t", 0, -1), (0, 3));
    }
    leader != -1
}

#[test]
fn two_replicas_that_were_only_killed_do_not_wait_for_the_third() {
    assert!(serves_without_the_last_leader(true, |_| {}));
    assert!(serves_without_the_last_leader(false, |_| {}));
}

#[test]
fn a_replica_proves_nothing_after_a_power_cut_or_a_restore() {
    assert!(!serves_without_the_last_leader(true, |lab| restore(lab, Some(&back_up(lab)))));
    assert!(!serves_without_the_last_leader(true, |lab| {
        // Sync all files, so that only the boot tells.
        lab.node(1).inspect(|| sync_all(Path::new(lab.dir_of("t", 0))));
        lab.node(1).power_off();
        // Nor does a later start in the same boot make up for it.
        restart(lab, &[1]);
        kill(lab, 1);
    }));
}

#[test]
fn a_replica_proves_nothing_if_recovery_has_cut_it() {
    let lab = start(true);
    write(&lab, 1);
    lab.stop(3);
    // Only 1 and 2 have this record, and no checkpoint knows of it.
    assert_eq!(lab.write(1, "t", 0, -1), (0, 1));
    (1..=2).for_each(|id| lab.node(id).kill());
    let segment = partition_dir(&lab).join(format!("{:020}.log", 0));
    lab.node(1).inspect(|| {
        let file = host::fs::File::open_rw(&segment).unwrap();
        file.write_all_at(&[0; 20], host::fs::read(&segment).unwrap().len() as u64 - 20).unwrap();
    });
    lab.world.run_for(12 * SECOND);
    restart(&lab, &[1, 3]);
    assert_eq!(lab.leader(1, "t"), Some(-1));
    restart(&lab, &[2]);
    assert_all_in_sync(&lab, 2);
}

fn sync_all(dir: &Path) {
    for entry in host::fs::list_dir(dir).unwrap() {
        if entry.is_dir {
            sync_all(&entry.path);
        } else {
            host::fs::write_atomically(&entry.path, &host::fs::read(&entry.path).unwrap()).unwrap();
        }
    }
}
