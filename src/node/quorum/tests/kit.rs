//! Test helpers: three voters in one process, on a network that can lose, delay and repeat messages. Each voter has its
//! own directory and clock. The clocks are a week apart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use config::NodeConfig;
use host::sync::Mutex;
use host::task::{self, JoinSet};
use openraft::async_runtime::WatchReceiver as _;
use seed::Dice;

use super::*;
use crate::voter::transport::{Address, Channel, ResponseFuture, Transport};

pub(super) const ONE: NodeId = NodeId(1);
pub(super) const TWO: NodeId = NodeId(2);
pub(super) const THREE: NodeId = NodeId(3);
pub(super) const ALL: [NodeId; 3] = [ONE, TWO, THREE];
/// The controllers of a cluster whose voters change.
pub(super) const FIVE: [NodeId; 5] = [ONE, TWO, THREE, NodeId(4), NodeId(5)];

/// Returns a controller's first endpoint. Its port is the node id.
pub(super) fn endpoint(node: NodeId) -> Endpoint {
    Endpoint { listener: "CONTROLLER".into(), host: "first".into(), port: node.0 as u16 }
}

/// A timeout that no operation should reach. The tests pause the clock, so waiting for it takes no real time.
pub(super) const LONG: Duration = Duration::from_secs(60);

/// Returns the initial wall-clock time of a voter.
pub(super) fn start_time(node: NodeId) -> Timestamp {
    const WEEK_MS: i64 = 7 * 86_400_000;
    Timestamp(1_900_000_000_000 + i64::from(node.0) * WEEK_MS)
}

/// Parses hexadecimal digits, which spaces may group.
pub(crate) fn hex(text: &str) -> Vec<u8> {
    let digits = text.replace(' ', "");
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()).collect()
}

/// The network between the voters.
pub(super) struct Network {
    online: Mutex<BTreeMap<NodeId, Weak<Quorum>>>,
    /// The clocks and random numbers of each voter.
    systems: BTreeMap<NodeId, System>,
    /// Pairs of sender and receiver between which all messages are lost.
    cut: Mutex<BTreeSet<(NodeId, NodeId)>>,
    /// Pairs of nodes of which the first cannot connect to the second. It still responds to the second's requests.
    blocked: Mutex<BTreeSet<(NodeId, NodeId)>>,
    /// The receiver whose entries and snapshots are lost, as on a link that drops large packets.
    pub(super) starved: Mutex<Option<NodeId>>,
    /// The receiver whose entries and snapshots arrive at only 500 bytes per millisecond.
    pub(super) throttled: Mutex<Option<NodeId>>,
    /// If set, latency and limited bandwidth are simulated, separately for each sender and receiver.
    links: Mutex<Option<Links>>,
    /// If set, each message gets a random delay of up to this many milliseconds, which reorders messages. Some messages
    /// also arrive twice.
    unreliable: Mutex<Option<(Dice, u64)>>,
}

/// A direction of a connection: sender, receiver and channel.
type Direction = (NodeId, NodeId, Channel);
/// Locked while a message is being sent, so that a connection sends one message at a time.
type SendLock = Arc<tokio::sync::Mutex<()>>;

/// Network links with limited bandwidth. A link is the path from one voter to another. All connections on a link share
/// its bandwidth, so messages may queue.
#[derive(Clone)]
struct Links {
    delay: Duration,
    bytes_per_ms: u64,
    /// The time at which each link will have sent all its queued bytes.
    busy: Arc<Mutex<BTreeMap<(NodeId, NodeId), host::clock::Instant>>>,
    /// The lock of each connection.
    send_locks: Arc<Mutex<BTreeMap<Direction, SendLock>>>,
}

