//! Broker 1 of three as a replica manager alone, with metadata and a controller that the test provides.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arc_swap::ArcSwap;
use config::NodeConfig;
use host::task::BoxFuture;
use kafka_protocol::messages::{
    AlterPartitionRequest, AlterPartitionResponse, AssignReplicasToDirsRequest, AssignReplicasToDirsResponse,
};
use metadata::records::{PartitionRecord, RegisterBrokerRecord, TopicRecord};
use metadata::{Delta, Image, Record};
use model::{BrokerEpoch, ClusterId, LeaderEpoch, NodeId, PartitionEpoch, PartitionIndex};
use storage::manager::start::{Plan, Survey};
use storage::manager::{LogManager, LogManagerConfig};
use storage::meta_properties::MetaProperties;
use tokio::sync::{Mutex, mpsc, oneshot};

use crate::{ControllerLink, MetadataCache, Partition, Published, ReplicaManager};

/// The leader epoch of new partitions.
pub const LEADER_EPOCH: i32 = 3;

type IsrChange = (AlterPartitionRequest, oneshot::Sender<io::Result<AlterPartitionResponse>>);

pub struct TestBroker {
    pub replicas: Arc<ReplicaManager>,
    pub controller: Arc<TestController>,
    _dir: tempfile::TempDir,
}

pub struct TestController {
    isr_changes: (mpsc::UnboundedSender<IsrChange>, Mutex<mpsc::UnboundedReceiver<IsrChange>>),
    pub assignments: host::sync::Mutex<Vec<AssignReplicasToDirsRequest>>,
    pub pauses: AtomicUsize,
}

impl TestBroker {
    /// Broker `n` has the epoch `10 + n`.
    pub fn new() -> Self {
        let (dir, now) = (tempfile::tempdir().unwrap(), host::clock::now());
        let directory_id = Some(host::random::uuid());
        MetaProperties { cluster_id: ClusterId("c".into()), node_id: NodeId(1), directory_id }
            .write(dir.path(), now)
            .unwrap();
        let dirs = LogManagerConfig::new(NodeId(1), vec![dir.path().to_owned()]);
        let survey = Survey::read(&dirs, |_, _| io::Result::Ok(false)).unwrap();
        let node = NodeConfig::from_settings(config::preset::single_node()).unwrap();
        let Ok(Plan::Open(opening)) = survey.plan(&node, None) else { panic!("the directory is formatted") };
        let logs = LogManager::open(dirs, opening, now).unwrap();
        let mut image = Image::default();
        for id in 1..=3 {
            let (broker_id, broker_epoch) = (NodeId(id), BrokerEpoch(10 + i64::from(id)));
            image.replay(&RegisterBrokerRecord { broker_id, broker_epoch, fenced: false, ..Default::default() }.into());
        }
        let mut settings = config::preset::single_node();
        let (key, value) = config::preset::WITHOUT_SYNCS;
        settings.insert(key.to_owned(), value.to_owned());
        let config = Arc::new(ArcSwap::from_pointee(NodeConfig::from_settings(settings).unwrap()));
        let metadata = Arc::new(MetadataCache::new("c".into(), config, Published { image, offset: 0 }));
        metadata.set_epoch(BrokerEpoch(11));
        let (sender, receiver) = mpsc::unbounded_channel();
        let (assignments, pauses) = Default::default();
        let controller = Arc::new(TestController { isr_changes: (sender, receiver.into()), assignments, pauses });
        let replicas = ReplicaManager::new(metadata, Arc::new(logs), controller.clone(), Default::default());
        replicas.load().unwrap();
        Self { replicas: Arc::new(replicas), controller, _dir: dir }
    }

    pub fn apply(&self, records: impl IntoIterator<Item = Record>) {
        let before = self.replicas.metadata.published();
        let mut image = before.image.clone();
        records.into_iter().for_each(|record| image.replay(&record));
        let delta = Delta::between(&before.image, &image);
        self.replicas.apply_delta(Published { image, offset: before.offset + 1 }, &delta, false, || {});
    }

    /// Creates a topic with one partition, which broker 1 leads.
    pub fn create(&self, name: &str, replicas: &[i32], isr: &[i32]) -> Arc<Partition> {
        let (topic_id, ids) = (host::random::uuid(), |ids: &[i32]| ids.iter().copied().map(NodeId).collect());
        let partition = PartitionRecord {
            topic_id,
            partition_id: PartitionIndex(0),
            leader: NodeId(1),
            replicas: ids(replicas),
            isr: ids(isr),
            leader_epoch: LeaderEpoch(LEADER_EPOCH),
            partition_epoch: PartitionEpoch(0),
            ..Default::default()
        };
        self.apply([TopicRecord { name: name.into(), topic_id, ..Default::default() }.into(), partition.into()]);
        self.replicas.partitions.led(topic_id, PartitionIndex(0)).unwrap()
    }
}

impl TestController {
    /// Waits for an AlterPartition request, and returns it with the way to respond.
    pub async fn next_isr_change(&self) -> IsrChange {
        self.isr_changes.1.lock().await.recv().await.unwrap()
    }
}

impl ControllerLink for TestController {
    fn alter_partition(&self, request: AlterPartitionRequest) -> BoxFuture<'_, io::Result<AlterPartitionResponse>> {
        let (respond, response) = oneshot::channel();
        self.isr_changes.0.send((request, respond)).unwrap();
        Box::pin(async { response.await.unwrap() })
    }

    fn assign_replicas_to_dirs(
        &self,
        request: AssignReplicasToDirsRequest,
    ) -> BoxFuture<'_, io::Result<AssignReplicasToDirsResponse>> {
        self.assignments.lock().push(request);
        Box::pin(async { Ok(AssignReplicasToDirsResponse::default()) })
    }

    fn pause(&self) -> BoxFuture<'_, ()> {
        self.pauses.fetch_add(1, Ordering::Relaxed);
        Box::pin(async {})
    }

    fn send_heartbeat(&self) {}
}
