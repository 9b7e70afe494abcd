//! A bit flips in a voter's files. No start and no advice may lose the metadata.

use seed::Dice;

use super::kit::*;
use super::*;

const JOURNAL: &str = "raft-entries-00000000000000000000";

fn flip(path: &Path, at: usize) {
    let mut bytes = host::fs::read(path).unwrap();
    bytes[at] ^= 0x10;
    host::fs::write_atomically(path, &bytes).unwrap();
}

async fn stopped_with_topics(is_dynamic: bool) -> Node {
    let node = Node::formatted(is_dynamic);
    let (quorum, ..) = node.start().await;
    register(&quorum).await;
    create(&quorum, "one").await.unwrap();
    create(&quorum, "two").await.unwrap();
    quorum.shutdown().await;
    assert_eq!(recovery::verify(&node.metadata_dir()).unwrap(), []);
    node
}

fn assert_reported(path: &Path) {
    let problems = recovery::verify(path.parent().unwrap()).unwrap();
    assert!(problems.len() == 1 && problems[0].path == path, "{path:?}: {problems:?}");
}

#[tokio::test(start_paused = true)]
async fn an_only_voter_starts_with_a_damaged_journal_or_mark() {
    for seed in seed::series(6) {
        let (node, mut dice) = (stopped_with_topics(seed % 2 == 0).await, Dice::new(seed));
        for path in [JOURNAL, "raft-mark"].map(|name| node.metadata_dir().join(name)) {
            flip(&path, dice.below(host::fs::metadata_len(&path).unwrap()) as usize);
            assert_reported(&path);
            let (quorum, image, _) = node.start().await;
            assert_eq!(image.topic_count(), 2, "seed {seed}");
            quorum.shutdown().await;
            assert_eq!(recovery::verify(&node.metadata_dir()).unwrap(), []);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_damaged_journal_with_records_that_the_log_lacks_is_kept_and_salvaged() {
    let node = stopped_with_topics(true).await;
    flip(&node.metadata_dir().join(JOURNAL), 200);
    let segment = host::fs::File::open_rw(node.metadata_dir().join("00000000000000000000.log")).unwrap();
    segment.set_len(segment.len().unwrap() - 5).unwrap();
    let started = Quorum::start(node.config.clone(), None, controller, Arc::new(StandaloneTransport), |_| {}).await;
    assert!(started.err().unwrap().to_string().contains("Delete nothing"));

    let stopped = super::rebuilding::stopped(&node.config);
    let files = [("own".to_owned(), recovery::salvage(&stopped, Timestamp(0)).unwrap().archive)];
    recovery::restore(&stopped, &super::rebuilding::rebuild(&files, None).unwrap()).unwrap();
    assert_eq!(node.start().await.1.topic_count(), 2);
}

#[tokio::test(start_paused = true)]
async fn one_of_several_voters_does_not_give_up_its_journal() {
    let mut cluster = Cluster::started().await;
    register(&*cluster.leader().await).await;
    cluster.all_reach(cluster.leader().await.status().end).await;
    cluster.stop(ONE).await;
    flip(&cluster.members[&ONE].dir.path().join(METADATA_DIR).join(JOURNAL), 10);
    assert!(matches!(cluster.try_start(ONE).await, Err(StartError::Unusable { .. })));
}

#[tokio::test(start_paused = true)]
async fn the_small_files_and_the_end_of_a_snapshot_are_verified() {
    for name in ["quorum-state", "raft-committed", &SnapshotId::BOOTSTRAP.file_name()] {
        let node = stopped_with_topics(true).await;
        let path = node.metadata_dir().join(name);
        host::fs::write_atomically(&path, b"").unwrap();
        assert_reported(&path);
    }
}