impl Links {
    /// Carries a message to the other end of a connection.
    async fn carry(&self, (from, to): (NodeId, NodeId), channel: Channel, bytes: usize) {
        const CHUNK: u64 = 2_000;
        let send_lock = self.send_locks.lock().entry((from, to, channel)).or_default().clone();
        let send_guard = send_lock.lock().await;
        let mut left = bytes as u64 + 60;
        while left > 0 {
            let chunk = left.min(CHUNK);
            let sent_at = {
                let now = host::clock::monotonic();
                let mut busy = self.busy.lock();
                let until = busy.entry((from, to)).or_insert(now);
                *until = (*until).max(now).plus(Duration::from_micros(chunk * 1_000 / self.bytes_per_ms));
                *until
            };
            task::sleep_until(sent_at).await;
            left -= chunk;
        }
        drop(send_guard);
        task::sleep(self.delay).await;
    }
}

struct TestTransport {
    net: Arc<Network>,
    me: NodeId,
    /// The nodes that are reached by their ids.
    configured: Vec<NodeId>,
    /// The address to which all messages go instead.
    address: Option<Address>,
}

impl Network {
    fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut.lock().contains(&(from, to))
    }

    /// Returns the delay of a message, and whether it arrives twice.
    fn delay(&self) -> (Duration, bool) {
        match &mut *self.unreliable.lock() {
            None => (Duration::from_micros(200), false),
            Some((dice, max_delay_ms)) => (Duration::from_millis(dice.below(*max_delay_ms)), dice.below(10) == 0),
        }
    }

    /// Gives all links this round trip time and bandwidth.
    pub(super) fn far_apart(&self, round_trip_ms: u64, bytes_per_ms: u64) {
        let delay = Duration::from_millis(round_trip_ms / 2);
        *self.links.lock() = Some(Links { delay, bytes_per_ms, busy: Arc::default(), send_locks: Arc::default() });
    }

    async fn carry(&self, way: (NodeId, NodeId), channel: Channel, bytes: usize) {
        if channel == Channel::Replication && *self.throttled.lock() == Some(way.1) {
            task::sleep(Duration::from_millis(bytes as u64 / 500)).await;
        }
        let links = self.links.lock().clone();
        match links {
            Some(links) => links.carry(way, channel, bytes).await,
            None => task::sleep(self.delay().0).await,
        }
    }

    pub(super) fn unreliable(&self, seed: u64, most_ms: u64) {
        *self.unreliable.lock() = Some((Dice::new(seed), most_ms));
    }

    /// Isolates a node from all others, in both directions.
    pub(super) fn isolate(&self, node: NodeId) {
        let others = FIVE.into_iter().filter(|other| *other != node);
        self.cut.lock().extend(others.flat_map(|other| [(node, other), (other, node)]));
    }

    pub(super) fn cut(&self, from: NodeId, to: NodeId) {
        self.cut.lock().insert((from, to));
    }

    /// Drops the connections that `from` makes to `to`, as a firewall rule does.
    pub(super) fn block(&self, from: NodeId, to: NodeId) {
        self.blocked.lock().insert((from, to));
    }

    /// Returns true if each of the two nodes gets responses from the other.
    pub(super) fn connects(&self, one: NodeId, other: NodeId) -> bool {
        let is_open = |way: &(NodeId, NodeId)| !self.cut.lock().contains(way) && !self.blocked.lock().contains(way);
        [(one, other), (other, one)].iter().all(is_open)
    }

    pub(super) fn heal(&self) {
        self.cut.lock().clear();
        self.blocked.lock().clear();
    }

    /// Returns the active controller, if there is one.
    pub(super) fn active(&self) -> Option<Arc<Quorum>> {
        let online: Vec<Arc<Quorum>> = self.online.lock().values().filter_map(Weak::upgrade).collect();
        online.into_iter().filter(|quorum| quorum.status().active).max_by_key(|quorum| quorum.status().epoch)
    }

    fn at(&self, node: NodeId) -> Option<Arc<Quorum>> {
        self.online.lock().get(&node).and_then(Weak::upgrade)
    }
}

