//! Three voters start on *foreign logs*: logs that another program, such as Apache Kafka, has written. The voters may
//! start in any order. Committed records must survive, uncommitted ones must never be published, and the logs must end
//! up equal. A foreign log is *unconfirmed* until the voter that holds it learns which of the records are committed.

use std::collections::BTreeSet;
use std::time::Duration;

use host::task;
use seed::Dice;

use super::kit::*;
use super::*;

/// A record written by another program: its epoch, and the topic that it creates.
type TopicRecord = (i32, String);

pub(super) fn written(epoch: i32, names: &[&str]) -> Vec<TopicRecord> {
    names.iter().map(|name| (epoch, (*name).to_owned())).collect()
}

/// Three voters that created a topic and were killed. Another program then appended to their logs.
struct ForeignLogs {
    cluster: Cluster,
    /// Every topic that has been seen in a voter's published image.
    published: BTreeSet<String>,
}

impl ForeignLogs {
    /// Prepares each voter's log and epoch. `keep_raft_files` says which voters keep Ottla's own `raft-*` files.
    async fn new(logs: [Vec<TopicRecord>; 3], epochs: [i32; 3], keep_raft_files: [bool; 3]) -> Self {
        let mut cluster = Cluster::started().await;
        let leader = cluster.leader().await;
        register(&leader).await;
        create(&leader, "ours").await.unwrap();
        cluster.all_reach(leader.status().end).await;
        drop(leader);
        // Isolate the voters, so that they cannot elect a new leader while they are killed one by one.
        ALL.into_iter().for_each(|node| cluster.net.isolate(node));
        for node in ALL {
            cluster.kill(node).await;
        }
        cluster.net.heal();
        for (index, node) in ALL.into_iter().enumerate() {
            let dir = cluster.members[&node].dir.path().join(METADATA_DIR);
            if !keep_raft_files[index] {
                remove_own_files(&dir);
            }
            append_records(&dir, &logs[index]);
            // An epoch that has records had its election, so the vote in it is spent.
            let has_records = |at: &usize| logs[*at].iter().any(|record| record.0 == epochs[index]);
            let state = QuorumState {
                leader: NodeId::NONE,
                epoch: LeaderEpoch(epochs[index]),
                voted: (0..3).find(has_records).map_or(NodeId::NONE, |at| ALL[at]),
                voted_directory: model::DirectoryId::ZERO,
                static_voters: Some(ALL.to_vec()),
            };
            state.write(&dir).unwrap();
        }
        Self { cluster, published: BTreeSet::new() }
    }

    async fn start(&mut self, node: NodeId) {
        self.cluster.start(node).await;
        self.note_published();
    }

    /// Notes the topics that the voters have published.
    fn note_published(&mut self) {
        for quorum in self.cluster.running() {
            self.published.extend(quorum.watch().borrow().image.topics().map(|topic| topic.name.to_string()));
        }
    }

    /// Creates a topic, and waits until all voters have it.
    async fn create_on_all(&mut self, name: &str) {
        for attempt in 0..5 {
            let leader = self.cluster.leader().await;
            self.note_published();
            if let Ok(Ok(())) = task::timeout(LONG, create(&leader, &format!("{name}-{attempt}"))).await {
                let end = leader.status().end;
                drop(leader);
                self.cluster.all_reach(end).await;
                self.note_published();
                return;
            }
        }
        panic!("the topic could not be created in five attempts");
    }

    /// Starts all voters and checks that their logs become equal. The topics in `committed` must survive, and so must
    /// every topic that a voter has published.
    async fn converge(mut self, committed: &[String]) -> Image {
        for node in ALL {
            if self.cluster.members[&node].running.is_none() {
                self.start(node).await;
            }
        }
        self.create_on_all("together").await;
        let Self { mut cluster, published } = self;
        // Restart each voter, to check that the converged logs survive a restart.
        for node in ALL {
            cluster.kill(node).await;
            cluster.start(node).await;
        }
        let end = cluster.leader().await.status().end;
        cluster.all_reach(end).await;
        let image = cluster.stop_and_compare().await;
        for name in committed.iter().chain(&published) {
            assert!(image.topic(name).is_some(), "topic {name} should have survived");
        }
        image
    }
}

/// Deletes Ottla's own files.
pub(super) fn remove_own_files(dir: &Path) {
    for file in host::fs::list_dir(dir).unwrap().into_iter().filter(|file| file.name.starts_with("raft-")) {
        host::fs::remove_file(&file.path).unwrap();
    }
}

/// Appends records with the given epochs directly to the log, as another program would.
pub(super) fn append_records(dir: &Path, records: &[TopicRecord]) {
    let log = log::MetadataLog::open(dir, &MetadataLogConfig::default(), host::clock::now()).unwrap();
    for (epoch, name) in records {
        let mut id = [0; 16];
        // Derive the topic id from the name, so that it is the same on every node.
        id.iter_mut().zip(name.bytes().chain(std::iter::repeat(b'.'))).for_each(|(to, from)| *to = from);
        let record = metadata::records::TopicRecord {
            name: name.as_str().into(),
            topic_id: Uuid::from_bytes(id),
            ..Default::default()
        };
        let encoded = [metadata::Record::from(record).encode(MetadataVersion::LATEST).unwrap()];
        let epoch = LeaderEpoch(*epoch);
        let built = batches::record_batches(log.end(), epoch, model::Timestamp(7), encoded, (1 << 20, 100)).unwrap();
        built.into_iter().for_each(|batch| log.append(batch).unwrap());
    }
    log.close().unwrap();
}

