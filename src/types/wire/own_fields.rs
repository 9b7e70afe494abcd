//! Ottla-specific tagged fields (KIP-482) in Kafka's responses, for information that Kafka's protocol cannot report.
//!
//! To ask for such a field, a client adds an empty field with the same tag to its request ([`request`]). Apache Kafka
//! ignores the empty field, and other clients ignore tags that they do not know.

mod clients;
mod connected;
mod healing;
mod peers;
mod recent;
mod registry;
mod space;
mod topic_use;
mod traffic;
mod troubles;

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use model::{Timestamp, own_tags};
use sorting::Collect as _;

pub use self::clients::*;
pub use self::connected::*;
pub use self::healing::*;
pub use self::peers::*;
pub use self::recent::*;
pub use self::registry::*;
pub use self::space::*;
pub use self::topic_use::*;
pub use self::traffic::*;
pub use self::troubles::*;
use crate::schema;
use crate::schema::{Message, Tags};

/// The unknown tagged fields of a message, as the `kafka-protocol` crate stores them.
pub type TaggedFields = BTreeMap<i32, Bytes>;

/// A message that is sent as a tagged field.
pub trait OwnField: Message {
    /// The tag, from the table in [`own_tags`].
    const TAG: i32;
}

schema! {
    /// Asks, in a DescribeQuorum request, for a high watermark that a majority of the voters has just confirmed.
    message ConfirmedQuorum versions 0-0, flexible 0+ {}

    /// The history of a group: why it rebalanced. The responses of the APIs that describe groups carry this field for
    /// each group.
    message GroupHistory versions 0-0, flexible 0+ {
        /// The latest events, oldest first.
        events: Vec<GroupEvent>, 0+;
    }

    /// A change to a group. Strings are truncated to a few hundred bytes.
    struct GroupEvent {
        /// The time of the change, by the coordinator's wall clock.
        timestamp: Timestamp, 0+;
        /// The member that caused it; empty if none did.
        member_id: String, 0+;
        /// The `client.id` of the member.
        client_id: String, 0+;
        /// The address of the member, formatted as in DescribeGroups: `/127.0.0.1`.
        client_host: String, 0+;
        /// The change in plain words. It may end with the reason that the client gave (KIP-800).
        reason: String, 0+;
        /// The first few topics of a new subscription, limited to those that the requester is authorized to describe.
        topics: Vec<String>, 0+;
        /// The number of subscribed topics not listed in `topics`.
        more_topics: i32, 0+;
    }

    /// Says whether a response with all offsets of a group has left out topics that the client may not describe.
    /// OffsetFetch and DescribeShareGroupOffsets responses carry this field for each group.
    message OmittedTopics versions 0-0, flexible 0+ {
        /// True if it has left out at least one.
        has_any: bool, 0+;
    }

    /// The clients that write to a topic. A DescribeProducers response carries this field for each topic. The field
    /// covers only writes to partitions that the responding broker leads or used to lead.
    message TopicProducers versions 0-0, flexible 0+ {
        /// The clients, in no particular order.
        producers: Vec<TopicProducer>, 0+;
    }

    /// A client that writes to a topic. Strings are truncated to a few hundred bytes.
    struct TopicProducer {
        /// The `client.id`.
        client_id: String, 0+;
        /// The client's address, such as `127.0.0.1`.
        client_host: String, 0+;
        /// The client's principal, such as `User:alice`.
        principal: String, 0+;
        /// The number of records that the client wrote in the last `interval_ms`.
        records: i64, 0+;
        /// The total size of the batches with those records, as sent.
        bytes: i64, 0+;
        /// The window over which `records` and `bytes` were counted, about a minute.
        interval_ms: i64, 0+;
        /// The time of the client's last write, by the broker's wall clock.
        last_write: Timestamp, 0+;
    }

    /// The part of a partition that is in remote storage (KIP-405). A DescribeLogDirs response carries this field for
    /// each partition of a tiered topic that the responding broker leads.
    message RemoteLog versions 0-0, flexible 0+ {
        /// The size of the remote segments, before any compression; -1 until the leader has read their metadata.
        size_bytes: i64, 0+;
        /// The first offset on the leader's disk.
        local_start_offset: i64, 0+;
        /// The number of sealed segments that are not copied yet.
        copy_lag_segments: i64, 0+;
        /// The size of those segments.
        copy_lag_bytes: i64, 0+;
        /// What keeps failing, in plain words; empty if nothing does.
        failure: String, 0+;
        /// How long it has been failing.
        failing_ms: i64, 0+;
    }
}

impl GroupEvent {
    /// Formats the reason, followed by the subscribed topics if there are any.
    pub fn text(&self) -> String {
        let more = (self.more_topics > 0).then(|| format!("{} more", self.more_topics));
        let topics: Vec<&str> = self.topics.iter().map(String::as_str).chain(more.as_deref()).collect();
        if topics.is_empty() { self.reason.clone() } else { format!("{}; topics: {}", self.reason, topics.join(", ")) }
    }
}

