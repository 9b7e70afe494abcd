//! An observer's handling of valid and invalid responses from the controllers.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use host::task;
use metadata::records::TopicRecord;
use model::Timestamp;

use super::kit::*;
use super::*;

const OBSERVER: NodeId = NodeId(50);

/// A node without the controller role, with its own directory.
pub(super) struct ObserverNode {
    dir: tempfile::TempDir,
    config: ObserverConfig,
}

impl ObserverNode {
    pub(super) fn formatted(change: impl FnOnce(&mut ObserverConfig)) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let options = Format {
            cluster_id: ClusterId(CLUSTER.into()),
            node_id: OBSERVER,
            log_dirs: vec![dir.path().to_owned()],
            metadata_log_dir: None,
            voters: InitialVoters::Static,
            ignore_formatted: false,
            features: Vec::new(),
            credentials: Vec::new(),
        };
        format(&options, host::clock::now()).unwrap();
        let mut config = ObserverConfig {
            node_id: OBSERVER,
            dir: dir.path().to_owned(),
            static_voters: ALL.to_vec(),
            log: MetadataLogConfig::default(),
            fetch_max_bytes: 1 << 20,
            snapshot_max_bytes: 1 << 20,
        };
        change(&mut config);
        Self { dir, config }
    }

    pub(super) fn metadata_dir(&self) -> PathBuf {
        self.dir.path().join(METADATA_DIR)
    }

    fn files(&self) -> Vec<String> {
        let mut names: Vec<_> =
            host::fs::list_dir(self.metadata_dir()).unwrap().into_iter().map(|file| file.name).collect();
        names.sort();
        names
    }

    pub(super) async fn start(
        &self,
        source: impl MetadataSource,
    ) -> (Observer, Arc<Image>, Arc<Mutex<Vec<AppliedImage>>>) {
        let seen: Arc<Mutex<Vec<AppliedImage>>> = Arc::default();
        let applied = seen.clone();
        let on_applied = move |one: &AppliedImage| seen.lock().push(one.clone());
        let (observer, image) = Observer::start(self.config.clone(), None, Arc::new(source), on_applied).await.unwrap();
        (observer, image, applied)
    }
}

pub(super) async fn reaches(observer: &Observer, end: Offset) {
    let mut status = observer.watch_status();
    let reached = status.wait_for(|status| status.end >= end || status.failure.is_some());
    let status = task::timeout(LONG, reached).await.expect("the observer should reach the offset").unwrap().clone();
    assert_eq!(status.failure, None);
    assert_eq!(observer.watch().borrow().end, status.end);
}

pub(super) async fn reason(observer: &Observer) -> String {
    task::timeout(LONG, observer.failed()).await.expect("the observer should fail").to_string()
}

/// Fetches from the active controller.
struct Controllers<F>(F);

impl<F: Fn() -> Option<Arc<Quorum>> + Send + Sync + 'static> Controllers<F> {
    fn active(&self) -> io::Result<Arc<Quorum>> {
        (self.0)().ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl<F: Fn() -> Option<Arc<Quorum>> + Send + Sync + 'static> MetadataSource for Controllers<F> {
    fn fetch(
        &self,
        from: Offset,
        last_epoch: LeaderEpoch,
        max_bytes: usize,
    ) -> SourceFuture<'_, MetadataFetchResponse> {
        Box::pin(async move {
            let quorum = self.active()?;
            let mut status = quorum.watch_status();
            let more = status.wait_for(|status| status.end > from || !status.active);
            if let Ok(ended) = task::timeout(Duration::from_millis(500), more).await {
                ended.map_err(io::Error::other)?;
            }
            let epoch = quorum.status().epoch;
            let fetch = quorum.fetch(from, last_epoch, max_bytes).map_err(io::Error::other)?;
            Ok(MetadataFetchResponse { leader: Some(quorum.node()), epoch, fetch })
        })
    }

    fn snapshot(&self, id: SnapshotId, position: u64, max_bytes: usize) -> SourceFuture<'_, SnapshotChunk> {
        Box::pin(async move { self.active()?.fetch_snapshot(id, position, max_bytes).map_err(io::Error::other) })
    }
}

