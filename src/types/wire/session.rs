//! The session of a client (Kafka's `Session`, and the part of `RequestContext` that is the same for all requests of a
//! connection).

use std::any::Any;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, OnceLock};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages::DefaultPrincipalData;
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use model::{ErrorCode, KafkaPrincipal, SecurityProtocol, UserGroups, cut, own_tags};
use sorting::Collect as _;

use crate::own_fields::{self, OwnField};

/// The name and the version of a client's software are each truncated to this many bytes.
const MAX_SOFTWARE: usize = 200;

/// The identity and state of a connection's client. After authentication, the connection switches to a copy of its
/// session with the new principal. Requests in flight keep the old session.
#[derive(Clone, Debug)]
pub struct Session {
    /// The address of the client.
    pub peer: IpAddr,
    /// The name of the listener, such as `PLAINTEXT`.
    pub listener: Arc<str>,
    /// The security protocol of the listener.
    pub protocol: SecurityProtocol,
    /// The principal of the client.
    pub principal: KafkaPrincipal,
    /// The groups that the client's token names.
    pub groups: UserGroups,
    /// True if the client authenticated with a delegation token.
    pub is_token_authenticated: bool,
    /// True if a broker forwarded the request; `protocol` then describes the broker's connection, not the client's.
    pub is_forwarded: bool,
    /// True once a request has failed with NOT_CONTROLLER. The flag matters only for forwarded requests, where it makes
    /// the whole Envelope fail with that error. Each forwarded request has its own session.
    pub got_not_controller: Arc<AtomicBool>,
    /// The reason why a request could not be forwarded to the active controller. The client gets this error instead of
    /// NOT_CONTROLLER. The field is set on a copy of the session, so it does not affect other requests.
    pub forwarding_error: Option<ErrorCode>,
    /// True for requests that a node sends to itself: they are always authorized.
    pub is_own: bool,
    /// Number of partitions that this connection's delayed fetches are waiting on.
    pub delayed_partitions: Arc<AtomicUsize>,
    /// Tracks this connection's requests to partitions whose leader is cut off from its cluster.
    pub stale_leader: Arc<crate::StaleLeader>,
    /// Tracks this connection's Produce requests that wait for a sync.
    pub sync_waits: Arc<crate::SyncWaits>,
    /// The port of the client's connection; 0 if it is unknown.
    pub port: u16,
    /// The name and version of the client's software (KIP-511), see [`Session::software`].
    pub software: Arc<OnceLock<(String, String)>>,
    /// True if the connection's last request was a follower fetch, which is exempt from client quotas.
    pub is_follower: Arc<AtomicBool>,
    /// The batches that the client has yet to retry.
    pub rejected_batches: Arc<crate::RejectedBatches>,
    /// How well the client's recent batches were compressed.
    pub compression_ratios: Arc<crate::CompressionRatios>,
    /// A guard that ends the share sessions that the connection has opened. It is dropped with the connection.
    pub share_sessions: Arc<OnceLock<Box<dyn Any + Send + Sync>>>,
}

impl Session {
    /// Returns the session of a client that is not authenticated.
    pub fn new(peer: IpAddr, listener: Arc<str>, protocol: SecurityProtocol) -> Self {
        Self {
            peer,
            listener,
            protocol,
            principal: KafkaPrincipal::anonymous(),
            groups: UserGroups::default(),
            is_token_authenticated: false,
            is_forwarded: false,
            got_not_controller: Arc::default(),
            forwarding_error: None,
            is_own: false,
            stale_leader: Arc::default(),
            sync_waits: Arc::default(),
            delayed_partitions: Arc::default(),
            port: 0,
            software: Arc::default(),
            is_follower: Arc::default(),
            rejected_batches: Arc::default(),
            compression_ratios: Arc::default(),
            share_sessions: Arc::default(),
        }
    }

    /// Stores the client's software name and version from an ApiVersions request. Only the first call has an effect.
    pub fn set_software(&self, name: &str, version: &str) {
        self.software.get_or_init(|| (cut(name, MAX_SOFTWARE).to_owned(), cut(version, MAX_SOFTWARE).to_owned()));
    }

    /// Returns the name and version of the client's software; empty if it did not send them.
    pub fn software(&self) -> (&str, &str) {
        self.software.get().map_or(("", ""), |(name, version)| (name, version))
    }

    /// Returns the client's address in Java's format, which ACLs and tools use.
    pub fn host(&self) -> String {
        java_address(self.peer)
    }
}

/// Formats an address as Java does (`InetAddress.getHostAddress`).
pub fn java_address(address: IpAddr) -> String {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|segment| format!("{segment:x}")).join(":"),
    }
}

