//! The traffic of a broker's clients, in DescribeCluster. Rates are bytes per second, without replication.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use model::own_tags;
use sorting::Order as _;

use super::OwnField;
use crate::schema;

schema! {
    /// Asks a broker for its traffic.
    message TrafficQuery versions 0-0, flexible 0+ {
        /// True to report the partitions and clients of all topics.
        has_all_topics: bool, 0+;
        /// Otherwise the topic to report; empty for none.
        topic: String, 0+;
    }

    /// The response to a [`TrafficQuery`].
    message TrafficReport versions 0-0, flexible 0+ {
        /// False if the client may not describe the cluster. The totals and the clients are then left out.
        has_totals: bool, 0+;
        /// The rate of all writes to the broker.
        bytes_in: i64, 0+;
        /// The rate of all reads from the broker.
        bytes_out: i64, 0+;
        /// The topics that the client has asked for, and may describe.
        topics: Vec<TopicRates>, 0+;
        /// The busiest producers.
        producers: Vec<ClientBytes>, 0+;
        /// The busiest consumers.
        consumers: Vec<ClientBytes>, 0+, tag 0;
    }

    /// The traffic of a topic.
    struct TopicRates {
        /// The name.
        name: String, 0+;
        /// The replicas on this broker that are leaders, and the followers from which consumers read.
        replicas: Vec<ReplicaRates>, 0+;
    }

    /// The traffic of a replica in its current role.
    struct ReplicaRates {
        /// The partition number.
        partition: i32, 0+;
        /// False for a follower.
        is_leader: bool, 0+;
        /// The rate of writes.
        bytes_in: i64, 0+;
        /// The rate of reads.
        bytes_out: i64, 0+;
        /// The part of `bytes_out` that goes to consumers which choose a replica by their rack, and are in this
        /// broker's rack.
        bytes_out_by_rack: i64, 0+;
        /// The time over which the rates above are averaged.
        measured_ms: i64, 0+;
        /// The rate of writes in the last seconds.
        recent_bytes_in: i64, 0+;
    }

    /// What a client has written or read. Strings are truncated to a few hundred bytes.
    struct ClientBytes {
        /// The principal.
        principal: String, 0+;
        /// The `client.id`.
        client_id: String, 0+;
        /// The address.
        host: String, 0+;
        /// The total size of the client's batches in the last `measured_ms`. We report a size and not a rate, so that
        /// the values of several brokers can be added up. If a leader has moved from one broker to another, adding
        /// their rates could count the same traffic twice.
        bytes: i64, 0+;
        /// The time in which they were counted.
        measured_ms: i64, 0+;
        /// Its busiest few topics, of those that the requester may describe.
        topics: Vec<String>, 0+;
    }
}

impl ClientBytes {
    const MAX_TOPICS: usize = 3;

    /// Returns the rate.
    pub fn per_second(&self) -> i64 {
        self.bytes.saturating_mul(1_000) / self.measured_ms.max(1)
    }

    /// Adds up what each client has exchanged with several topics or brokers, and returns the `count` busiest clients.
    pub fn busiest(mut parts: Vec<Self>, count: usize) -> Vec<Self> {
        parts.order_by_key(|part| Reverse(part.bytes));
        let mut sums = BTreeMap::<_, Self>::new();
        for part in &parts {
            let client = (&part.principal, &part.client_id, &part.host);
            let sum = sums.entry(client).or_insert_with(|| Self { bytes: 0, ..part.clone() });
            sum.bytes = sum.bytes.saturating_add(part.bytes);
            sum.measured_ms = sum.measured_ms.max(part.measured_ms);
            for topic in &part.topics {
                if sum.topics.len() < Self::MAX_TOPICS && !sum.topics.contains(topic) {
                    sum.topics.push(topic.clone());
                }
            }
        }
        let mut busiest = Vec::from_iter(sums.into_values());
        busiest.order_by_key(|sum| Reverse(sum.per_second()));
        busiest.truncate(count);
        busiest
    }
}

impl OwnField for TrafficQuery {
    const TAG: i32 = own_tags::TRAFFIC_QUERY;
}

impl OwnField for TrafficReport {
    const TAG: i32 = own_tags::TRAFFIC_REPORT;
}
