//! Copies to a folder: only the cluster's store takes them, and only those that a broker has seen free its disk.

use std::fs;
use std::path::{Path, PathBuf};

use model::{LeaderEpoch, TopicPartition};
use replicas::remote::RemoteStatus;
use replication::validate::{Rules, validate};
use tiering::{METADATA_TOPIC, Record, RemoteSegments, SegmentId, SegmentMetadata, SegmentState};

use super::remote_reads::{Tiered, files_in};
use super::*;

impl Tiered {
    /// Appends a record and seals its segment. Returns its offset.
    fn seal_one(&self) -> Offset {
        let log = self.replica(&self.pair.leader).log();
        self.append(0);
        log.roll(host::clock::now()).unwrap();
        log.set_high_watermark(log.end_offset());
        log.end_offset().plus(-1)
    }

    fn may_delete_upto(&self, running: &Running) -> Offset {
        self.replica(running).log().highest_remote_offset()
    }

    async fn until_copied(&self, offset: Offset) {
        until("the segment is copied", || self.may_delete_upto(&self.pair.leader) == offset).await;
    }

    fn status(&self) -> RemoteStatus {
        node(&self.pair.leader).replicas.remote.status(&self.replica(&self.pair.leader)).unwrap()
    }

    async fn until_refused(&self) {
        let is_refused = || self.status().failure.is_some_and(|(why, _)| why.contains("not the cluster's store"));
        until("the store is refused", is_refused).await;
    }

    fn segments(&self, running: &Running) -> Arc<RemoteSegments> {
        node(running).replicas.remote.segments(self.topic, PartitionIndex(0)).unwrap_or_default()
    }

    fn mark(&self) -> PathBuf {
        files_in(self.store.path()).into_iter().find(|path| path.parent() == Some(self.store.path())).unwrap()
    }

    fn copy_object(&self, object: &Path, store: &Path) {
        let copy = store.join(object.strip_prefix(self.store.path()).unwrap());
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        fs::copy(object, copy).unwrap();
    }