impl OwnField for ConfirmedQuorum {
    const TAG: i32 = own_tags::CONFIRMED_QUORUM;
}

impl OwnField for GroupHistory {
    const TAG: i32 = own_tags::GROUP_HISTORY;
}

impl OwnField for OmittedTopics {
    const TAG: i32 = own_tags::OMITTED_TOPICS;
}

impl OwnField for TopicProducers {
    const TAG: i32 = own_tags::TOPIC_PRODUCERS;
}

impl OwnField for RemoteLog {
    const TAG: i32 = own_tags::REMOTE_LOG;
}

/// Returns the tagged fields that a client sends to ask for `T`.
pub fn request<T: OwnField>() -> TaggedFields {
    [(T::TAG, Bytes::new())].collect_map()
}

/// Returns true if a request's tagged fields ask for `T`.
pub fn is_requested<T: OwnField>(fields: &TaggedFields) -> bool {
    fields.contains_key(&T::TAG)
}

/// Adds `value` to the fields of a response.
pub fn insert<T: OwnField>(fields: &mut TaggedFields, value: &T) {
    let mut bytes = BytesMut::new();
    // Omit the field if encoding fails. Only an overlong string can cause that, and callers truncate their strings.
    if value.encode_body(&mut bytes, 0).is_ok() {
        fields.insert(T::TAG, bytes.freeze());
    }
}

/// Returns tagged fields that consist of `value`.
pub fn with<T: OwnField>(value: &T) -> TaggedFields {
    let mut fields = TaggedFields::new();
    insert(&mut fields, value);
    fields
}

/// Returns the field `T` of a response; `None` if the broker did not send it, or it is malformed.
pub fn get<T: OwnField>(fields: &TaggedFields) -> Option<T> {
    T::decode_body(&mut fields.get(&T::TAG)?.clone(), 0).ok()
}

/// Adds `value` to the unknown tags of one of [`crate::messages`].
pub fn insert_tag<T: OwnField>(tags: &mut Tags, value: &T) {
    for (tag, bytes) in with(value) {
        tags.insert(tag as u32, bytes);
    }
}

/// As [`get`], for the unknown tags of one of [`crate::messages`].
pub fn get_tag<T: OwnField>(tags: &Tags) -> Option<T> {
    T::decode_body(&mut tags.get(&(T::TAG as u32))?.clone(), 0).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::guard::{Field, Kind};
    use crate::{control_shapes, request_shapes, response_shapes, tool_response_shapes};

    /// Returns the highest tag in a layout of Kafka's, at any depth.
    fn highest_tag(fields: &[Field]) -> u32 {
        let mut highest = 0;
        for field in fields {
            let nested = match field.kind {
                Kind::Group(nested) | Kind::Nullable(nested) | Kind::ArrayOf(&Kind::Group(nested)) => nested,
                _ => &[],
            };
            highest = highest.max(field.tag.unwrap_or(0)).max(highest_tag(nested));
        }
        highest
    }

    #[test]
    fn no_tag_collides_with_another_or_with_those_of_kafka() {
        let shapes = [request_shapes::ALL, response_shapes::ALL, tool_response_shapes::ALL, control_shapes::ALL];
        let of_kafka = shapes.concat().iter().map(|(_, shape)| highest_tag(shape.fields)).max().unwrap();
        assert!(of_kafka > 0, "Kafka's tags should be found");
        // This leaves room for Kafka's later releases, and for its records, whose tags also count up from 0.
        let reserved = 0..=of_kafka + 10_000;
        let mut names = BTreeMap::new();
        for (name, tag) in own_tags::ALL {
            assert!(!reserved.contains(&u32::try_from(*tag).unwrap()), "{name} is too close to Kafka's tags");
            assert_eq!(names.insert(tag, name), None, "{name} has the tag of another field");
        }
    }

    #[test]
    fn a_field_round_trips_and_a_malformed_one_is_ignored() {
        let event = GroupEvent { reason: "left".to_owned(), timestamp: Timestamp(7), ..GroupEvent::default() };
        let history = GroupHistory { events: vec![event], ..GroupHistory::default() };
        let mut fields = request::<GroupHistory>();
        assert!(is_requested::<GroupHistory>(&fields) && !is_requested::<TopicProducers>(&fields));
        assert_eq!(get::<GroupHistory>(&fields), None, "the empty field of a request should not decode");
        insert(&mut fields, &history);
        assert_eq!(get(&fields), Some(history));
        fields.insert(GroupHistory::TAG, Bytes::from_static(&[0xff, 0xff, 0xff, 0xff, 0x0f]));
        assert_eq!(get::<GroupHistory>(&fields), None);
    }
}
