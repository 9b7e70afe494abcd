//! Reads from a leader that has records, and answers each fetch without them.

use client::leaders::LATEST;
use client::mock::request;
use client::protocol::topic_name;
use decoding::SchemaRegistry;
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::{FetchResponse, ListOffsetsRequest, ListOffsetsResponse};

use super::*;
use crate::queries::{Origin, Position, Search};

const END: i64 = 20;

fn respond(key: ApiKey, version: i16) -> Vec<u8> {
    match key {
        ApiKey::ListOffsets => {
            let timestamp = request::<ListOffsetsRequest>(version).topics[0].partitions[0].timestamp;
            let offset = if timestamp == LATEST { END } else { 0 };
            let partitions = vec![ListOffsetsPartitionResponse::default().with_offset(offset)];
            let topic = ListOffsetsTopicResponse::default().with_name(topic_name("orders")).with_partitions(partitions);
            encode(&ListOffsetsResponse::default().with_topics(vec![topic]), version)
        }
        ApiKey::Fetch => {
            let partitions = vec![PartitionData::default().with_high_watermark(END)];
            let topic = FetchableTopicResponse::default().with_partitions(partitions);
            encode(&FetchResponse::default().with_responses(vec![topic]), version)
        }
        ApiKey::DescribeConfigs => encode(&topic_configs(ErrorCode::None), version),
        key => panic!("unexpected request {key:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_ends_at_its_time_limit_and_leaves_the_unread_offsets_to_the_next_page() {
    let search = Search {
        partitions: "orders".parse().unwrap(),
        origin: Origin::Position(Position::Latest),
        is_forward: false,
        since: Default::default(),
        from: Position::Earliest,
        before: Position::Latest,
        filter: Default::default(),
        decoders: Default::default(),
        registry: SchemaRegistry::for_topic("orders", |_| Ok(None)),
        limit: 50,
        max_field_bytes: 100,
        max_headers: 0,
        timeout: Duration::from_secs(2),
    };
    let found = queries::search(mock(&[1], respond).await, &search, async { Ok(()) }).await.unwrap();
    assert!(found.is_timed_out);
    assert_eq!(found.stalled, [0]);
    assert_eq!(found.older.map(|cursor| cursor.to_string()), Some(found.newer.to_string()));
}
