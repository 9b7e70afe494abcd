//! The connections of a follower to its leader, and its buffers for responses.

use metadata::records::ConfigRecord;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn partitions_change_fetchers_under_load() {
    let patient: &[_] = &[("replica.lag.time.max.ms", "600000"), ("broker.session.timeout.ms", "600000")];
    let pair = Pair::with(&[("min.insync.replicas", "2")], [patient, patient]).await;
    let set_fetchers = async |count: i64| {
        let (publisher, published) = (broker(&pair.follower).publisher.clone(), node(&pair.leader).published());
        let mut image = published.image.clone();
        let (name, value) = ("num.replica.fetchers".to_owned(), Some(count.to_string()));
        let resource_type = metadata::ResourceType::BROKER.0;
        image.replay(&ConfigRecord { resource_type, name, value, ..Default::default() }.into());
        host::task::blocking(move || publisher.apply_metadata(Arc::new(image), published.offset)).await.unwrap();
    };
    let connections = broker(&pair.leader).connection_counts.clone();
    let has = |count| connections.by_listener().into_iter().map(|(_, count)| count).sum::<u32>() == count;
    set_fetchers(1).await;
    until("one fetcher is connected", || has(1)).await;
    set_fetchers(2).await;
    until("each partition has a fetcher", || has(2)).await;
    for round in 0..40 {
        let produce = |index| pair.produce_to(index, b"value", -1, 20_000);
        let (first, second, ()) = tokio::join!(produce(0), produce(1), set_fetchers(1 + round % 2));
        assert_eq!([first, second], [(ErrorCode::None, round); 2]);
    }
    set_fetchers(1).await;
    until("the second fetcher has disconnected", || has(1)).await;
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_follower_keeps_the_buffer_of_a_large_response_until_it_is_idle() {
    let patient: &[_] = &[("replica.lag.time.max.ms", "600000"), ("broker.session.timeout.ms", "600000")];
    let pair = Pair::with(&[("min.insync.replicas", "2")], [patient, patient]).await;
    pair.publish_to_follower().await;
    let buffers = node(&pair.follower).replicas.fetchers.buffers.clone();
    let value = vec![7; 100_000];
    let mut writes = 0;
    // On a busy machine, the buffer may be idle before the write is acknowledged.
    while buffers.free_bytes() == 0 {
        assert!(writes < 10, "no buffer is kept");
        assert_eq!(pair.produce_to(0, &value, -1, 20_000).await, (ErrorCode::None, writes));
        writes += 1;
    }
    until("the buffer is dropped", || buffers.free_bytes() == 0).await;
    pair.stop().await;
}
