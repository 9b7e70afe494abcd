//! Negotiation of API versions with a peer (KIP-35, `NodeApiVersions`).

use std::collections::BTreeMap;

use bytes::{Buf, Bytes};
use kafka_protocol::messages::ApiVersionsRequest;
use model::ErrorCode;

use super::{AnyRequest, InvalidResponse, encode_request};
use crate::guard::Malformed;

/// The ApiVersions version to send. Every Apache Kafka broker supports v0, and even a v0 response lists all APIs.
const API_VERSIONS: i16 = 0;

/// The versions of each API that a peer supports. Send [`PeerVersions::request`], decode the response with
/// [`PeerVersions::decode`], then choose the version of each request with [`PeerVersions::choose`].
#[derive(Clone, Debug)]
pub struct PeerVersions {
    /// The oldest and the newest version, by API key.
    ranges: BTreeMap<i16, (i16, i16)>,
}

/// No version of an API is supported by both sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the peer supports none of versions {min} to {max} of API {key}")]
pub struct NoCommonVersion {
    /// The API key.
    pub key: i16,
    /// The oldest version that this node can send.
    pub min: i16,
    /// The newest version that this node can send.
    pub max: i16,
}

impl PeerVersions {
    /// Returns an ApiVersions request as a complete frame.
    ///
    /// # Errors
    /// The client id is too long.
    pub fn request(correlation_id: i32, client_id: &str) -> Result<Bytes, String> {
        encode_request(&ApiVersionsRequest::default(), API_VERSIONS, correlation_id, client_id)
    }

    /// Decodes the response to [`PeerVersions::request`]. `frame` must not include the length prefix.
    ///
    /// # Errors
    /// The response is malformed, reports an error, or has the wrong correlation id.
    pub fn decode(mut frame: Bytes, correlation_id: i32) -> Result<Self, InvalidResponse> {
        let found = frame.try_get_i32().map_err(|_| Malformed::Truncated)?;
        if found != correlation_id {
            return Err(InvalidResponse::Correlation { expected: correlation_id, found });
        }
        let error = frame.try_get_i16().map_err(|_| Malformed::Truncated)?;
        if error != ErrorCode::None.code() {
            return Err(InvalidResponse::Content(format!("ApiVersions failed with error {error}")));
        }
        let mut ranges = BTreeMap::new();
        for _ in 0..frame.try_get_i32().map_err(|_| Malformed::Truncated)? {
            let mut next = || frame.try_get_i16().map_err(|_| Malformed::Truncated);
            let (key, min, max) = (next()?, next()?, next()?);
            ranges.insert(key, (min, max));
        }
        Ok(Self { ranges })
    }

    /// Returns true if the peer serves this version of an API.
    pub fn serves(&self, key: i16, version: i16) -> bool {
        self.ranges.get(&key).is_some_and(|(oldest, newest)| (*oldest..=*newest).contains(&version))
    }

    /// Returns the newest version of a request that both sides support.
    ///
    /// # Errors
    /// The two sides have no version in common.
    pub fn choose(&self, request: &dyn AnyRequest) -> Result<i16, NoCommonVersion> {
        let key = request.api_key();
        let (min, max) = request.versions().into_inner();
        let common = self.ranges.get(&key).map(|(oldest, newest)| (min.max(*oldest), max.min(*newest)));
        match common {
            Some((oldest, newest)) if oldest <= newest => Ok(newest),
            _ => Err(NoCommonVersion { key, min, max }),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::{BufMut, BytesMut};
    use kafka_protocol::messages::{DescribeQuorumRequest, EnvelopeRequest};
    use kafka_protocol::protocol::Request;

    use super::*;

    fn response(ranges: &[(i16, i16, i16)]) -> Bytes {
        let mut frame = BytesMut::new();
        frame.put_i32(7);
        frame.put_i16(0);
        frame.put_i32(ranges.len() as i32);
        for (key, min, max) in ranges {
            frame.put_i16(*key);
            frame.put_i16(*min);
            frame.put_i16(*max);
        }
        frame.freeze()
    }

    #[test]
    fn the_newest_common_version_is_chosen() {
        let key = DescribeQuorumRequest::KEY;
        let request = DescribeQuorumRequest::default();
        for ((min, max), expected) in
            [((0, 0), Some(0)), ((0, 1), Some(1)), ((1, 2), Some(2)), ((2, 9), Some(2)), ((3, 9), None)]
        {
            let peer = PeerVersions::decode(response(&[(1, 4, 17), (key, min, max)]), 7).unwrap();
            assert_eq!(peer.choose(&request).ok(), expected, "{min} to {max}");
            let unsupported = NoCommonVersion { key: EnvelopeRequest::KEY, min: 0, max: 0 };
            assert_eq!(peer.choose(&EnvelopeRequest::default()), Err(unsupported));
        }
    }

    #[test]
    fn malformed_responses_are_rejected() {
        let frame = response(&[(1, 4, 17), (2, 1, 10)]);
        assert!(PeerVersions::decode(frame.clone(), 7).is_ok());
        assert!(matches!(PeerVersions::decode(frame.clone(), 8), Err(InvalidResponse::Correlation { .. })));
        for cut in 0..frame.len() {
            assert!(PeerVersions::decode(frame.slice(..cut), 7).is_err(), "a frame cut to {cut} bytes should fail");
        }
        let rejected = Bytes::from_static(&[0, 0, 0, 7, 0, 35, 0, 0, 0, 0]);
        assert!(matches!(PeerVersions::decode(rejected, 7), Err(InvalidResponse::Content(_))));
    }
}