pub(super) fn controllers_of(cluster: &Cluster) -> impl MetadataSource + use<> {
    let net = cluster.net.clone();
    Controllers(move || net.active())
}

fn no_controller() -> impl MetadataSource {
    Controllers(|| None)
}

/// Checks that `copy` equals `original` over the offset range that `copy` covers, and that `copy` reaches `end`.
fn assert_copied(copy: &[(i64, Vec<u8>)], original: &[(i64, Vec<u8>)], end: Offset) {
    let (from, upto) = (copy.first().unwrap().0, copy.last().unwrap().0);
    let expected: Vec<_> = original.iter().filter(|(base, _)| (from..=upto).contains(base)).cloned().collect();
    assert!(copy == expected, "the copied log should equal the original");
    assert!(model::batch::Batch::first(&copy.last().unwrap().1).unwrap().next_offset() >= end);
}

#[tokio::test(start_paused = true)]
async fn an_observer_follows_leader_changes_and_copies_the_log() {
    let mut cluster = Cluster::started().await;
    // Keep the responses small, so that a fetch can end before the end of the log.
    let broker = ObserverNode::formatted(|config| config.fetch_max_bytes = 700);
    let (observer, image, applied) = broker.start(controllers_of(&cluster)).await;
    assert_eq!(*image, Image::default());
    for round in 0..4 {
        let leader = cluster.leader().await;
        if round == 0 {
            register(&leader).await;
        }
        for topic in 0..5 {
            create(&leader, &format!("t{round}-{topic}")).await.unwrap();
        }
        reaches(&observer, leader.status().end).await;
        assert_eq!(observer.watch().borrow().image, leader.watch().borrow().image);
        // The observer and the leader should have the same history of metadata changes, even if the leader has
        // restarted and rebuilt its history from disk.
        let history = observer.history().latest();
        assert!(history.len() > round && history == leader.history().latest(), "{history:?}");
        let status = observer.status();
        assert_eq!((status.leader, status.epoch), (Some(leader.node()), leader.status().epoch));
        assert!(!status.active);
        let state = QuorumState::read(&broker.metadata_dir()).unwrap().unwrap();
        assert_eq!((state.leader, state.epoch, state.voted), (leader.node(), leader.status().epoch, NodeId::NONE));
        assert_eq!(state.static_voters, Some(ALL.to_vec()));
        let node = leader.node();
        drop(leader);
        cluster.kill(node).await;
        cluster.leader_among(&ALL.into_iter().filter(|other| *other != node).collect::<Vec<_>>()).await;
        cluster.start(node).await;
    }
    let end = cluster.leader().await.status().end;
    reaches(&observer, end).await;
    observer.shutdown().await;
    let ends: Vec<i64> = applied.lock().iter().map(|one| one.end.0).collect();
    assert!(ends.windows(2).all(|pair| pair[0] < pair[1]), "images should be published once, in order: {ends:?}");
    assert_eq!(applied.lock().last().unwrap().image.topics().count(), 20);
    assert!(
        broker.files().iter().all(|name| !name.starts_with("raft-") || name == "raft-committed"),
        "{:?}",
        broker.files()
    );
    cluster.all_reach(end).await;
    for node in ALL {
        cluster.stop(node).await;
        assert_copied(&dump(&broker.metadata_dir()), &dump(&cluster.members[&node].dir.path().join(METADATA_DIR)), end);
    }
}

