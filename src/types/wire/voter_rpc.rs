//! The only Ottla-specific API: messages between the voters of the metadata quorum, on the controller listeners.
//!
//! This API uses Kafka's request header, so it can share a listener with Kafka's APIs. ApiVersions does not list it,
//! because only Ottla's controllers send it. Apache Kafka's controllers use a different protocol among themselves, and
//! never share a quorum with Ottla's.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::client::InvalidResponse;
use crate::guard::Malformed;

/// The API key, far above those that Kafka uses.
const KEY: i16 = 0x4f74;

/// Wraps a message in a request frame, including the size prefix.
pub fn encode_request(correlation_id: i32, message: &[u8]) -> Bytes {
    let mut frame = BytesMut::with_capacity(message.len() + 16);
    frame.put_i32(message.len() as i32 + 10);
    frame.put_i16(KEY);
    frame.put_i16(0);
    frame.put_i32(correlation_id);
    frame.put_i16(-1);
    frame.put_slice(message);
    frame.freeze()
}

/// Extracts the correlation id and the message from a request frame. `frame` must not include the size prefix. Returns
/// `None` if the frame is not a request of this API.
pub fn decode_request(frame: &Bytes) -> Option<(i32, Bytes)> {
    let mut rest = frame.clone();
    let is_this_api = rest.try_get_i16() == Ok(KEY) && rest.try_get_i16() == Ok(0);
    let correlation_id = rest.try_get_i32().ok().filter(|_| is_this_api)?;
    let no_client_id = rest.try_get_i16() == Ok(-1);
    no_client_id.then_some((correlation_id, rest))
}

/// Wraps a message in a response frame, including the size prefix.
pub fn encode_response(correlation_id: i32, message: &[u8]) -> Bytes {
    let mut frame = BytesMut::with_capacity(message.len() + 8);
    frame.put_i32(message.len() as i32 + 4);
    frame.put_i32(correlation_id);
    frame.put_slice(message);
    frame.freeze()
}

/// Extracts the message from a response frame.
///
/// # Errors
/// The frame is truncated, or its correlation id does not match the request.
pub fn decode_response(mut frame: Bytes, correlation_id: i32) -> Result<Bytes, InvalidResponse> {
    let found = frame.try_get_i32().map_err(|_| Malformed::Truncated)?;
    if found == correlation_id {
        Ok(frame)
    } else {
        Err(InvalidResponse::Correlation { expected: correlation_id, found })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_and_responses_round_trip() {
        let frame = encode_request(7, b"would you").slice(4..);
        assert_eq!(decode_request(&frame), Some((7, Bytes::from_static(b"would you"))));
        let frame = encode_response(7, b"yes").slice(4..);
        assert_eq!(decode_response(frame.clone(), 7).unwrap(), "yes");
        assert!(decode_response(frame, 8).is_err());
        assert!(decode_response(Bytes::from_static(b"ab"), 8).is_err());
    }

    #[test]
    fn other_frames_are_not_decoded_as_requests() {
        let frame = encode_request(7, b"x").slice(4..);
        for cut in 0..10 {
            assert_eq!(decode_request(&frame.slice(..cut)), None, "{cut} bytes");
        }
        assert_eq!(decode_request(&Bytes::from_static(&[0, 18, 0, 3, 0, 0, 0, 9, 0xff, 0xff])), None);
    }
}
