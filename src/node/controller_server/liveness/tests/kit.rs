//! Test setup: real controllers, and brokers that are only sockets.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use config::NodeConfig;
use controller::{BrokerHeartbeat, Controller, ControllerConfig, Event, RegisterBroker, Reply};
use host::net::{Listener, SocketOptions};
use host::task::{Essential, JoinHandle, JoinSet, timeout};
use metadata::records::{BrokerEndpoint, BrokerFeature};
use model::{BrokerEpoch, ClusterId, NodeId, Uuid};
use parking_lot::Mutex;
use quorum::{
    Channel, ElectionConfig, Endpoint, Format, MetadataLogConfig, Quorum, QuorumConfig, ResponseFuture,
    StandaloneTransport, Transport,
};
use tokio::sync::watch;

use super::super::BrokerLivenessMonitor;
use super::super::ping_log::PingLog;

pub const CONTROLLER: NodeId = NodeId(1);
pub const BROKER: NodeId = NodeId(2);
pub const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qg";
pub const TEST_TIMEOUT: Duration = Duration::from_secs(30);
/// A session timeout longer than any test, so that no session times out.
pub const LONG_SESSION_MS: u64 = 60_000;

/// A controller with a liveness monitor.
pub struct TestController {
    pub quorum: Arc<Quorum>,
    pub monitor: Option<BrokerLivenessMonitor>,
    pub(super) ping_log: Arc<PingLog>,
    _dir: tempfile::TempDir,
}

impl TestController {
    pub async fn start(session_ms: u64) -> Self {
        Self::start_as(CONTROLLER, &[CONTROLLER], session_ms, Arc::new(StandaloneTransport)).await
    }

    async fn start_as(id: NodeId, voters: &[NodeId], session_ms: u64, transport: Arc<dyn Transport>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let format = Format {
            cluster_id: ClusterId(CLUSTER.into()),
            node_id: id,
            log_dirs: vec![dir.path().to_owned()],
            metadata_log_dir: None,
            voters: quorum::InitialVoters::Static,
            ignore_formatted: false,
            features: Vec::new(),
            credentials: Vec::new(),
        };
        quorum::format(&format, host::clock::now()).unwrap();
        let config = QuorumConfig {
            node_id: id,
            dir: dir.path().to_owned(),
            endpoints: vec![Endpoint { listener: "CONTROLLER".into(), host: "127.0.0.1".into(), port: 29093 }],
            static_voters: voters.to_vec(),
            bootstrap_servers: Vec::new(),
            has_company: false,
            auto_join: false,
            min_insync_replicas: Some(1),
            has_default_replication_factor: true,
            log: MetadataLogConfig::default(),
            election: ElectionConfig::default(),
        };
        let voter_addresses: Vec<String> = voters.iter().map(|voter| format!("{voter}@127.0.0.1:29093")).collect();
        let text = format!(
            "process.roles=broker,controller\nnode.id={id}\ncontroller.quorum.voters={}\n\
             listeners=PLAINTEXT://127.0.0.1:29092,CONTROLLER://127.0.0.1:29093\n\
             controller.listener.names=CONTROLLER\nlog.dirs=/x\nbroker.session.timeout.ms={session_ms}\n",
            voter_addresses.join(",")
        );
        let node = Arc::new(NodeConfig::from_text(&text, &[]).unwrap());
        let settings = ControllerConfig { cluster_id: ClusterId(CLUSTER.into()), node, node_id: id };
        let controller = move || Controller::new(settings.clone());
        let (quorum, _) = Quorum::start(config, None, controller, transport, |_| {}).await.unwrap();
        let quorum = Arc::new(quorum);
        let ping_log = Arc::new(PingLog::default());
        let cluster = ClusterId(CLUSTER.into());
        let monitor =
            BrokerLivenessMonitor::with_ping_log(quorum.clone(), cluster, id, ping_log.clone(), &Essential::default());
        Self { quorum, monitor: Some(monitor), ping_log, _dir: dir }
    }

    /// Registers a broker with these endpoints, and unfences it.
    pub async fn join(&self, broker: NodeId, end_points: Vec<BrokerEndpoint>) -> BrokerEpoch {
        let features = quorum::SUPPORTED.iter().map(|feature| BrokerFeature {
            name: feature.name.into(),
            min_supported_version: feature.min,
            max_supported_version: feature.max,
            ..BrokerFeature::default()
        });
        let request = RegisterBroker {
            broker,
            cluster_id: ClusterId(CLUSTER.into()),
            incarnation: host::random::uuid(),
            endpoints: end_points,
            features: features.collect(),
            rack: None,
            // Use the same directory id in each incarnation, so that a restarted broker can register before its old
            // session has timed out.
            log_dirs: vec![Uuid(uuid::Uuid::from_u128(1_000 + broker.0.unsigned_abs() as u128))],
            previous_epoch: BrokerEpoch(-1),
        };
        let epoch = match self.quorum.submit(Event::RegisterBroker(request)).await.unwrap() {
            Reply::RegisterBroker(epoch) => epoch.unwrap(),
            other => panic!("unexpected reply: {other:?}"),
        };
        let heartbeat = BrokerHeartbeat {
            broker,
            epoch,
            metadata_offset: self.quorum.status().end,
            want_fence: false,
            want_shut_down: false,
            offline_log_dirs: vec![],
            cordoned_log_dirs: None,
            unreached: None,
            lacks_oauth_keys: false,
        };
        match self.quorum.submit(Event::BrokerHeartbeat(heartbeat)).await.unwrap() {
            Reply::BrokerHeartbeat(status) => assert!(!status.unwrap().fenced),
            other => panic!("unexpected reply: {other:?}"),
        }
        epoch
    }