crate::schema! {
    /// The groups of a principal. A controller that does not know this field grants none of the groups' rights.
    message PrincipalGroups versions 0-0, flexible 0+ {
        names: Vec<String>, 0+;
        are_one_text: bool, 0+, tag 0;
        are_left_out: bool, 0+, tag 1;
    }
}

impl OwnField for PrincipalGroups {
    const TAG: i32 = own_tags::PRINCIPAL_GROUPS;
}

/// Encodes the principal of a session for an Envelope, as `DefaultKafkaPrincipalBuilder` does: two bytes of version,
/// then `DefaultPrincipalData`.
///
/// # Errors
/// The type or name is too long.
pub fn encode_principal(session: &Session) -> Result<Bytes, String> {
    let principal = &session.principal;
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let mut data = DefaultPrincipalData::default()
        .with_type(text(&principal.principal_type))
        .with_name(text(&principal.name))
        .with_token_authenticated(session.is_token_authenticated);
    if !session.groups.is_empty() {
        let groups = PrincipalGroups {
            names: session.groups.names.iter().cloned().collect(),
            are_one_text: session.groups.are_one_text,
            are_left_out: session.groups.are_left_out,
            ..Default::default()
        };
        own_fields::insert(&mut data.unknown_tagged_fields, &groups);
    }
    let mut bytes = BytesMut::with_capacity(32);
    bytes.put_i16(0);
    data.encode(&mut bytes, 0).map_err(|error| error.to_string())?;
    Ok(bytes.freeze())
}

/// A special version number for the principal in an Envelope, with the same layout as version 0. Only a controller that
/// applies ACLs to a user's groups accepts this version. Other controllers reject the request.
const ONLY_WITH_GROUPS: i16 = 0x4f00;

/// Changes the version of an encoded principal, so that a controller that does not know about user groups rejects the
/// request. Use it if an ACL denies something to one of the user's groups, because such a controller would ignore that
/// ACL.
pub fn insist_on_groups(principal: &[u8]) -> Bytes {
    [&ONLY_WITH_GROUPS.to_be_bytes(), principal.get(2..).unwrap_or_default()].concat().into()
}

/// Decodes the principal of an Envelope, whether it was authenticated with a delegation token, and its groups.
/// Returns `None` if the data is malformed or has an unknown version.
pub fn decode_principal(mut bytes: Bytes) -> Option<(KafkaPrincipal, bool, UserGroups)> {
    if ![0, ONLY_WITH_GROUPS].contains(&bytes.try_get_i16().ok()?) {
        return None;
    }
    let data = DefaultPrincipalData::decode(&mut bytes, 0).ok()?;
    let principal = KafkaPrincipal { principal_type: data._type.to_string(), name: data.name.to_string() };
    let groups: PrincipalGroups = own_fields::get(&data.unknown_tagged_fields).unwrap_or_default();
    let groups = UserGroups {
        names: groups.names.collect_set().into(),
        are_one_text: groups.are_one_text,
        are_left_out: groups.are_left_out,
    };
    Some((principal, data.token_authenticated, groups))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_written_as_in_java() {
        let host = |address: &str| Session::new(address.parse().unwrap(), "A".into(), SecurityProtocol::Ssl).host();
        assert_eq!(host("10.0.0.7"), "10.0.0.7");
        assert_eq!(host("::ffff:10.0.0.7"), "10.0.0.7");
        assert_eq!(host("fe80::a0:1"), "fe80:0:0:0:0:0:a0:1");
    }

    #[test]
    fn principals_are_encoded_as_in_apache_kafka() {
        let session = Session::new([10, 0, 0, 7].into(), "A".into(), SecurityProtocol::Ssl);
        let encoded = encode_principal(&session).unwrap();
        assert_eq!(encoded[..], b"\0\0\x05User\x0aANONYMOUS\0\0"[..]);
        assert_eq!(
            decode_principal(encoded.clone()),
            Some((KafkaPrincipal::anonymous(), false, UserGroups::default()))
        );
        assert_eq!(decode_principal(encoded.slice(..9)), None);
        assert_eq!(decode_principal(Bytes::from_static(b"\0\x01\x05User\x02a\0\0")), None);
    }

    #[test]
    fn long_software_names_are_truncated() {
        let session = Session::new([10, 0, 0, 7].into(), "A".into(), SecurityProtocol::Ssl);
        let long = "x".repeat(30_000);
        session.set_software(&long, &long);
        let (name, version) = session.software();
        assert_eq!((name.len(), version.len()), (200, 200));
    }
}
