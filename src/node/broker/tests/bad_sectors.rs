//! Disks refuse to read parts of partitions and of the metadata. A node that exits fails the next request.

use std::path::{Path, PathBuf};

use host::fs;
use host::simulation::{Delay, DiskFaults};
use host::troubles::Trouble;

use crate::lab::{Lab, SECOND};

const METADATA: &str = "/a/__cluster_metadata-0";
const FIRST_SEGMENT: &str = "00000000000000000000.log";

fn segment(lab: &Lab, topic: &str, partition: i32) -> PathBuf {
    format!("{}/{topic}-{partition}/{FIRST_SEGMENT}", lab.dir_of(topic, partition)).into()
}

/// Returns the last entry of a directory whose name ends with `suffix`.
fn find(lab: &Lab, id: i32, dir: &str, suffix: &str) -> Option<PathBuf> {
    let entries = lab.node(id).inspect(|| fs::list_dir(dir)).unwrap();
    entries.into_iter().rfind(|entry| entry.name.ends_with(suffix)).map(|entry| entry.path)
}

fn spoil(lab: &Lab, id: i32, path: &Path) {
    drop(lab.node(id).spoil(path, 20).unwrap());
}

fn serves_first_record(lab: &Lab, topic: &str) -> bool {
    lab.first_batch(1, topic).records.is_some_and(|records| !records.is_empty())
}

/// Returns the causes that a node reports to health.
pub fn troubles(lab: &Lab, id: i32, kind: Trouble) -> Vec<String> {
    let lasting = lab.world.run(lab.node(id), SECOND, async { host::troubles::lasting() }).unwrap();
    lasting.into_iter().filter(|it| it.kind == kind).map(|it| it.cause).collect()
}

/// Starts a node, which must give up with this reason and keep its copy of the metadata.
fn assert_refuses(lab: &Lab, id: i32, reason: &str) {
    lab.restart(id);
    lab.world.run_for(40 * SECOND);
    let exits = lab.world.panics().concat();
    assert!(exits.contains(reason) && exits.contains(METADATA), "{exits}");
    assert_eq!(find(lab, id, "/a", "-stray"), None);
}

#[test]
fn records_return_from_another_replica_or_when_the_error_passes() {
    let lab = Lab::with(&[4], "ottla.set.aside.retention.bytes=0");
    lab.create("two", 1, &[1, 2], &[]);
    lab.create("one", 1, &[1], &[]);
    assert_eq!([lab.write(1, "two", 0, -1), lab.write(1, "one", 0, 1)], [(0, 0); 2]);
    spoil(&lab, 1, &segment(&lab, "two", 0));
    let lift = lab.node(1).spoil(&segment(&lab, "one", 0), 20).unwrap();
    assert!(!serves_first_record(&lab, "two") && !serves_first_record(&lab, "one"));
    lab.within(5 * SECOND, "the repair", || serves_first_record(&lab, "two"));

    // The records count as lost meanwhile, and the files that are set aside exceed their limit.
    lab.world.run_for(70 * SECOND);
    assert_eq!(lab.write(1, "one", 0, 1), (0, 1));
    lift();
    lab.world.run_for(35 * SECOND);
    assert!(serves_first_record(&lab, "one"));
}

#[test]
fn a_replica_fetches_an_end_again_that_it_cannot_read_after_a_crash() {
    let lab = Lab::start();
    lab.create("three", 1, &[1, 2, 3], &[]);
    lab.create("one", 1, &[1], &[]);
    assert_eq!([lab.write(1, "three", 0, -1), lab.write(1, "one", 0, 1)], [(0, 0); 2]);
    lab.node(1).kill();
    let only_copy = segment(&lab, "one", 0);
    spoil(&lab, 1, &segment(&lab, "three", 0));
    spoil(&lab, 1, &only_copy);
    lab.restart(1);
    lab.world.run_for(25 * SECOND);
    assert_eq!(lab.topic(1, "three").partitions[0].isr_nodes.len(), 3);
    assert!(serves_first_record(&lab, "three") && lab.node(1).is_spoiled(&only_copy));
    assert!(troubles(&lab, 1, Trouble::Log).concat().contains(only_copy.to_str().unwrap()));
}

#[test]
fn widespread_errors_fail_the_directory() {
    let lab = Lab::with(&[4], "ottla.scrub.interval.ms=5000");
    lab.create("t", 140, &[1], &[]);
    let on_first_disk = Vec::from_iter((0..140).filter(|partition| lab.dir_of("t", *partition) == "/a"));
    on_first_disk.iter().for_each(|partition| assert_eq!(lab.write(1, "t", *partition, 1), (0, 0)));
    on_first_disk.iter().for_each(|partition| spoil(&lab, 1, &segment(&lab, "t", *partition)));
    lab.within(30 * SECOND, "the failure", || lab.world.panics().concat().contains("segments had read errors"));
}