#[tokio::test(start_paused = true)]
async fn an_observer_continues_after_a_restart_and_a_torn_log() {
    let cluster = Cluster::started().await;
    let broker = ObserverNode::formatted(|_| {});
    let leader = cluster.leader().await;
    register(&leader).await;
    create(&leader, "one").await.unwrap();
    let (observer, ..) = broker.start(controllers_of(&cluster)).await;
    reaches(&observer, leader.status().end).await;
    let before = observer.watch().borrow().clone();
    observer.shutdown().await;
    assert!(broker.config.dir.join(METADATA_DIR).join("00000000000000000000.log").exists());

    // Restart the observer without a controller. It learns no high watermark, so it should publish nothing.
    let (observer, image, applied) = broker.start(no_controller()).await;
    assert_eq!(*image, Image::default());
    task::sleep(Duration::from_secs(30)).await;
    let status = observer.status();
    assert_eq!((status.leader, status.epoch, status.end, status.failure), (None, before.epoch, Offset(0), None));
    assert!(applied.lock().is_empty());
    observer.shutdown().await;

    let path = broker.metadata_dir().join("00000000000000000000.log");
    let file = host::fs::File::open_append_rw(&path).unwrap();
    file.set_len(file.len().unwrap() - 5).unwrap();
    drop(file);
    let (observer, ..) = broker.start(controllers_of(&cluster)).await;
    reaches(&observer, before.end).await;
    assert_eq!(observer.watch().borrow().image, before.image);
    create(&leader, "two").await.unwrap();
    let end = leader.status().end;
    reaches(&observer, end).await;
    observer.shutdown().await;
    let node = leader.node();
    drop(leader);
    let mut cluster = cluster;
    cluster.stop(node).await;
    assert_copied(&dump(&broker.metadata_dir()), &dump(&cluster.members[&node].dir.path().join(METADATA_DIR)), end);
}

/// Starts a quorum with a single voter whose log starts after a snapshot.
async fn with_snapshot() -> (Node, Arc<Quorum>) {
    let mut node = Node::formatted(true);
    node.config.log.snapshot_bytes = 2_000;
    node.config.log.segment_bytes = 4_096;
    node.config.log.retention_bytes = 0;
    let (quorum, ..) = node.start().await;
    register(&quorum).await;
    for topic in 0..80 {
        create(&quorum, &format!("topic-{topic}")).await.unwrap();
    }
    quorum.shutdown().await;
    let (quorum, ..) = node.start().await;
    create(&quorum, "more").await.unwrap();
    (node, Arc::new(quorum))
}

/// Returns the image in a snapshot.
fn image_in_snapshot(dir: &Path, id: SnapshotId) -> Image {
    crate::state::load::replay_snapshot(dir, Some(id)).unwrap().image
}