impl Transport for TestTransport {
    fn address(&self, target: NodeId) -> Option<Address> {
        self.configured.contains(&target).then(|| ("configured".to_owned(), target.0 as u16))
    }

    fn to(&self, address: &Address) -> Arc<dyn Transport> {
        Arc::new(Self { net: self.net.clone(), me: self.me, configured: Vec::new(), address: Some(address.clone()) })
    }

    fn call(&self, target: NodeId, channel: Channel, message: Bytes) -> ResponseFuture {
        let (net, me) = (self.net.clone(), self.me);
        let Some((host, port)) = self.address.clone().or_else(|| self.address(target)) else {
            return StandaloneTransport.call(target, channel, message);
        };
        let target = NodeId(port.into());
        // Deliver the message in a separate task, so that it arrives even if the caller stops waiting.
        let response = task::spawn(async move {
            let twice = net.delay().1;
            net.carry((me, target), channel, message.len()).await;
            let is_starved = channel == Channel::Replication && *net.starved.lock() == Some(target);
            if is_starved || net.is_cut(me, target) || net.blocked.lock().contains(&(me, target)) {
                return std::future::pending().await;
            }
            let refused = || std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
            let listens = |quorum: &Arc<Quorum>| host == "configured" || quorum.parts.config.endpoints[0].host == host;
            let quorum = net.at(target).filter(listens).ok_or_else(refused)?;
            let serve = || net.systems[&target].run(quorum.serve(&message));
            if twice {
                let _ = serve().await;
            }
            let response = serve().await.map_err(std::io::Error::other)?;
            drop(quorum);
            net.carry((target, me), channel, response.len()).await;
            if net.is_cut(target, me) {
                return std::future::pending().await;
            }
            Ok(response)
        });
        Box::pin(async move { response.await.map_err(std::io::Error::other)? })
    }
}

/// One voter.
pub(super) struct Member {
    pub(super) dir: tempfile::TempDir,
    pub(super) config: QuorumConfig,
    pub(super) running: Option<Arc<Quorum>>,
    /// The end offsets of all metadata images that this voter has published since it last started.
    pub(super) ends: Arc<Mutex<Vec<i64>>>,
}

/// The files of a voter's metadata log, with their contents.
pub(super) struct Backup(Vec<(PathBuf, Vec<u8>)>);

/// Empties a directory and formats it for a static voter.
pub(super) fn format_voter(dir: &Path, node: NodeId, cluster: &str) {
    format_with(dir, node, cluster, InitialVoters::Static);
}

/// Empties a directory and formats it with these voters.
pub(super) fn format_with(dir: &Path, node: NodeId, cluster: &str, voters: InitialVoters) {
    host::fs::remove_dir_all(dir).unwrap();
    let what = Format {
        cluster_id: ClusterId(cluster.into()),
        node_id: node,
        log_dirs: vec![dir.to_owned()],
        metadata_log_dir: None,
        voters,
        ignore_formatted: false,
        features: Vec::new(),
        credentials: Vec::new(),
    };
    format(&what, host::clock::now()).unwrap();
}

pub(super) fn other_than(node: NodeId) -> Vec<NodeId> {
    ALL.into_iter().filter(|other| *other != node).collect()
}

/// Three voters.
pub(super) struct Cluster {
    pub(super) net: Arc<Network>,
    pub(super) members: BTreeMap<NodeId, Member>,
}

impl Cluster {
    /// Creates a cluster of three static voters, and formats a directory for each.
    pub(super) fn formatted(change: impl Fn(&mut QuorumConfig)) -> Self {
        Self::of(&ALL, change)
    }

