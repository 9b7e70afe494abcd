//! Applies random metadata changes to two separate instances of broker 1. One sees every image and the other skips
//! some; both must end up in the same state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use metadata::records::{
    BrokerEndpoint, BrokerRegistrationChangeRecord, ConfigRecord, PartitionChangeRecord, PartitionRecord,
    RegisterBrokerRecord, RemoveTopicRecord, TopicRecord,
};
use metadata::{Image, Record, ResourceType};
use model::{
    BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, PartitionIndex, TopicId, TopicName, TopicPartition, Uuid,
};
use seed::Dice;

use crate::node::Node;
use crate::node_tests::{broker, node, start};

const TOPICS: [&str; 3] = ["one", "two", "__consumer_offsets"];
const ROUNDS: u64 = 150;

/// Returns a random non-empty subset of brokers 1 to 3, in random order.
fn some_replicas(dice: &mut Dice) -> Vec<NodeId> {
    let mut all = vec![NodeId(1), NodeId(2), NodeId(3)];
    (0..=dice.index(3)).map(|_| all.remove(dice.index(all.len()))).collect()
}

fn some_leader(dice: &mut Dice, replicas: &[NodeId]) -> NodeId {
    if dice.index(5) == 0 { NodeId::NONE } else { replicas[dice.index(replicas.len())] }
}

struct History {
    random: Dice,
    image: Image,
    ids: u128,
    /// Partitions that broker 1 has stopped replicating at some time.
    removed: BTreeSet<(TopicId, PartitionIndex)>,
}

impl History {
    fn replay(&mut self, record: impl Into<Record>) {
        self.image.replay(&record.into());
    }

    fn create(&mut self, name: &str) {
        self.ids += 1;
        // Randomize the high bits, so that topic ids do not sort in the order of creation.
        let topic_id = TopicId::from_bytes(((self.random.index(1000) as u128) << 64 | self.ids).to_be_bytes());
        self.replay(TopicRecord { name: TopicName::from(name), topic_id, ..TopicRecord::default() });
        (0..=self.random.index(3)).for_each(|index| self.add_partition(topic_id, index));
    }

    fn add_partition(&mut self, topic_id: TopicId, index: usize) {
        let replicas = some_replicas(&mut self.random);
        let leader = some_leader(&mut self.random, &replicas);
        self.replay(PartitionRecord {
            partition_id: PartitionIndex(index as i32),
            topic_id,
            leader,
            isr: replicas.clone(),
            replicas,
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            ..PartitionRecord::default()
        });
    }

    fn step(&mut self) {
        let name = TOPICS[self.random.index(TOPICS.len())];
        let Some(topic) = self.image.topic(name).cloned() else { return self.create(name) };
        let index = PartitionIndex(self.random.index(topic.partitions.size()) as i32);
        let replicas = topic.partitions[&index].replicas.clone();
        let change = PartitionChangeRecord { partition_id: index, topic_id: topic.id, ..Default::default() };
        match self.random.index(8) {
            0 | 1 => {
                self.replay(RemoveTopicRecord { topic_id: topic.id, ..Default::default() });
                if self.random.index(2) == 0 {
                    self.create(name);
                }
            }
            2 => self.add_partition(topic.id, topic.partitions.size()),
            3 | 4 => {
                let replicas = some_replicas(&mut self.random);
                if !replicas.contains(&NodeId(1)) {
                    self.removed.insert((topic.id, index));
                }
                let (isr, leader) = (Some(replicas.clone()), some_leader(&mut self.random, &replicas));
                self.replay(PartitionChangeRecord { isr, leader, replicas: Some(replicas), ..change });
            }
            5 => {
                let leader = some_leader(&mut self.random, &replicas);
                self.replay(PartitionChangeRecord { leader, ..change });
            }
            6 => {
                let value = (self.random.index(3) > 0).then(|| (1_000 + self.random.index(1000)).to_string());
                let key = ["retention.ms", "max.message.bytes"][self.random.index(2)];
                let (resource_name, name) = (name.to_owned(), key.to_owned());
                let resource_type = ResourceType::TOPIC.0;
                self.replay(ConfigRecord { resource_type, resource_name, name, value, ..Default::default() });
            }
            _ => {
                let fenced = [-1, 1][self.random.index(2)];
                let (broker_id, broker_epoch) = (NodeId(2 + self.random.index(2) as i32), BrokerEpoch(5));
                self.replay(BrokerRegistrationChangeRecord { broker_id, broker_epoch, fenced, ..Default::default() });
            }
        }
    }
}

/// The state of one partition on a broker.
#[derive(Debug, PartialEq, Eq)]
struct ReplicaState {
    topic: TopicId,
    log: Option<TopicId>,
    on_disk: Option<TopicId>,
    is_leader: bool,
    epoch: LeaderEpoch,
    fetched_from: Vec<(NodeId, LeaderEpoch)>,
    settings: (i64, usize),
    is_coordinator: bool,
    is_moving: bool,
}