    pub fn is_fenced(&self, broker: NodeId) -> bool {
        self.quorum.watch().borrow().image.brokers.get(&broker).unwrap().fenced
    }

    pub async fn is_fenced_within(&self, limit: Duration, broker: NodeId) -> bool {
        let mut images = self.quorum.watch();
        let fenced = images.wait_for(|applied| applied.image.brokers.get(&broker).unwrap().fenced);
        timeout(limit, fenced).await.is_ok()
    }

    pub async fn stop(self) {
        if let Some(monitor) = self.monitor {
            monitor.stop().await;
        }
        self.quorum.shutdown().await;
    }
}

/// How a fake broker treats incoming connections.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Behavior {
    /// Accepts them and sends nothing, like a paused process.
    Silent,
    /// Closes them at once.
    ClosesConnections,
    /// Sends an endless stream of meaningless bytes.
    SendsGarbage,
}

/// Counters of a fake broker.
#[derive(Clone, Copy, Debug, Default)]
pub struct Observed {
    pub connections: usize,
    pub bytes: usize,
    /// Connections that the controllers have closed.
    pub ended: usize,
}

/// A broker that is only a listener and its connections.
pub struct FakeBroker {
    address: SocketAddr,
    pub observed: watch::Receiver<Observed>,
    task: JoinHandle<()>,
}

impl FakeBroker {
    pub fn start(behavior: Behavior) -> Self {
        Self::start_at(behavior, 0)
    }

    pub fn start_at(behavior: Behavior, port: u16) -> Self {
        let listener = Listener::bind((Ipv4Addr::LOCALHOST, port).into(), SocketOptions::default()).unwrap();
        let address = listener.local_addr().unwrap();
        let (observed, receiver) = watch::channel(Observed::default());
        let observed = Arc::new(observed);
        let task = host::task::spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let stream = listener.accept().await.unwrap();
                observed.send_modify(|observed| observed.connections += 1);
                let observed = observed.clone();
                if behavior == Behavior::ClosesConnections {
                    continue;
                }
                connections.spawn(async move {
                    let (mut read, write) = stream.split();
                    if behavior == Behavior::SendsGarbage {
                        let nonsense = [std::io::IoSlice::new(&[7; 4096])];
                        while write.write_vectored(&nonsense, false).await.is_ok() {}
                    }
                    let mut buffer = Vec::new();
                    while let Ok(bytes @ 1..) = read.read(&mut buffer).await {
                        observed.send_modify(|observed| observed.bytes += bytes);
                    }
                    observed.send_modify(|observed| observed.ended += 1);
                });
            }
        });
        Self { address, observed: receiver, task }
    }

    pub fn end_point(&self) -> BrokerEndpoint {
        end_point("127.0.0.1", self.address.port())
    }

    pub async fn until_seen(&mut self, condition: impl FnMut(&Observed) -> bool) -> Observed {
        *timeout(TEST_TIMEOUT, self.observed.wait_for(condition)).await.expect("the condition should hold").unwrap()
    }

    /// Closes the listener and all connections, as SIGKILL does.
    pub async fn kill(self) {
        self.task.abort();
        let _ = self.task.await;
    }
}

pub fn end_point(host: &str, port: u16) -> BrokerEndpoint {
    BrokerEndpoint { name: "PLAINTEXT".into(), host: host.into(), port, ..BrokerEndpoint::default() }
}

/// Carries messages between the voters of this process.
#[derive(Clone, Default)]
struct InProcessTransport(Arc<Mutex<BTreeMap<NodeId, Weak<Quorum>>>>);

impl Transport for InProcessTransport {
    fn call(&self, target: NodeId, _: Channel, message: Bytes) -> ResponseFuture {
        let target = self.0.lock().get(&target).and_then(Weak::upgrade);
        Box::pin(async move {
            let target = target.ok_or(std::io::ErrorKind::ConnectionRefused)?;
            target.serve(&message).await.map_err(std::io::Error::other)
        })
    }
}

/// Starts three voters, each with a liveness monitor.
pub async fn start_three(session_ms: u64) -> Vec<TestController> {
    let (transport, voters) = (InProcessTransport::default(), [NodeId(11), NodeId(12), NodeId(13)]);
    let mut controllers = Vec::new();
    for voter in voters {
        let controller = TestController::start_as(voter, &voters, session_ms, Arc::new(transport.clone())).await;
        transport.0.lock().insert(voter, Arc::downgrade(&controller.quorum));
        controllers.push(controller);
    }
    controllers
}

/// Returns the index of the active controller, once there is one.
pub async fn active_index(controllers: &[TestController]) -> usize {
    let mut waits = JoinSet::new();
    for (n, controller) in controllers.iter().enumerate() {
        let mut status = controller.quorum.watch_status();
        waits.spawn(async move {
            if status.wait_for(|status| status.active).await.is_err() {
                std::future::pending::<()>().await;
            }
            n
        });
    }
    timeout(TEST_TIMEOUT, waits.join_next()).await.expect("a controller should become active").unwrap().unwrap()
}