    /// Creates five controllers that know each other only as bootstrap servers. The first `count` are the voters.
    pub(super) fn dynamic(count: usize, change: impl Fn(&mut QuorumConfig)) -> Self {
        let cluster = Self::of(&FIVE, |config| {
            config.static_voters.clear();
            config.bootstrap_servers = FIVE.map(endpoint).map(|it| (it.host, it.port)).to_vec();
            change(config);
        });
        let list: Vec<String> = FIVE[..count]
            .iter()
            .map(|node| format!("{node}@first:{node}:{}", Uuid::from_bytes([node.0 as u8; 16])))
            .collect();
        let listed = InitialVoters::parse(&list.join(","), "CONTROLLER").unwrap();
        for (at, (node, member)) in cluster.members.iter().enumerate() {
            let voters = if at < count { listed.clone() } else { InitialVoters::Unknown };
            format_with(member.dir.path(), *node, CLUSTER, voters);
        }
        cluster
    }

    pub(super) fn of(nodes: &[NodeId], change: impl Fn(&mut QuorumConfig)) -> Self {
        let net = Network {
            online: Mutex::default(),
            systems: FIVE.map(|node| (node, System::simulated(node.0 as u64, start_time(node)))).into(),
            cut: Mutex::default(),
            blocked: Mutex::default(),
            starved: Mutex::default(),
            throttled: Mutex::default(),
            links: Mutex::default(),
            unreliable: Mutex::default(),
        };
        let member = |node: NodeId| {
            let dir = tempfile::tempdir().unwrap();
            format_voter(dir.path(), node, CLUSTER);
            let mut config = QuorumConfig {
                node_id: node,
                dir: dir.path().to_owned(),
                endpoints: vec![endpoint(node)],
                static_voters: ALL.to_vec(),
                bootstrap_servers: Vec::new(),
                has_company: true,
                auto_join: false,
                min_insync_replicas: Some(1),
                has_default_replication_factor: true,
                log: MetadataLogConfig::default(),
                election: ElectionConfig::default(),
            };
            change(&mut config);
            (node, Member { dir, config, running: None, ends: Arc::default() })
        };
        Self { net: Arc::new(net), members: nodes.iter().copied().map(member).collect() }
    }

    pub(super) async fn started() -> Self {
        let mut cluster = Self::formatted(|_| {});
        for node in ALL {
            cluster.start(node).await;
        }
        cluster
    }

    pub(super) async fn start(&mut self, node: NodeId) -> Arc<Quorum> {
        self.try_start(node).await.unwrap()
    }

    pub(super) async fn try_start(&mut self, node: NodeId) -> Result<Arc<Quorum>, StartError> {
        let member = self.members.get_mut(&node).unwrap();
        let configured = member.config.static_voters.clone();
        let transport = Arc::new(TestTransport { net: self.net.clone(), me: node, configured, address: None });
        let ends: Arc<Mutex<Vec<i64>>> = Arc::default();
        member.ends = ends.clone();
        let on_applied = move |one: &AppliedImage| ends.lock().push(one.end.0);
        let started = Quorum::start(member.config.clone(), None, move || controller_of(node), transport, on_applied);
        let quorum = Arc::new(self.net.systems[&node].run(started).await?.0);
        self.net.online.lock().insert(node, Arc::downgrade(&quorum));
        member.running = Some(quorum.clone());
        Ok(quorum)
    }

    /// Kills a voter, as SIGKILL does: nothing is closed, and the other voters are not notified.
    pub(super) async fn kill(&mut self, node: NodeId) {
        self.net.online.lock().remove(&node);
        let Some(quorum) = self.members.get_mut(&node).unwrap().running.take() else { return };
        let task = quorum.task.lock().take().unwrap();
        task.abort();
        let _ = task.await;
        let _ = quorum.parts.running().raft.shutdown().await;
        // Wait for the state machine's task to end, so that it cannot write to the directory after a restart. The task
        // cannot be awaited, but it holds a reference to the publisher. So wait until only `quorum` still refers to the
        // publisher.
        while Arc::strong_count(&quorum.parts.publisher) > 1 {
            task::yield_now().await;
        }
        // Wait for its other jobs too, such as the housekeeping: the paused clock stands still while any is running.
        task::sleep(Duration::from_millis(1)).await;
    }

