//! Reads and interprets the `client.id` of a request.

use model::NodeId;

/// Returns true if a frame starts with a plausible API key and version. Any other frame may hold credentials that a
/// client sent without a SASL handshake, so no part of it may be shown. Credentials never look like a key and a
/// version: they are either a Kerberos ticket, or text whose parts are separated by single zero bytes.
pub(crate) fn is_request(frame: &[u8]) -> bool {
    matches!(frame, [_, _, 0, 0..b' ', ..] | [0, 0..b' ', 0, _, ..])
}

/// Reads the client id, which follows the API key, version and correlation id in every request header.
pub fn client_id(request: &[u8]) -> Option<&str> {
    if !is_request(request) {
        return None;
    }
    let (length, rest) = request.get(8..)?.split_first_chunk()?;
    let length = usize::try_from(i16::from_be_bytes(*length)).ok()?;
    str::from_utf8(rest.get(..length)?).ok()
}

/// Returns the broker in a client id such as `broker-3-fetcher-0`, which Apache Kafka's followers send too.
pub fn broker_named_in(client_id: &str) -> Option<NodeId> {
    let (id, _) = client_id.strip_prefix("broker-")?.split_once('-')?;
    id.parse().ok().map(NodeId)
}
