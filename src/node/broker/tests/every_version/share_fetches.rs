//! ShareFetch and ShareAcknowledge in every version.

use expect_test::expect;
use model::{Offset, TopicId};
use wire::messages::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
};
use wire::messages::share_fetch::{FetchPartition, FetchTopic, ShareFetchRequest};

use super::{connect, node, send_all_versions};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_share_session_is_opened_and_closed_in_every_version() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    let (address, topic_id) = (node.addresses()[0], TopicId::from_bytes([7; 16]));
    let client = host::task::blocking(move || {
        let client = &mut connect(address);
        let opened = send_all_versions(client, |version| ShareFetchRequest {
            group_id: Some("workers".to_owned()),
            member_id: Some(version.to_string()),
            topics: vec![FetchTopic { topic_id, partitions: vec![FetchPartition::default()], ..Default::default() }],
            ..Default::default()
        });
        let batch = AcknowledgementBatch { last_offset: Offset(3), acknowledge_types: vec![1], ..Default::default() };
        let partitions = vec![AcknowledgePartition { acknowledgement_batches: vec![batch], ..Default::default() }];
        let close = |version: i16| ShareAcknowledgeRequest {
            group_id: Some("workers".to_owned()),
            member_id: Some(version.to_string()),
            share_session_epoch: -1,
            topics: vec![AcknowledgeTopic { topic_id, partitions: partitions.clone(), ..Default::default() }],
            ..Default::default()
        };
        [opened, send_all_versions(client, close), send_all_versions(client, close)].concat()
    });
    expect![[r#"
        ShareFetch 1-2: ["UNKNOWN_TOPIC_ID"]
        ShareAcknowledge 1-2: ["UNKNOWN_TOPIC_ID"]
        ShareAcknowledge 1-2: ["SHARE_SESSION_NOT_FOUND"]
    "#]]
    .assert_eq(&client.await.unwrap());
    node.stop().await.unwrap();
}