#[tokio::test(start_paused = true)]
async fn a_new_observer_starts_with_a_snapshot() {
    let (node, quorum) = with_snapshot().await;
    // Fetch the snapshot in many chunks, and make every third request fail.
    let broker = ObserverNode::formatted(|config| {
        config.snapshot_max_bytes = 1_000;
        config.static_voters = vec![];
    });
    let (calls, served) = (Mutex::new(0), quorum.clone());
    let source = Controllers(move || {
        let mut calls = calls.lock();
        *calls += 1;
        (*calls % 3 != 0).then(|| served.clone())
    });
    let (observer, image, applied) = broker.start(source).await;
    assert_eq!(*image, Image::default());
    reaches(&observer, quorum.status().end).await;
    assert_eq!(observer.watch().borrow().image, quorum.watch().borrow().image);
    create(&quorum, "behind").await.unwrap();
    let end = quorum.status().end;
    reaches(&observer, end).await;
    observer.shutdown().await;
    let id = quorum.latest_snapshot().unwrap();
    assert_eq!(applied.lock()[0].end, id.end, "the snapshot should be published first");
    let name = id.file_name();
    let (ours, theirs) = (broker.metadata_dir().join(&name), node.metadata_dir().join(&name));
    assert_eq!(host::fs::read(ours).unwrap(), host::fs::read(theirs).unwrap());
    assert!(broker.files().iter().all(|name| !name.ends_with(".part")), "{:?}", broker.files());
    let state = QuorumState::read(&broker.metadata_dir()).unwrap().unwrap();
    assert_eq!((state.leader, state.static_voters), (NODE, None), "quorum-state should list no static voters");

    // Restart the observer without a controller: it should publish the snapshot, but not the records after it.
    let (observer, image, _) = broker.start(no_controller()).await;
    assert_eq!((&*image, observer.status().end), (&image_in_snapshot(&node.metadata_dir(), id), id.end));
    observer.shutdown().await;
    quorum.shutdown().await;
    let (log, original) = (dump(&broker.metadata_dir()), dump(&node.metadata_dir()));
    assert_eq!(log[0].0, id.end.0);
    assert_copied(&log, &original, end);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_received_before_a_crash_replaces_the_log() {
    let (node, quorum) = with_snapshot().await;
    let id = quorum.latest_snapshot().unwrap();
    // Try logs that end below or above the snapshot's end offset. Their epoch is the snapshot's or a higher one.
    for (records, epoch) in [(5, 1), (id.end.0 + 9, 1), (id.end.0 + 9, 7), (5, 7)] {
        let broker = ObserverNode::formatted(|_| {});
        host::fs::create_dir_all(broker.metadata_dir()).unwrap();
        let log = log::MetadataLog::open(&broker.metadata_dir(), &broker.config.log, host::clock::now()).unwrap();
        log.append(batch(0, epoch, &vec!["lost"; records as usize])).unwrap();
        log.close().unwrap();
        let bytes = host::fs::read(node.metadata_dir().join(id.file_name())).unwrap();
        host::fs::write_atomically(broker.metadata_dir().join(id.file_name()), &bytes).unwrap();
        let (observer, image, _) = broker.start(no_controller()).await;
        assert_eq!((&*image, observer.status().end), (&image_in_snapshot(&node.metadata_dir(), id), id.end));
        observer.shutdown().await;
        let keeps_log = records > id.end.0 && epoch == id.epoch.0;
        assert_eq!(dump(&broker.metadata_dir()).is_empty(), !keeps_log, "{records} records of epoch {epoch}");
    }
    quorum.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn an_observer_takes_snapshots_and_deletes_old_segments() {
    let (_node, quorum) = with_snapshot().await;
    let broker = ObserverNode::formatted(|config| {
        config.log.snapshot_bytes = 2_000;
        config.log.segment_bytes = 4_096;
        config.log.retention_bytes = 0;
    });
    let served = quorum.clone();
    let (observer, ..) = broker.start(Controllers(move || Some(served.clone()))).await;
    for topic in 0..60 {
        create(&quorum, &format!("later-{topic}")).await.unwrap();
        reaches(&observer, quorum.status().end).await;
    }
    observer.shutdown().await;
    let ids = snapshot::list(&broker.metadata_dir()).unwrap();
    assert!(matches!(ids.as_slice(), [only] if only.end.0 > 200), "one recent snapshot should remain: {ids:?}");
    let (observer, image, _) = broker.start(no_controller()).await;
    assert_eq!(observer.status().end, ids[0].end);
    assert!(image.topics().count() > 100);
    observer.shutdown().await;
    assert!(dump(&broker.metadata_dir())[0].0 > 0);
    quorum.shutdown().await;
}

/// Builds a batch of topic records, as a leader writes it.
pub(super) fn batch(base: i64, epoch: i32, names: &[&str]) -> Bytes {
    let record = |name: &&str| {
        let record = TopicRecord { name: (*name).into(), topic_id: host::random::uuid(), ..Default::default() };
        metadata::Record::from(record).encode(MetadataVersion::LATEST).unwrap()
    };
    let records: Vec<_> = names.iter().map(record).collect();
    let limits = (1 << 20, i32::MAX);
    batches::record_batches(Offset(base), LeaderEpoch(epoch), Timestamp(7), records, limits).unwrap().remove(0)
}

fn response(epoch: i32, high_watermark: i64, fetched: Fetched) -> io::Result<MetadataFetchResponse> {
    let fetch = MetadataFetch { fetched, log_start: Offset(0), high_watermark: Offset(high_watermark) };
    Ok(MetadataFetchResponse { leader: Some(ONE), epoch: LeaderEpoch(epoch), fetch })
}

fn batches(epoch: i32, high_watermark: i64, bytes: &[&Bytes]) -> io::Result<MetadataFetchResponse> {
    let bytes: Vec<u8> = bytes.iter().flat_map(|bytes| bytes.iter().copied()).collect();
    response(epoch, high_watermark, Fetched::Batches(bytes.into()))
}

fn diverging(epoch: i32, diverging_epoch: i32, end: i64) -> io::Result<MetadataFetchResponse> {
    response(epoch, -1, Fetched::Diverging { epoch: LeaderEpoch(diverging_epoch), end: Offset(end) })
}

/// Returns the given responses in order, then never responds again. Records the requests.
#[derive(Default)]
struct ScriptedSource {
    responses: Arc<Mutex<VecDeque<io::Result<MetadataFetchResponse>>>>,
    chunks: Mutex<VecDeque<io::Result<SnapshotChunk>>>,
    /// The fetch offset, last fetched epoch, and time in milliseconds of each request.
    requests: Requests,
    /// If true, no other controller follows the one that responds.
    has_strays: bool,
}

type Requests = Arc<Mutex<Vec<(i64, i32, i64)>>>;

fn positions(requests: &Requests) -> Vec<(i64, i32)> {
    requests.lock().iter().map(|(from, epoch, _)| (*from, *epoch)).collect()
}

impl ScriptedSource {
    fn new(responses: Vec<io::Result<MetadataFetchResponse>>) -> Self {
        Self { responses: Arc::new(Mutex::new(responses.into())), ..Self::default() }
    }
}

impl MetadataSource for ScriptedSource {
    fn confirm_leader(&self) -> SourceFuture<'_, bool> {
        Box::pin(async { Ok(!self.has_strays) })
    }

    fn fetch(&self, from: Offset, last_epoch: LeaderEpoch, _: usize) -> SourceFuture<'_, MetadataFetchResponse> {
        let now = host::clock::uptime().0;
        self.requests.lock().push((from.0, last_epoch.0, now));
        let next_response = self.responses.lock().pop_front();
        Box::pin(async move {
            match next_response {
                Some(next_response) => next_response,
                None => std::future::pending().await,
            }
        })
    }

    fn snapshot(&self, _: SnapshotId, _: u64, _: usize) -> SourceFuture<'_, SnapshotChunk> {
        let next_response = self.chunks.lock().pop_front();
        Box::pin(async move { next_response.unwrap_or_else(|| Err(io::ErrorKind::NotFound.into())) })
    }
}

