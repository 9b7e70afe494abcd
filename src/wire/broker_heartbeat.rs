//! BrokerHeartbeat v0 to v2. The `kafka_protocol` crate does not yet support v2, which adds cordoned log directories
//! (KIP-1066).

use kafka_protocol::protocol::Request;
use model::{BrokerEpoch, NodeId, Offset, Uuid};

use crate::schema;
use crate::schema::{Layout, Message, codec};

schema! {
    /// A broker's heartbeat, which may also ask the controller to fence the broker or let it shut down.
    message BrokerHeartbeatRequest key 63, versions 0-2, flexible 0+ {
        broker_id: NodeId, 0+;
        broker_epoch: BrokerEpoch, 0+, default BrokerEpoch(-1);
        current_metadata_offset: Offset, 0+;
        want_fence: bool, 0+;
        want_shut_down: bool, 0+;
        offline_log_dirs: Vec<Uuid>, 1+, tag 0;
        /// Null until the broker has caught up with the metadata log, because that log may hold a dynamic value for
        /// `cordoned.log.dirs`.
        cordoned_log_dirs: Option<Vec<Uuid>>, 2+, tag 1;
    }

    /// The state that the controller assigned to the broker.
    message BrokerHeartbeatResponse key 63, versions 0-2, flexible 0+ {
        throttle_time_ms: i32, 0+;
        error_code: i16, 0+;
        is_caught_up: bool, 0+;
        is_fenced: bool, 0+, default true;
        should_shut_down: bool, 0+;
    }
}

/// The layouts of both messages. The compatibility tests compare them with Apache Kafka's schemas.
pub const LAYOUTS: &[Layout] = &[BrokerHeartbeatRequest::LAYOUT, BrokerHeartbeatResponse::LAYOUT];

impl Request for BrokerHeartbeatRequest {
    const KEY: i16 = Self::LAYOUT.key;
    type Response = BrokerHeartbeatResponse;
}

codec!(BrokerHeartbeatRequest, header 2);
codec!(BrokerHeartbeatResponse, header 1);

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use kafka_protocol::protocol::{Decodable, Encodable};

    use super::*;

    #[test]
    fn cordoned_directories_are_a_tagged_field_of_version_2() {
        let dir = Uuid::METADATA_TOPIC;
        let request = BrokerHeartbeatRequest { cordoned_log_dirs: Some(vec![dir]), ..Default::default() };
        let mut bytes = BytesMut::new();
        request.encode(&mut bytes, 2).unwrap();
        // The expected bytes before the directory id: broker id, broker epoch, metadata offset, want_fence and
        // want_shut_down, then the start of one tagged field (tag 1, 17 bytes, an array of one element).
        let head = [&[0; 4][..], &[0xff; 8], &[0; 8], &[0, 0, 1, 1, 17, 2]].concat();
        assert_eq!(bytes[..], [&head, dir.as_bytes().as_slice()].concat());
        assert_eq!(BrokerHeartbeatRequest::decode(&mut bytes.freeze(), 2).unwrap(), request);
        assert!(request.encode(&mut BytesMut::new(), 1).is_err(), "v1 should reject cordoned directories");
    }
}