#[test]
fn a_running_node_renews_its_damaged_metadata_until_that_recurs() {
    let lab = Lab::with(&[4], "ottla.scrub.interval.ms=1000");
    lab.create("before", 1, &[1], &[]);
    for suffix in [".log", ".checkpoint", ".checkpoint"] {
        let paths = [1, 4].map(|id| (id, find(&lab, id, METADATA, suffix).unwrap()));
        paths.iter().for_each(|(id, path)| spoil(&lab, *id, path));
        lab.within(20 * SECOND, "new files", || paths.iter().all(|(id, path)| !lab.node(*id).is_spoiled(path)));
    }
    assert!(troubles(&lab, 4, Trouble::MetadataReplaced).concat().contains(".checkpoint"));
    // The only voter starts from its new files, and serves them.
    lab.node(4).power_off();
    lab.restart(4);
    lab.wipe(2);
    lab.restart(2);
    let snapshot = find(&lab, 1, METADATA, ".checkpoint").unwrap();
    lab.node(1).inspect(|| fs::File::open_rw(&snapshot)?.write_all_at(b"rot", 70)).unwrap();
    lab.world.run_for(25 * SECOND);
    assert_eq!(lab.leader(2, "before"), Some(1));
    assert!(troubles(&lab, 1, Trouble::Metadata).concat().contains(snapshot.to_str().unwrap()));
}

#[test]
fn a_broker_with_a_full_disk_renews_the_metadata_that_it_cannot_apply() {
    let lab = Lab::start();
    let node = lab.node(1);
    let path = Path::new(METADATA).join(FIRST_SEGMENT);
    let size = || node.inspect(|| fs::metadata_len(&path)).unwrap();
    let old_size = size();
    node.pause();
    lab.create("t", 1, &[2], &[]);
    // Slow reads let the sector fail between the append of the records and their replay.
    node.set_disk_faults(DiskFaults { read_delay: Delay::up_to(500), uncached_reads: 1.0, ..DiskFaults::default() });
    node.resume();
    lab.world.run_until(5 * SECOND, || size() > old_size);
    drop(node.spoil(&path, old_size).unwrap());
    let capacity = Some(node.disk_used("/a"));
    node.set_disk_faults(DiskFaults { under: Some("/a".into()), capacity, ..DiskFaults::default() });

    lab.within(20 * SECOND, "new files", || !node.is_spoiled(&path));
    lab.within(20 * SECOND, "the topic", || lab.leader(1, "t") == Some(2));
}

#[test]
fn a_node_that_starts_with_damaged_metadata_copies_it_from_the_quorum() {
    let lab = Lab::with_controllers(&[4, 5, 6]);
    lab.create("t", 1, &[1], &[]);
    assert_eq!(lab.write(1, "t", 0, 1), (0, 0));
    let journal = "raft-entries-00000000000000000000";
    for (id, name) in [(4, FIRST_SEGMENT), (5, journal), (6, FIRST_SEGMENT), (1, FIRST_SEGMENT)] {
        lab.node(id).kill();
        spoil(&lab, id, &Path::new(METADATA).join(name));
        lab.restart(id);
        lab.world.run_for(12 * SECOND);
        assert_eq!(lab.world.panics(), [""; 0]);
        assert!(lab.node(id).is_spoiled(&find(&lab, id, "/a", "-stray").unwrap().join(name)));
        assert!(troubles(&lab, id, Trouble::MetadataReplaced).concat().contains(name));
    }
    assert!(serves_first_record(&lab, "t"));
    lab.create("after", 1, &[1], &[]);
}

#[test]
fn a_voter_keeps_its_damaged_metadata_while_the_others_have_no_majority() {
    let lab = Lab::with_controllers(&[4, 5, 6]);
    lab.node(4).kill();
    lab.node(5).kill();
    spoil(&lab, 4, &Path::new(METADATA).join(FIRST_SEGMENT));
    assert_refuses(&lab, 4, "no new copy was fetched");
}

#[test]
fn a_broker_keeps_its_damaged_metadata_if_the_quorum_has_lost_records() {
    let lab = Lab::start();
    [1, 2, 3].into_iter().for_each(|id| lab.node(id).kill());
    lab.wipe(4);
    lab.restart(4);
    spoil(&lab, 1, &Path::new(METADATA).join(FIRST_SEGMENT));
    assert_refuses(&lab, 1, "lacks records of this node's copy");
}