    /// Kills a voter, and returns its directory.
    async fn power_off(&mut self, node: NodeId) -> PathBuf {
        self.kill(node).await;
        self.members[&node].dir.path().to_owned()
    }

    /// Kills a voter and replaces its disk with a newly formatted one.
    pub(super) async fn wipe(&mut self, node: NodeId) {
        format_voter(&self.power_off(node).await, node, CLUSTER);
    }

    /// Returns the node id and the directory id of a controller.
    pub(super) fn key(&self, node: NodeId) -> ReplicaKey {
        let meta = storage::meta_properties::MetaProperties::read(self.members[&node].dir.path()).unwrap().unwrap();
        ReplicaKey { id: node, directory: meta.directory_id.unwrap() }
    }

    /// Kills a voter and copies its files.
    pub(super) async fn back_up(&mut self, node: NodeId) -> Backup {
        let files = host::fs::list_dir(self.power_off(node).await.join(METADATA_DIR)).unwrap_or_default();
        Backup(files.into_iter().map(|file| (file.path.clone(), host::fs::read(&file.path).unwrap())).collect())
    }

    /// Kills a voter and replaces its files with those of a backup.
    pub(super) async fn restore(&mut self, node: NodeId, backup: &Backup) {
        self.wipe(node).await;
        host::fs::create_dir_all(self.members[&node].dir.path().join(METADATA_DIR)).unwrap();
        backup.0.iter().for_each(|(path, bytes)| host::fs::write_atomically(path, bytes).unwrap());
    }

    /// As [`Cluster::restore`], from a snapshot of the whole disk: the directory id stays the same.
    pub(super) async fn restore_keeping_identity(&mut self, node: NodeId, backup: &Backup) {
        let path = self.members[&node].dir.path().join(storage::meta_properties::FILE_NAME);
        let identity = host::fs::read(&path).unwrap();
        self.restore(node, backup).await;
        host::fs::write_atomically(&path, &identity).unwrap();
    }

    /// Stops a voter, as SIGTERM does.
    pub(super) async fn stop(&mut self, node: NodeId) {
        let Some(quorum) = self.members.get_mut(&node).unwrap().running.take() else { return };
        quorum.shutdown().await;
        self.net.online.lock().remove(&node);
    }

    pub(super) fn at(&self, node: NodeId) -> Arc<Quorum> {
        self.members[&node].running.clone().unwrap()
    }

    pub(super) fn running(&self) -> impl Iterator<Item = Arc<Quorum>> {
        self.members.values().filter_map(|member| member.running.clone())
    }

    /// Waits until one of these voters is the active controller.
    pub(super) async fn leader_among(&self, nodes: &[NodeId]) -> Arc<Quorum> {
        let mut waits = JoinSet::new();
        for quorum in self.running().filter(|quorum| nodes.contains(&quorum.node())) {
            waits.spawn(async move {
                let mut status = quorum.watch_status();
                let active = status.wait_for(|status| status.active && status.majority).await.is_ok();
                if !active {
                    std::future::pending::<()>().await;
                }
                quorum
            });
        }
        let elected = task::timeout(LONG, waits.join_next()).await;
        elected.unwrap_or_else(|_| panic!("a leader should be elected:\n{}", self.states())).unwrap().unwrap()
    }

    /// Describes each running voter in one line.
    fn states(&self) -> String {
        let line =
            |it: Arc<Quorum>| format!("{:?} {}", it.status(), *it.parts.running().raft.metrics().borrow_watched());
        self.running().map(line).collect::<Vec<_>>().join("\n")
    }

    pub(super) async fn leader(&self) -> Arc<Quorum> {
        self.leader_among(&FIVE).await
    }

    /// Waits until every running voter has applied everything up to an offset.
    pub(super) async fn all_reach(&self, end: Offset) {
        for quorum in self.running() {
            let mut status = quorum.watch_status();
            let caught_up = status.wait_for(|status| status.end >= end);
            task::timeout(LONG, caught_up)
                .await
                .unwrap_or_else(|_| panic!("{} did not catch up:\n{}", quorum.node(), self.states()))
                .unwrap();
        }
    }

