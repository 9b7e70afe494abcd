//! The ListOffsets handler yields to other tasks while it works through many partitions, so that it does not hold up
//! other expensive requests.

use std::future::poll_fn;
use std::pin::pin;

use kafka_protocol::messages::ListOffsetsRequest;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use requests::own_requests::{handle_own, own_session};

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_list_offsets_request_yields_between_partitions() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let partitions = (0..100_000).map(|index| ListOffsetsPartition::default().with_partition_index(index));
    let topic = ListOffsetsTopic::default()
        .with_name(StrBytes::from_static_str(TOPIC).into())
        .with_partitions(partitions.collect());
    let request = ListOffsetsRequest::default().with_topics(vec![topic]);
    let session = own_session(&node(&running).config().listeners, "PLAINTEXT");
    let mut polls = 0;
    {
        let mut handling = pin!(handle_own::<Node, ListOffsetsRequest>(node(&running), &session, request));
        let counted = poll_fn(|cx| {
            polls += 1;
            handling.as_mut().poll(cx)
        });
        assert_eq!(counted.await.unwrap().topics[0].partitions.len(), 100_000);
    }
    assert!(polls > 1, "the handler should yield");
    running.stop().await.unwrap();
}
