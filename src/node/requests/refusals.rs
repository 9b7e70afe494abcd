//! Names the likely cause when a client is refused, for [`host::refusals`].

use std::fmt::Display;
use std::net::SocketAddr;

use host::refusals::Client;
pub use host::refusals::Refusal;
use wire::own_fields::{RecentRefusal, RecentRefusals};
use wire::{HeaderError, Session};

use crate::client_ids::{client_id, is_request};
use crate::connection::Connection;

/// Notes a refusal.
pub fn note(refusal: Refusal, session: &Session, client_id: &str, reason: &dyn Display) {
    let peer = SocketAddr::new(session.peer, session.port);
    refusal.note(
        Client { listener: &session.listener, peer, principal: &session.principal.to_string(), client_id },
        reason,
    );
}

/// Records the refusal of an invalid length prefix. A client that speaks any other protocol also ends up here, because
/// its first bytes are read as a length.
pub fn of_size(connection: &Connection, received: &[u8], max_bytes: i32) {
    let session = connection.session();
    let Some((prefix, request)) = received.split_first_chunk::<4>() else { return };
    let other_protocol = match prefix {
        [0x16, 3, ..] => "the client speaks TLS, and this listener does not: check its security.protocol",
        b"GET " | b"POST" | b"HEAD" | b"PUT " | b"PRI " => {
            "the client speaks HTTP, and this is a port for Kafka clients"
        }
        b"PROX" | b"\r\n\r\n" => "a proxy sends the PROXY protocol, which is not supported: turn it off there",
        [0x80..=0xff, ..] => "the client does not speak Kafka's protocol",
        _ => {
            let is_logging_in = connection.request_max_bytes() == Some(max_bytes);
            let key = if is_logging_in { "sasl.server.max.receive.size" } else { "socket.request.max.bytes" };
            let reason = if request.is_empty() || is_request(request) {
                format!("a request of {} bytes exceeds {key}={max_bytes}", i32::from_be_bytes(*prefix))
            } else {
                format!("a request exceeds {key}={max_bytes}, or the client does not speak Kafka's protocol")
            };
            return note(Refusal::Size, session, client_id(request).unwrap_or_default(), &reason);
        }
    };
    note(Refusal::Protocol, session, "", &other_protocol);
}

pub(crate) fn of_header(session: &Session, request: &[u8], error: &HeaderError) {
    let (refusal, cause) = match error {
        HeaderError::Malformed => (Refusal::Malformed, "the client may not speak Kafka's protocol"),
        HeaderError::UnknownApi(_) => (Refusal::Version, "it may be meant for another listener"),
        HeaderError::UnknownVersion { .. } => {
            (Refusal::Version, "the client is too old, or set to a Kafka version that is too old or too new")
        }
    };
    if !is_request(request) {
        return note(refusal, session, "", &"a frame is no request: check the client's security.protocol");
    }
    note(refusal, session, client_id(request).unwrap_or_default(), &format_args!("{error}: {cause}"));
}

/// Returns the clients that were refused last. The caller must have the right to describe the cluster.
pub fn latest() -> RecentRefusals {
    let mut told = RecentRefusals::default();
    for kind in Refusal::ALL {
        told.refusals.extend(kind.latest().into_iter().map(|refused| RecentRefusal {
            timestamp: refused.at,
            count: refused.count as i64,
            address: refused.address.to_string(),
            principal: refused.principal,
            client_id: refused.client_id,
            reason: refused.reason,
            ..Default::default()
        }));
    }
    told
}