#[tokio::test(start_paused = true)]
async fn uncommitted_records_are_truncated() {
    let (first, lost, also_lost) =
        (batch(0, 1, &["a", "b"]), batch(2, 1, &["lost", "lost too"]), batch(4, 2, &["all lost"]));
    let (instead, last) = (batch(2, 3, &["instead"]), batch(3, 4, &["last"]));
    let script = ScriptedSource::new(vec![
        // Cut the second batch short, so that the observer has to fetch it again.
        batches(1, -1, &[&first, &lost.slice(..lost.len() - 1)]),
        // Report high watermarks that fall inside a batch. Such a batch should not count as committed.
        batches(1, 1, &[&lost]),
        batches(1, 3, &[]),
        batches(2, -1, &[&also_lost]),
        // Force a truncation: the leader of epoch 3 does not know epoch 2, and has fewer records of epoch 1.
        diverging(3, 1, 2),
        batches(3, 2, &[&instead]),
        batches(4, 4, &[&last]),
    ]);
    let requests = script.requests.clone();
    let broker = ObserverNode::formatted(|_| {});
    let (observer, _, applied) = broker.start(script).await;
    reaches(&observer, Offset(4)).await;
    assert_eq!(observer.status().epoch, LeaderEpoch(4));
    observer.shutdown().await;
    let seen: Vec<(i64, i32, usize)> =
        applied.lock().iter().map(|one| (one.end.0, one.epoch.0, one.image.topics().count())).collect();
    assert_eq!(seen, [(2, 1, 2), (4, 4, 4)]);
    let image = applied.lock().last().unwrap().image.clone();
    assert!(image.topic("instead").is_some() && image.topic("lost").is_none());
    assert_eq!(positions(&requests)[..7], [(0, 0), (2, 1), (4, 1), (4, 1), (5, 2), (2, 1), (3, 3)]);
    let expected = [(0, first.to_vec()), (2, instead.to_vec()), (3, last.to_vec())];
    assert_eq!(dump(&broker.metadata_dir()), expected);
}

