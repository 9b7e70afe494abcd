//! When clients have last used each topic, in DescribeCluster.

use model::{Timestamp, TopicId, own_tags};

use super::OwnField;
use crate::schema;

schema! {
    /// Marks a Fetch request of a tool that only inspects records. Such a fetch is no use of the topic.
    message Scan versions 0-0, flexible 0+ {}

    /// Asks a broker when the topics were last used there.
    message TopicUseQuery versions 0-0, flexible 0+ {
        /// True to report also the topics that are needed although they may be idle.
        asks_for_needs: bool, 0+;
    }

    /// The response to a [`TopicUseQuery`]. It has only the topics that the client may describe.
    message TopicUseReport versions 0-0, flexible 0+ {
        /// The broker's wall clock. Subtract the other times from this one, because the client's clock may differ.
        now: Timestamp, 0+;
        /// The topics of which this broker has a replica, or has had one.
        topics: Vec<TopicTimes>, 0+;
        /// The topics that are needed although they may be idle, as far as this broker knows.
        needs: Vec<TopicNeed>, 0+;
        /// The number of partitions of `__consumer_offsets`; 0 if that topic does not exist.
        offsets_partitions: i32, 0+;
        /// The partitions of `__consumer_offsets` whose groups `needs` covers.
        covered_offsets_partitions: Vec<i32>, 0+;
        /// True if `needs` has the topics that keep their records for ever. Brokers of Ottla 0.7.0 leave them out.
        covers_permanent_topics: bool, 0+, tag 0;
    }

    /// The use of a topic on one broker.
    struct TopicTimes {
        /// The id of the topic.
        topic_id: TopicId, 0+;
        /// The number of the topic's replicas that are online on this broker.
        replicas: i32, 0+;
        /// The broker has noticed every use since this time.
        watched_since: Timestamp, 0+;
        /// The time of the last write that the broker knows of; -1 if there is none.
        last_write: Timestamp, 0+;
        /// The time of the last fetch by a consumer that the broker knows of; -1 if there is none.
        last_read: Timestamp, 0+;
    }

    /// A reason to keep a topic.
    struct TopicNeed {
        /// The id of the topic.
        topic_id: TopicId, 0+;
        /// The reason in plain words, such as `a rule protects it`.
        reason: String, 0+;
        /// True if the only reason that this broker knows is that the topic keeps its records for ever.
        is_only_permanent: bool, 0+, tag 0;
    }
}

impl OwnField for Scan {
    const TAG: i32 = own_tags::SCAN;
}

impl OwnField for TopicUseQuery {
    const TAG: i32 = own_tags::TOPIC_USE_QUERY;
}

impl OwnField for TopicUseReport {
    const TAG: i32 = own_tags::TOPIC_USE_REPORT;
}
