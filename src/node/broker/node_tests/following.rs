//! A follower copies records, leaves and joins the ISR, and truncates what its leader lacks.

use model::batch::patch_base_offset_and_epoch;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_fetches_records_and_acks_all_waits_for_it() {
    let pair = Pair::start("2").await;
    assert_eq!(pair.produce(-1, 100).await, (ErrorCode::RequestTimedOut, 0), "acks=all should wait for the follower");
    assert_eq!(pair.produce(1, 100).await, (ErrorCode::None, 1), "acks=1 should not wait for the follower");
    assert_eq!(pair.replica(&pair.leader).log().high_watermark(), Offset(0));
    pair.publish_to_follower().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 2));
    let follower = pair.replica(&pair.follower);
    assert_eq!(follower.log().end_offset(), Offset(3));
    assert_eq!(pair.replica(&pair.leader).log().high_watermark(), Offset(3));
    until("the follower has the high watermark", || follower.log().high_watermark() == Offset(3)).await;
    assert_eq!(follower.log().latest_epoch(), pair.replica(&pair.leader).log().latest_epoch());
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_stops_fetching_leaves_the_isr_and_rejoins() {
    let pair = Pair::start("1").await;
    pair.publish_to_follower().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 0));
    node(&pair.follower).replicas.fetchers.stop().await;
    // Use a long timeout: this request is acknowledged only once the follower has left the ISR.
    assert_eq!(pair.produce(-1, 20_000).await, (ErrorCode::None, 1));
    assert_eq!(pair.replica(&pair.follower).log().end_offset(), Offset(1));
    until("the ISR has shrunk in the metadata", || pair.isr() == [1]).await;
    pair.send_heartbeat().await;
    pair.publish_to_follower().await;
    until("the follower is in the ISR again", || pair.isr() == [1, 2]).await;
    assert_eq!(pair.replica(&pair.follower).log().end_offset(), Offset(2));
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acks_all_is_rejected_before_the_append_when_under_min_isr() {
    let pair = Pair::start("2").await;
    until("the follower leaves the ISR", || pair.isr() == [1]).await;
    let end = pair.replica(&pair.leader).log().end_offset();
    assert_eq!(pair.produce(-1, 1_000).await.0, ErrorCode::NotEnoughReplicas);
    assert_eq!(pair.produce(1, 1_000).await.0, ErrorCode::None);
    assert_eq!(pair.replica(&pair.leader).log().end_offset(), end.plus(1));
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_that_a_new_leader_lacks_are_truncated() {
    assert_truncates(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mirrored_tail_hides_no_divergence_below_the_high_watermark() {
    assert_truncates(true).await;
}

async fn assert_truncates(has_mirrored_tail: bool) {
    let pair = Pair::start("1").await;
    pair.publish_to_follower().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 0));
    let follower = pair.replica(&pair.follower);
    node(&pair.follower).replicas.fetchers.stop().await;
    // Give the follower a record that the leader lacks. Then re-elect the leader, and produce a different record
    // at the same offset.
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.append(None, Some(b"only the follower has this"), &[], Timestamp(1));
    let mut bytes = batch.build().unwrap().to_vec();
    let epoch = follower.leader_epoch();
    patch_base_offset_and_epoch(&mut bytes, Offset(1), epoch);
    follower.log().append_as_follower(&bytes, epoch, Timestamp(1)).unwrap();
    for broker in [2, 1] {
        decide(&pair.leader, Event::FenceBroker(NodeId(broker))).await;
    }
    until("the leader is elected again", || {
        broker(&pair.leader).lifecycle.wake();
        pair.replica(&pair.leader).leader_epoch() > epoch && pair.replica(&pair.leader).is_leader()
    })
    .await;
    assert_eq!(follower.log().end_offset(), Offset(2));
    assert_eq!(pair.produce(1, 1_000).await, (ErrorCode::None, 1));
    if has_mirrored_tail {
        // As after an unclean election, the follower has committed its record.
        patch_base_offset_and_epoch(&mut bytes, Offset(2), epoch);
        follower.log().append_as_follower(&bytes, epoch, Timestamp(1)).unwrap();
        follower.log().set_high_watermark(Offset(2));
        follower.log().set_mirrored_tail(true).unwrap();
        assert_eq!(pair.produce(1, 1_000).await, (ErrorCode::None, 2));
    }
    pair.send_heartbeat().await;
    pair.publish_to_follower().await;
    until("the follower is in the ISR again", || pair.isr() == [1, 2]).await;
    let bytes = |partition: &Partition| {
        let end = partition.log().end_offset();
        partition.log().read(Offset(0), 1 << 20, end, true).unwrap().read_all().unwrap()
    };
    assert_eq!(bytes(&follower), bytes(&pair.replica(&pair.leader)));
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_takes_the_leaders_view_of_what_the_source_of_a_deleted_mirror_has_compacted() {
    // The offsets of each replica's batches, all of one leader epoch. The one at 1 opens a transaction.
    let cases: [[&[i64]; 2]; 3] = [[&[0, 2, 3], &[0, 1, 2]], [&[0, 1, 2, 3], &[0, 3]], [&[0, 2], &[0, 3, 4]]];
    for offsets in cases {
        let pair = Pair::with(&[("cleanup.policy", "compact")], [&[], &[]]).await;
        pair.publish_to_follower().await;
        node(&pair.follower).replicas.fetchers.stop().await;
        let leader_epoch = pair.replica(&pair.leader).leader_epoch();
        let logs = [&pair.leader, &pair.follower].map(|node| pair.replica(node).log());
        for (log, offset) in logs.iter().zip(offsets).flat_map(|(log, all)| all.iter().map(move |it| (log, *it))) {
            let mut settings = BatchSettings { base_offset: Offset(offset), leader_epoch, ..BatchSettings::default() };
            if offset == 1 {
                (settings.producer_id, settings.producer_epoch) = (model::ProducerId(7), model::ProducerEpoch(0));
                (settings.is_transactional, settings.base_sequence) = (true, model::Sequence(0));
            }
            let mut batch = BatchBuilder::new(settings);
            batch.append(Some(b"key"), Some(b"value"), &[], Timestamp(1));
            log.append_as_follower(&batch.build().unwrap(), leader_epoch, Timestamp(1)).unwrap();
        }
        logs[1].set_mirrored_tail(true).unwrap();
        // The follower fetches again when the metadata has a change of its partition.
        decide(&pair.leader, Event::FenceBroker(NodeId(2))).await;
        pair.send_heartbeat().await;
        pair.publish_to_follower().await;
        let content = |log: &storage::log::Log| {
            let bytes = log.read(Offset(0), 1 << 20, log.end_offset(), true).ok()?.read_all().ok()?;
            Some((bytes, log.active_producers().len()))
        };
        let expected = content(&logs[0]).unwrap();
        until("the logs are equal", || content(&logs[1]).as_ref() == Some(&expected)).await;
        until("the follower is in the ISR again", || pair.isr() == [1, 2]).await;
        pair.stop().await;
    }
}