#[tokio::test(start_paused = true)]
async fn truncation_ends_at_a_batch_boundary() {
    let (first, lost, also_lost) = (batch(0, 1, &["a", "b"]), batch(2, 3, &["c", "d"]), batch(4, 3, &["e"]));
    let written = batches(3, 2, &[&first, &lost, &also_lost]);
    let instead = batch(2, 5, &["instead"]);
    // Try three responses with a diverging epoch. In the first, the epoch is not in the observer's log. In the second,
    // its end offset falls inside a batch. In the third, its end offset is a batch boundary.
    for (diverging_response, position) in
        [(diverging(5, 2, 6), (2, 1)), (diverging(5, 3, 3), (2, 1)), (diverging(5, 3, 4), (4, 3))]
    {
        let resumed = if position.0 == 2 { batches(5, 3, &[&instead]) } else { batches(5, 5, &[&batch(4, 5, &["f"])]) };
        let script = ScriptedSource::new(vec![
            written.as_ref().map(MetadataFetchResponse::clone).map_err(|_| unreachable!()),
            diverging_response,
            resumed,
        ]);
        let (requests, broker) = (script.requests.clone(), ObserverNode::formatted(|_| {}));
        let (observer, ..) = broker.start(script).await;
        reaches(&observer, Offset(3)).await;
        assert_eq!(positions(&requests)[..3], [(0, 0), (5, 3), position]);
        observer.shutdown().await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_observer_fails_instead_of_truncating_committed_records_or_skipping_unknown_records() {
    let first = batch(0, 1, &["a", "b"]);
    let behind = SnapshotId { epoch: LeaderEpoch(3), end: Offset(1) };
    let snapshot = response(3, 9, Fetched::Snapshot(behind));
    for divergence in [diverging(3, 1, 1), diverging(3, 0, 0), snapshot] {
        let broker = ObserverNode::formatted(|_| {});
        let (observer, ..) = broker.start(ScriptedSource::new(vec![batches(1, 2, &[&first]), divergence])).await;
        let reason = reason(&observer).await;
        assert!(reason.contains("diverges") && reason.contains(REBUILD) && !reason.contains("remove"), "{reason}");
        assert!(reason.contains(METADATA_DIR), "{reason}");
        assert_eq!(observer.status().end, Offset(2));
        observer.shutdown().await;
        assert_eq!(dump(&broker.metadata_dir()), [(0, first.to_vec())]);
    }
    // Send a record of an unknown type. The observer should stop and report the record's offset.
    let unknown = [Bytes::from_static(&[1, 0xff, 0x7f, 0])];
    let unknown =
        batches::record_batches(Offset(0), LeaderEpoch(1), Timestamp(7), unknown, (100, 9)).unwrap().remove(0);
    let broker = ObserverNode::formatted(|_| {});
    let (observer, ..) = broker.start(ScriptedSource::new(vec![batches(1, 1, &[&unknown])])).await;
    let reason = reason(&observer).await;
    assert!(reason.contains("the metadata record at offset 0 cannot be read"), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn an_observer_notices_another_history_with_the_same_offsets_and_epochs() {
    let (first, own, other) = (batch(0, 1, &["a"]), batch(1, 1, &["b"]), batch(0, 1, &["x", "y", "z"]));
    let lost_connection = Err(io::ErrorKind::ConnectionReset.into());
    let script = vec![batches(1, 2, &[&first, &own]), lost_connection, batches(1, 3, &[&other])];
    let broker = ObserverNode::formatted(|_| {});
    let (observer, ..) = broker.start(ScriptedSource::new(script)).await;
    let reason = reason(&observer).await;
    assert!(reason.contains("diverges at offset 1"), "{reason}");
    observer.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn invalid_responses_are_rejected_with_backoff() {
    let (first, next) = (batch(0, 2, &["a"]), batch(1, 2, &["b"]));
    let corrupt = |at: usize| {
        let mut bytes = next.to_vec();
        bytes[at] ^= 1;
        Bytes::from(bytes)
    };
    let batch_len = next.len();
    let script = ScriptedSource::new(vec![
        batches(2, 1, &[&first]),
        batches(2, 9, &[&corrupt(batch_len - 2)]),
        batches(2, 9, &[&corrupt(batch_len - 1)]),
        batches(2, 9, &[&corrupt(16)]),
        batches(2, 9, &[&next.slice(..batch_len - 1)]),
        batches(2, 9, &[&Bytes::from_static(b"GET / HTTP/1.1\r\n\r\n      ")]),
        batches(2, 9, &[&first]),
        batches(2, 9, &[&batch(2, 2, &["gap"])]),
        batches(2, 9, &[&next, &batch(3, 2, &["gap"])]),
        batches(2, 9, &[&batch(1, 3, &["of a future epoch"])]),
        batches(2, 9, &[&batch(1, 1, &["of an older epoch"])]),
        diverging(2, 2, 5),
        response(2, 9, Fetched::Snapshot(SnapshotId { epoch: LeaderEpoch(-1), end: Offset(-1) })),
        // A valid response from a new leader; then one from the old leader, which does not know that it was deposed.
        batches(3, 1, &[]),
        batches(2, 9, &[&batch(1, 2, &["of a deposed leader"])]),
        batches(3, 2, &[&next]),
    ]);
    let broker = ObserverNode::formatted(|_| {});
    let requests = script.requests.clone();
    let (observer, _, applied) = broker.start(script).await;
    reaches(&observer, Offset(2)).await;
    assert_eq!(observer.status().leader, Some(ONE));
    observer.shutdown().await;
    assert_eq!(applied.lock().iter().map(|one| one.end.0).collect::<Vec<_>>(), [1, 2]);
    assert!(positions(&requests)[1..16].iter().all(|position| *position == (1, 2)), "{:?}", positions(&requests));
    // Check the gaps between requests: the backoff should double up to a second, and be reset after a success.
    let waits = [0, 50, 100, 200, 400, 800, 1000, 1000, 1000, 1000, 1000, 1000, 1000, 0, 50];
    let sent_at: Vec<i64> = requests.lock().iter().map(|request| request.2).collect();
    for (gap, longest) in sent_at.windows(2).map(|pair| pair[1] - pair[0]).zip(waits) {
        assert!((longest / 2..=longest + 2).contains(&gap), "{gap} ms instead of {longest}: {sent_at:?}");
    }
    assert_eq!(dump(&broker.metadata_dir()), [(0, first.to_vec()), (1, next.to_vec())]);
}

#[tokio::test(start_paused = true)]
async fn an_incomplete_or_corrupt_snapshot_is_rejected() {
    let (node, quorum) = with_snapshot().await;
    let id = quorum.latest_snapshot().unwrap();
    quorum.shutdown().await;
    let bytes = Bytes::from(host::fs::read(node.metadata_dir().join(id.file_name())).unwrap());
    let (size, half) = (bytes.len() as u64, bytes.len() / 2);
    let corrupt = {
        let mut bytes = bytes.to_vec();
        bytes[half + 7] ^= 1;
        Bytes::from(bytes)
    };
    let chunk = |bytes: Bytes, size: u64| Ok(SnapshotChunk { size, bytes });
    let chunks = vec![
        chunk(Bytes::new(), size),
        chunk(bytes.clone(), size - 1),
        chunk(bytes.slice(..half), size),
        chunk(bytes.slice(half..), size + 1),
        chunk(bytes.slice(..half), half as u64),
        chunk(corrupt, size),
        Err(io::ErrorKind::NotFound.into()),
        chunk(bytes.slice(..half), size),
        Err(io::ErrorKind::ConnectionReset.into()),
        // Send only the second half: after a connection error, the download should resume where it stopped.
        chunk(bytes.slice(half..), size),
    ];
    let snapshot_response = || response(9, id.end.0, Fetched::Snapshot(id));
    let script = ScriptedSource {
        chunks: Mutex::new(chunks.into()),
        ..ScriptedSource::new(vec![batches(1, 1, &[&batch(0, 1, &["old"])])])
    };
    // After each of the two failed requests, the observer also asks for its last batch.
    script.responses.lock().extend((0..8 + 2).map(|_| snapshot_response()));
    let unsent = script.responses.clone();
    let broker = ObserverNode::formatted(|_| {});
    let (observer, _, applied) = broker.start(script).await;
    reaches(&observer, id.end).await;
    assert_eq!(*observer.watch().borrow().image, image_in_snapshot(&node.metadata_dir(), id));
    assert_eq!(applied.lock().iter().map(|one| one.end).collect::<Vec<_>>(), [Offset(1), id.end]);
    assert!(unsent.lock().is_empty(), "each failed download should lead to a new fetch");
    observer.shutdown().await;
    assert_eq!(snapshot::list(&broker.metadata_dir()).unwrap(), [id]);
    // Check that the old log is gone, and that the only segment starts at the snapshot's end offset.
    let logs: Vec<_> = broker.files().into_iter().filter(|name| name.ends_with(".log")).collect();
    assert_eq!(logs, [format!("{:020}.log", id.end.0)]);
}

#[tokio::test]
async fn an_observers_directory_is_locked_and_belongs_to_one_node() {
    let broker = ObserverNode::formatted(|_| {});
    let start =
        |config: ObserverConfig| async { Observer::start(config, None, Arc::new(no_controller()), |_| {}).await.err() };
    let (observer, ..) = broker.start(no_controller()).await;
    assert!(matches!(start(broker.config.clone()).await, Some(StartError::Lock(_))));
    observer.shutdown().await;
    let other = ObserverConfig { node_id: NodeId(8), ..broker.config.clone() };
    assert!(matches!(start(other).await, Some(StartError::OtherNode(_, OBSERVER))));
    let empty = tempfile::tempdir().unwrap();
    let unformatted = ObserverConfig { dir: empty.path().to_owned(), ..broker.config.clone() };
    assert!(matches!(start(unformatted).await, Some(StartError::NotFormatted(_))));
}

#[tokio::test(start_paused = true)]
async fn a_stray_controller_neither_stops_an_observer_nor_raises_its_epoch() {
    let (first, next) = (batch(0, 1, &["a", "b"]), batch(2, 2, &["c"]));
    let script = vec![batches(1, 2, &[&first]), diverging(9, 1, 1), batches(2, 3, &[&first]), batches(2, 3, &[&next])];
    let broker = ObserverNode::formatted(|_| {});
    let (observer, ..) = broker.start(ScriptedSource { has_strays: true, ..ScriptedSource::new(script) }).await;
    reaches(&observer, Offset(3)).await;
    assert_eq!(observer.status().epoch, LeaderEpoch(2));
}