fn names(records: &[TopicRecord]) -> Vec<String> {
    records.iter().map(|(_, name)| name.clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn the_voter_without_the_committed_records_is_not_elected() {
    for keep_raft_files in [[true; 3], [false; 3], [false, true, false]] {
        let full = written(9, &["a", "bb"]);
        let mut voters = ForeignLogs::new([full.clone(), full.clone(), vec![]], [9; 3], keep_raft_files).await;
        for node in ALL {
            voters.start(node).await;
        }
        let leader = voters.cluster.leader().await;
        assert_ne!(leader.node(), THREE, "a voter that lacks committed records should not be elected");
        assert!(leader.status().epoch > LeaderEpoch(9));
        drop(leader);
        let mut committed = names(&full);
        committed.push("ours".to_owned());
        voters.converge(&committed).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_starts_late_truncates_its_extra_records_of_the_same_epoch() {
    for third_log in [written(9, &["a", "bb"]), written(9, &["a", "bb", "c", "d", "e", "f"])] {
        let mut voters = ForeignLogs::new([written(9, &["a"]), written(9, &["a"]), third_log], [9; 3], [true; 3]).await;
        voters.start(ONE).await;
        voters.start(TWO).await;
        voters.create_on_all("before").await;
        let image = voters.converge(&["ours".to_owned(), "a".to_owned()]).await;
        assert!(image.topic("bb").is_none(), "the uncommitted record should be truncated");
    }
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_starts_late_truncates_uncommitted_records_of_a_newer_epoch() {
    let newer = [written(9, &["a"]), written(12, &["x", "y"])].concat();
    let old = written(9, &["a", "bb"]);
    let mut voters = ForeignLogs::new([old.clone(), old.clone(), newer], [12; 3], [true; 3]).await;
    voters.start(ONE).await;
    voters.start(TWO).await;
    voters.create_on_all("before").await;
    let image = voters.converge(&names(&old)).await;
    assert!(image.topic("x").is_none());
}

#[tokio::test(start_paused = true)]
async fn an_existing_change_history_is_still_updated_after_the_log_is_replaced() {
    let logs = [written(9, &["a"]), written(9, &["a"]), written(9, &["a", "bb"])];
    let mut voters = ForeignLogs::new(logs, [9; 3], [true; 3]).await;
    voters.start(ONE).await;
    voters.start(TWO).await;
    voters.create_on_all("before").await;
    voters.cluster.net.isolate(THREE);
    voters.start(THREE).await;
    let history = voters.cluster.at(THREE).history();
    voters.cluster.net.heal();
    voters.create_on_all("after").await;
    let times = |history: ChangeHistory| history.latest().iter().map(|change| change.time).collect::<Vec<_>>();
    assert_eq!(times(history), times(voters.cluster.at(THREE).history()));
    voters.converge(&["a".to_owned()]).await;
}

#[tokio::test(start_paused = true)]
async fn an_unconfirmed_log_is_neither_published_nor_truncated() {
    let logs = [written(9, &["a"]), written(9, &["a"]), written(9, &["a", "bb"])];
    let mut voters = ForeignLogs::new(logs, [9; 3], [true; 3]).await;
    voters.start(THREE).await;
    let dir = voters.cluster.members[&THREE].dir.path().join(METADATA_DIR);
    task::sleep(Duration::from_secs(10)).await;
    voters.note_published();
    assert!(voters.published.is_empty(), "{:?}", voters.published);
    voters.cluster.kill(THREE).await;
    let before = dump(&dir);
    for node in [ONE, TWO] {
        voters.start(node).await;
    }
    voters.create_on_all("without").await;
    // The third voter is still down, so its log must be unchanged.
    assert_eq!(dump(&dir), before);
    voters.converge(&["a".to_owned()]).await;
}

#[tokio::test(start_paused = true)]
async fn another_program_may_append_to_an_unconfirmed_log() {
    let logs = [written(9, &["a"]), written(9, &["a"]), written(9, &["a", "bb"])];
    let mut voters = ForeignLogs::new(logs, [9; 3], [true; 3]).await;
    voters.start(ONE).await;
    task::sleep(Duration::from_secs(3)).await;
    voters.cluster.kill(ONE).await;
    for node in ALL {
        let dir = voters.cluster.members[&node].dir.path().join(METADATA_DIR);
        let more =
            if node == THREE { written(11, &["more"]) } else { [written(9, &["bb"]), written(11, &["more"])].concat() };
        append_records(&dir, &more);
    }
    voters.converge(&["a".to_owned(), "bb".to_owned(), "more".to_owned()]).await;
}

#[tokio::test(start_paused = true)]
async fn a_voter_whose_snapshot_is_ahead_of_its_log_joins_the_others() {
    let full = written(9, &["a", "bb"]);
    let mut voters = ForeignLogs::new([full.clone(), full.clone(), written(9, &["a"])], [9; 3], [false; 3]).await;
    // Give the third voter a snapshot of the first voter's whole log, as if it had fetched one from a leader.
    let (one, three) = (ONE, THREE);
    let dir = |node: NodeId| voters.cluster.members[&node].dir.path().join(METADATA_DIR);
    let log = log::MetadataLog::open(&dir(one), &MetadataLogConfig::default(), host::clock::now()).unwrap();
    let (end, mut records) = (log.end(), Vec::new());
    log.for_each(Offset(0), |_, _, entry| {
        if let batches::Entry::Record(record) = entry {
            records.push(Bytes::copy_from_slice(record));
        }
        Ok(())
    })
    .unwrap();
    log.close().unwrap();
    let id = SnapshotId { epoch: LeaderEpoch(9), end };
    let times = (model::Timestamp(7), model::Timestamp(7));
    snapshot::write(&dir(three), id, times, &Default::default(), records).unwrap();
    voters.start(THREE).await;
    voters.note_published();
    assert!(voters.published.contains("bb"), "a snapshot should count as committed");
    voters.start(ONE).await;
    voters.create_on_all("two").await;
    voters.converge(&names(&full)).await;
}

/// The state that another program's quorum leaves behind. It is simulated with random elections and writes, all of
/// which obey Raft's rules.
struct ForeignQuorum {
    logs: [Vec<TopicRecord>; 3],
    epochs: [i32; 3],
    committed: Vec<String>,
}

impl ForeignQuorum {
    fn simulate(dice: &mut Dice) -> Self {
        let mut state = Self { logs: Default::default(), epochs: [5; 3], committed: Vec::new() };
        let mut count = 0;
        for _ in 0..1 + dice.below(4) {
            let (leader, voter) = (dice.below(3) as usize, dice.below(3) as usize);
            let rank = |at: usize| (state.logs[at].last().map(|last| last.0), state.logs[at].len());
            if voter == leader || rank(voter) > rank(leader) {
                continue;
            }
            let epoch = state.epochs[leader].max(state.epochs[voter]) + 1 + dice.below(2) as i32;
            (state.epochs[leader], state.epochs[voter]) = (epoch, epoch);
            for _ in 0..dice.below(4) {
                count += 1;
                state.logs[leader].push((epoch, format!("t{count}-{epoch}")));
            }
            for follower in (0..3).filter(|at| *at != leader) {
                // Pick how much of the leader's log the follower fetches. Some followers fetch nothing.
                let upto = dice.below(state.logs[leader].len() as u64 + 1) as usize;
                let shared = state.logs[leader].iter().zip(&state.logs[follower]).take_while(|(a, b)| a == b).count();
                if dice.below(3) == 0 || upto < shared {
                    continue;
                }
                state.epochs[follower] = epoch;
                let diverges = shared < state.logs[follower].len();
                // A follower truncates diverging records only when it gets new ones in their place.
                if !diverges || upto > shared {
                    state.logs[follower] = state.logs[leader][..upto].to_vec();
                }
                // Once a majority has a record of the leader's epoch, that record and all before it are committed.
                if state.logs[follower].last().is_some_and(|last| last.0 == epoch) {
                    state.committed.extend(names(&state.logs[follower]));
                }
            }
        }
        state
    }
}

/// Starts voters on random foreign logs, injects random faults, and checks that the logs converge.
async fn history(seed: u64) {
    let mut dice = Dice::new(seed);
    let foreign = ForeignQuorum::simulate(&mut dice);
    eprintln!("seed {seed}: {:?}, committed {:?}", foreign.logs, foreign.committed);
    let keep_raft_files = [(); 3].map(|()| dice.below(3) > 0);
    let mut voters = ForeignLogs::new(foreign.logs, foreign.epochs, keep_raft_files).await;
    voters.cluster.net.unreliable(seed + 1, [1, 5, 40][dice.below(3) as usize]);
    for _ in 0..12 {
        let node = ALL[dice.below(3) as usize];
        match dice.below(8) {
            0 | 1 => voters.cluster.kill(node).await,
            2 => voters.cluster.net.isolate(node),
            3 => voters.cluster.net.cut(node, ALL[dice.below(3) as usize]),
            4 => voters.cluster.net.heal(),
            _ => {
                if voters.cluster.members[&node].running.is_none() {
                    voters.start(node).await;
                }
            }
        }
        task::sleep(Duration::from_millis(dice.below(1_200))).await;
        voters.note_published();
    }
    voters.cluster.net.heal();
    voters.converge(&foreign.committed).await;
}

#[tokio::test(start_paused = true)]
async fn random_logs_of_another_quorum_converge() {
    for seed in seed::series(seed::short_or_long(5, 20)) {
        eprintln!("seed {seed}");
        history(seed).await;
    }
}