    /// Waits until all voters have caught up, and stops them. Asserts that their images are equal and their logs
    /// byte-for-byte identical. Only the common offset range is compared, because new epochs may start while the voters
    /// stop one by one.
    pub(super) async fn stop_and_compare(mut self) -> Image {
        let end = self.running().map(|quorum| quorum.status().end).max().unwrap();
        self.all_reach(end).await;
        let images: Vec<AppliedImage> = self.running().map(|quorum| quorum.watch().borrow().clone()).collect();
        assert!(images.windows(2).all(|pair| pair[0].end != pair[1].end || pair[0].image == pair[1].image));
        let nodes: Vec<NodeId> = self.members.keys().copied().collect();
        for node in &nodes {
            self.stop(*node).await;
        }
        let logs: Vec<_> = self.members.values().map(|member| dump(&member.dir.path().join(METADATA_DIR))).collect();
        let from = logs.iter().map(|log| log.first().map_or(0, |(base, _)| *base)).max().unwrap();
        let upto = logs.iter().map(|log| log.last().map_or(0, |(base, _)| *base)).min().unwrap();
        let within = |base: i64| (from..=upto).contains(&base);
        let part = |log: &[(i64, Vec<u8>)]| log.iter().filter(|(base, _)| within(*base)).cloned().collect::<Vec<_>>();
        for log in &logs {
            assert!(part(log) == part(&logs[0]), "the logs differ: {:?} and {:?}", heads(log), heads(&logs[0]));
            assert!(log.windows(2).all(|pair| pair[0].0 < pair[1].0), "offsets should increase");
            let next = model::batch::Batch::first(&log.last().unwrap().1).unwrap().next_offset();
            assert!(next >= end, "{:?} lacks records before {end}", heads(log));
        }
        Image::clone(&images[0].image)
    }
}

/// Returns the base offset and leader epoch of each batch.
fn heads(log: &[(i64, Vec<u8>)]) -> Vec<(i64, i32)> {
    let epoch = |bytes: &[u8]| model::batch::Batch::first(bytes).unwrap().leader_epoch().0;
    log.iter().map(|(base, bytes)| (*base, epoch(bytes))).collect()
}

/// Returns the batches of a metadata log, with their offsets.
pub(super) fn dump(dir: &Path) -> Vec<(i64, Vec<u8>)> {
    let log = log::MetadataLog::open(dir, &MetadataLogConfig::default(), host::clock::now()).unwrap();
    let (mut next, mut all) = (log.start(), Vec::new());
    while next < log.end() {
        let bytes = log.reader().read(next, 1 << 20, log.end(), true).unwrap().read_all().unwrap();
        for batch in model::batch::Batches::new(&bytes) {
            let batch = batch.unwrap();
            all.push((batch.base_offset().0, batch.bytes().to_vec()));
            next = batch.next_offset();
        }
    }
    all
}

fn controller_of(node: NodeId) -> Controller {
    static CONFIGS: Mutex<BTreeMap<NodeId, Arc<NodeConfig>>> = Mutex::new(BTreeMap::new());
    let config = CONFIGS.lock().entry(node).or_insert_with(|| config_of(node)).clone();
    Controller::new(ControllerConfig { cluster_id: ClusterId(CLUSTER.into()), node: config, node_id: node })
}

fn config_of(node: NodeId) -> Arc<NodeConfig> {
    let text = format!(
        "process.roles=broker,controller\nnode.id={node}\ncontroller.quorum.bootstrap.servers=a:9093\n\
         listeners=PLAINTEXT://127.0.0.1:29092,CONTROLLER://127.0.0.1:29093\n\
         controller.listener.names=CONTROLLER\nlog.dirs=/x\n"
    );
    Arc::new(NodeConfig::from_text(&text, &[]).unwrap())
}