    /// Records a copy of another partition as Apache Kafka does, without a claim. Returns the path of its manifest.
    fn record_copy_of_kafka(&self) -> PathBuf {
        let (leader, id, now) = (node(&self.pair.leader), host::random::uuid(), host::clock::now());
        let segment = SegmentMetadata {
            id: SegmentId { partition: TopicPartition::new("t", 5), topic_id: self.topic, id },
            start_offset: Offset(0),
            end_offset: Offset(0),
            max_timestamp: now,
            broker: NodeId(3),
            event_timestamp: now,
            leader_epochs: vec![(LeaderEpoch(0), Offset(0))],
            later_epoch: None,
            size: 1,
            custom_metadata: None,
            state: SegmentState::CopyStarted,
            txn_index_empty: true,
        };
        let finished = Record::update(&segment, SegmentState::CopyFinished, segment.broker, now);
        let mut batch = BatchBuilder::new(BatchSettings::default());
        for record in [Record::Segment(segment), finished] {
            batch.append(None, Some(&record.encode().unwrap()), &[], now);
        }
        let metadata = leader.replicas.partitions.led_by_name(METADATA_TOPIC, PartitionIndex(0)).unwrap();
        let batch = validate(&batch.build().unwrap(), &Rules::default(), now).unwrap();
        metadata.log().append_as_leader(&batch, metadata.leader_epoch(), now).unwrap();
        metadata.log().set_high_watermark(metadata.log().end_offset());
        self.store.path().join(format!("t-{}/5/{:020}-{id}.rsm-manifest", self.topic, 0))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_share_that_is_not_mounted_gets_no_copies_and_confirms_no_deletions() {
    let (tiered, share) = (Tiered::start().await, tempfile::tempdir().unwrap());
    fs::rename(&tiered.store, &share).unwrap();
    fs::create_dir(&tiered.store).unwrap();
    tiered.replica(&tiered.pair.leader).delete_records(Offset(3)).unwrap().unwrap();
    tiered.until_refused().await;
    let errors = || tiered.replica(&tiered.pair.leader).metrics.remote.copy_errors.get();
    let (before, last) = (errors(), tiered.seal_one());
    until("the copy is refused", || errors() > before).await;
    assert!(files_in(tiered.store.path()).is_empty() && tiered.may_delete_upto(&tiered.pair.leader) < last);

    // An advance of the counter that was under way may have written to the empty mount point.
    fs::remove_dir_all(&tiered.store).unwrap();
    fs::rename(&share, &tiered.store).unwrap();
    tiered.until_copied(last).await;
    until("the first segment is deleted", || tiered.status().delete_lag_segments == 0).await;
    assert_eq!(files_in(tiered.store.path()).len(), 3 * 3 + 1);
    // A store that has all the segments gets its mark back.
    fs::remove_file(tiered.mark()).unwrap();
    tiered.until_copied(tiered.seal_one()).await;
    tiered.pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_is_adopted_if_it_has_the_recorded_segments_or_an_operator_vouches_for_it() {
    for is_vouched in [false, true] {
        let tiered = Tiered::empty(None).await;
        let (manifest, last) = (tiered.record_copy_of_kafka(), tiered.seal_one());
        tiered.until_refused().await;
        assert!(files_in(tiered.store.path()).is_empty());
        let mark = tiered.store.path().join(format!("ottla-store-{}", node(&tiered.pair.leader).metadata.cluster_id()));
        fs::create_dir_all(manifest.parent().unwrap()).unwrap();
        fs::write(if is_vouched { mark } else { manifest }, "").unwrap();
        tiered.until_copied(last).await;
        tiered.pair.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_keeps_its_segments_until_it_sees_their_copies() {
    let other = tempfile::tempdir().unwrap();
    let tiered = Tiered::empty(Some(other.path())).await;
    let (follower, last) = (&tiered.pair.follower, tiered.seal_one());
    tiered.until_copied(last).await;
    tiered.copy_object(&tiered.mark(), other.path());
    tiered.pair.publish_to_follower().await;
    until("the follower misses the copy", || {
        let segments = tiered.segments(follower);
        segments.all().any(|segment| segments.absent_at(segment).is_some())
    })
    .await;
    assert_eq!(tiered.may_delete_upto(follower), Offset::NONE);
    files_in(tiered.store.path()).iter().for_each(|object| tiered.copy_object(object, other.path()));
    until("the follower sees the copy", || tiered.may_delete_upto(follower) == last).await;
    tiered.pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copies_go_on_while_a_deletion_waits_for_the_store() {
    let tiered = Tiered::start().await;
    let (mark, [pipe, spare]) = (tiered.mark(), ["pipe", "spare"].map(|name| tiered.store.path().join(name)));
    // Each deletion asks for the mark, and opening a named pipe waits for its other end.
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    fs::hard_link(&pipe, &spare).unwrap();
    fs::rename(&spare, &mark).unwrap();
    tiered.replica(&tiered.pair.leader).delete_records(Offset(6)).unwrap().unwrap();
    let has_begun = || tiered.segments(&tiered.pair.leader).all().any(|it| it.state == SegmentState::DeleteStarted);
    until("the deletion begins", has_begun).await;
    host::fs::write_atomically(&mark, b"").unwrap();

    let copied = host::task::timeout(Duration::from_secs(15), tiered.until_copied(tiered.seal_one())).await;
    let _other_end = fs::File::options().read(true).write(true).open(&pipe).unwrap();
    copied.expect("the copy should not wait for the deletion");
    until("the deletion ends", || tiered.status().delete_lag_segments == 0).await;
    tiered.pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_still_on_the_disk_outlives_a_lost_store_and_is_copied_again() {
    let (tiered, lost) = (Tiered::empty(None).await, tempfile::tempdir().unwrap());
    let last = tiered.seal_one();
    tiered.until_copied(last).await;
    let mark = tiered.mark();
    fs::rename(&tiered.store, &lost).unwrap();
    fs::create_dir(&tiered.store).unwrap();
    until("the segment must stay", || tiered.may_delete_upto(&tiered.pair.leader) == Offset::NONE).await;
    fs::write(mark, "").unwrap();
    tiered.until_copied(last).await;
    assert_eq!(files_in(tiered.store.path()).len(), 3 + 1);
    tiered.pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_retention_keeps_what_an_older_copy_of_the_store_lacks_until_it_is_uploaded_again() {
    let tiered = Tiered::empty(None).await;
    tiered.until_copied(tiered.seal_one()).await;
    let older = files_in(tiered.store.path());
    let (_, last) = (tiered.seal_one(), tiered.seal_one());
    tiered.until_copied(last).await;
    for object in files_in(tiered.store.path()).iter().filter(|object| !older.contains(object)) {
        fs::remove_file(object).unwrap();
    }

    // Another record pushes all three segments out of `local.retention.bytes`.
    tiered.append(0);
    tiered.retain_from(last.plus(1)).await;
    assert_eq!(files_in(tiered.store.path()).len(), 3 * 3 + 1, "the store should have all three segments again");
    tiered.pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_retention_goes_on_while_the_store_is_down() {
    let (tiered, away) = (Tiered::empty(None).await, tempfile::tempdir().unwrap());
    let uploaded = tiered.seal_one();
    tiered.until_copied(uploaded).await;
    fs::rename(&tiered.store, &away).unwrap();
    tiered.seal_one();
    tiered.retain_from(uploaded.plus(1)).await;
    tiered.pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_emptied_partition_is_remembered_until_its_topic_is_deleted() {
    let tiered = Tiered::empty(None).await;
    let last = tiered.seal_one();
    tiered.until_copied(last).await;
    tiered.replica(&tiered.pair.leader).delete_records(last.plus(1)).unwrap().unwrap();
    let segments = || tiered.segments(&tiered.pair.leader);
    until("the remote segment is deleted", || segments().is_empty()).await;
    assert_ne!(*segments(), RemoteSegments::default(), "a new leader needs to know how far segments were deleted");
    let topics = vec![controller::TopicRef { name: None, id: tiered.topic }];
    decide(&tiered.pair.leader, Event::DeleteTopics(controller::DeleteTopics { topics })).await;
    until("the partition is forgotten", || *segments() == RemoteSegments::default()).await;
    tiered.pair.stop().await;
}