fn replica_states(
    node: &Node,
    image: &Image,
    removed: &BTreeSet<(TopicId, PartitionIndex)>,
) -> BTreeMap<TopicPartition, ReplicaState> {
    let all = node.replicas.partitions.all();
    let names: BTreeSet<_> = all.iter().map(|partition| partition.id.clone()).collect();
    assert_eq!(
        names,
        node.replicas.logs.all().into_iter().map(|(at, _)| at).collect(),
        "each partition should have a log, and there should be no other logs"
    );
    assert_eq!(names.len(), all.len(), "partition names should be unique");
    let states = all.into_iter().map(|partition| {
        let (log, key) = (partition.log(), (partition.topic_id, partition.id.partition));
        assert_eq!(image.topic(&partition.id.topic).map(|topic| topic.id), Some(key.0), "{}", partition.id);
        let state = ReplicaState {
            topic: key.0,
            log: node.replicas.logs.get(&partition.id).unwrap().topic_id(),
            on_disk: storage::log::read_topic_id(&log.dir()).unwrap(),
            is_leader: partition.is_leader(),
            epoch: partition.leader_epoch(),
            fetched_from: node.replicas.fetchers.followed(key),
            settings: (log.config().retention_ms, partition.rules.load().max_message_bytes),
            is_coordinator: node.groups.serves(&partition),
            // Ignore the move if the replica was removed from this broker at some point. A removal cancels the move to
            // another log directory, but a broker that skips images may never see the removal.
            is_moving: partition.future().is_some() && !removed.contains(&key),
        };
        (partition.id.clone(), state)
    });
    states.collect()
}

/// Starts to move a replica to the other log directory on each node. The moves never complete: they wait for the
/// metadata to assign the replica to the new directory, and this test's metadata never does.
fn begin_move(nodes: [&Arc<Node>; 2], at: &TopicPartition) {
    for node in nodes {
        let Some(here) = node.replicas.logs.dir_of(at) else { return };
        let there =
            node.replicas.logs.dirs().find(|dir| !Arc::ptr_eq(dir, &here)).unwrap().path().display().to_string();
        node.replicas.moves.start(at, &there).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn skipping_images_leads_to_the_same_state_as_applying_all() {
    let dirs: [_; 4] = std::array::from_fn(|_| tempfile::tempdir().unwrap());
    let path = |at: usize| dirs[at].path().display().to_string();
    let lag = ("replica.lag.time.max.ms", "600000");
    let reference = start(1, &dirs[0], &[lag, ("log.dirs", &format!("{},{}", path(0), path(1)))]).await;
    let skipping = start(1, &dirs[2], &[lag, ("log.dirs", &format!("{},{}", path(2), path(3)))]).await;
    let (reference_node, skipping_node) = (node(&reference), node(&skipping));
    let seed = u64::from_be_bytes(host::random::bytes());
    let mut history = History {
        random: Dice::new(seed),
        image: reference_node.published().image.clone(),
        ids: 0,
        removed: BTreeSet::new(),
    };
    for broker_id in [NodeId(2), NodeId(3)] {
        let (name, host) = ("PLAINTEXT".into(), "127.0.0.1".into());
        let end_point = BrokerEndpoint { name, host, port: 1, ..BrokerEndpoint::default() };
        history.replay(RegisterBrokerRecord {
            broker_id,
            incarnation_id: Uuid::from_bytes([broker_id.0 as u8; 16]),
            broker_epoch: BrokerEpoch(5),
            end_points: vec![end_point],
            fenced: false,
            ..RegisterBrokerRecord::default()
        });
    }
    // Each node also receives images from its own controller. Start at a much higher metadata offset than those images
    // have, so that the node ignores them as outdated.
    let mut offset = 1_000_000;
    for round in 0..ROUNDS {
        if round % 4 == 0
            && let Some(partition) = reference_node.replicas.partitions.all().first()
        {
            begin_move([reference_node, skipping_node], &partition.id);
        }
        for _ in 0..=history.random.index(10) {
            history.step();
            offset += 1;
            let (publisher, image) = (broker(&reference).publisher.clone(), Arc::new(history.image.clone()));
            host::task::blocking(move || publisher.apply_metadata(image, offset)).await.unwrap();
        }
        let (publisher, image) = (broker(&skipping).publisher.clone(), Arc::new(history.image.clone()));
        host::task::blocking(move || publisher.apply_metadata(image, offset)).await.unwrap();
        let (image, removed) = (&history.image, &history.removed);
        assert_eq!(
            replica_states(skipping_node, image, removed),
            replica_states(reference_node, image, removed),
            "seed {seed:#x}, round {round}"
        );
        let hosted = image.topics().flat_map(|topic| topic.partitions.values());
        let hosted = hosted.filter(|partition| partition.replicas.contains(&NodeId(1))).count();
        assert_eq!(skipping_node.replicas.partitions.all().len(), hosted, "seed {seed:#x}, round {round}");
    }
    for running in [reference, skipping] {
        running.stop().await.unwrap();
    }
}
