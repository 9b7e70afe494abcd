//! WriteTxnMarkers v1 and v2: a transaction coordinator ends transactions on the partitions of other brokers.
//! The codec (`kafka-protocol`) does not yet support v2, which adds the transaction version (KIP-1228).

use kafka_protocol::protocol::Request;
use model::{PartitionIndex, ProducerEpoch, ProducerId, TopicName};

use crate::schema;
use crate::schema::{Layout, Message, codec};

schema! {
    /// The markers to write.
    message WriteTxnMarkersRequest key 27, versions 1-2, flexible 1+ {
        markers: Vec<WritableTxnMarker>, 0+;
    }

    /// The commit or abort marker of one transaction, and the partitions to write it to.
    struct WritableTxnMarker {
        producer_id: ProducerId, 0+;
        producer_epoch: ProducerEpoch, 0+;
        /// True to commit, false to abort.
        transaction_result: bool, 0+;
        topics: Vec<WritableTxnMarkerTopic>, 0+;
        coordinator_epoch: i32, 0+;
        /// The transaction version; 0 if the coordinator does not send it. From transaction version 2 on, the
        /// coordinator bumps the producer epoch before it sends the marker (KIP-890).
        transaction_version: i8, 2+, ignorable true;
    }

    /// Partitions of a topic.
    struct WritableTxnMarkerTopic {
        name: TopicName, 0+, default "".into();
        partition_indexes: Vec<PartitionIndex>, 0+;
    }

    /// The results of all markers.
    message WriteTxnMarkersResponse key 27, versions 1-2, flexible 1+ {
        markers: Vec<WritableTxnMarkerResult>, 0+;
    }

    /// The results of one producer's markers.
    struct WritableTxnMarkerResult {
        producer_id: ProducerId, 0+;
        topics: Vec<WritableTxnMarkerTopicResult>, 0+;
    }

    /// The results for the partitions of a topic.
    struct WritableTxnMarkerTopicResult {
        name: TopicName, 0+, default "".into();
        partitions: Vec<WritableTxnMarkerPartitionResult>, 0+;
    }

    /// The result for one partition.
    struct WritableTxnMarkerPartitionResult {
        partition_index: PartitionIndex, 0+;
        error_code: i16, 0+;
    }
}

/// The layouts of both messages, to be compared with Apache Kafka's schemas.
pub const LAYOUTS: &[Layout] = &[WriteTxnMarkersRequest::LAYOUT, WriteTxnMarkersResponse::LAYOUT];

impl Request for WriteTxnMarkersRequest {
    const KEY: i16 = Self::LAYOUT.key;
    type Response = WriteTxnMarkersResponse;
}

codec!(WriteTxnMarkersRequest, header 2);
codec!(WriteTxnMarkersResponse, header 1);

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use kafka_protocol::messages as codec_messages;
    use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

    use super::*;

    #[test]
    fn version_1_matches_the_codec_and_version_2_adds_the_transaction_version() {
        use codec_messages::write_txn_markers_request as codec;
        let topic = codec::WritableTxnMarkerTopic::default()
            .with_name(codec_messages::TopicName(StrBytes::from_static_str("t")))
            .with_partition_indexes(vec![0, 3]);
        let marker = codec::WritableTxnMarker::default()
            .with_producer_id(codec_messages::ProducerId(7))
            .with_producer_epoch(2)
            .with_transaction_result(true)
            .with_topics(vec![topic])
            .with_coordinator_epoch(5);
        let mut expected = BytesMut::new();
        let request = codec_messages::WriteTxnMarkersRequest::default().with_markers(vec![marker]);
        request.encode(&mut expected, 1).unwrap();
        let topic = WritableTxnMarkerTopic {
            name: "t".into(),
            partition_indexes: vec![PartitionIndex(0), PartitionIndex(3)],
            ..Default::default()
        };
        let marker = WritableTxnMarker {
            producer_id: ProducerId(7),
            producer_epoch: ProducerEpoch(2),
            transaction_result: true,
            topics: vec![topic],
            coordinator_epoch: 5,
            transaction_version: 2,
            ..Default::default()
        };
        let request = WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() };
        let (mut v1, mut v2) = (BytesMut::new(), BytesMut::new());
        request.encode(&mut v1, 1).unwrap();
        request.encode(&mut v2, 2).unwrap();
        assert_eq!(v1, expected);
        assert_eq!(v2.len(), v1.len() + 1);
        assert_eq!(WriteTxnMarkersRequest::decode(&mut v2.freeze(), 2).unwrap(), request);
    }
}
