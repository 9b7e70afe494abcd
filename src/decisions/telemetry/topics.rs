//! The traffic of each topic (`BrokerTopicStats`, `BrokerTopicMetrics`).

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::{Counter, RemoteMetrics, TopicClients};

/// The traffic of one topic on this broker.
#[derive(Debug, Default)]
pub struct TopicMetrics {
    /// The number of records received from clients.
    pub messages_in: Counter,
    /// Record bytes received from clients.
    pub bytes_in: Counter,
    /// Record bytes sent to clients.
    pub bytes_out: Counter,
    /// Appends by clients, one for each partition of a request.
    pub produce_requests: Counter,
    /// Client appends that failed.
    pub failed_produce_requests: Counter,
    /// Reads by clients and followers, one for each partition of a request.
    pub fetch_requests: Counter,
    /// Reads that failed.
    pub failed_fetch_requests: Counter,
    /// Bytes of batches that were too large.
    pub bytes_rejected: Counter,
    /// The clients that write to the topic.
    pub producers: TopicClients,
    /// The clients that read from the topic. Only their bytes are counted, not their records.
    pub consumers: TopicClients,
    /// The traffic with remote storage.
    pub remote: RemoteMetrics,
}

/// The traffic of all topics with partitions on this broker.
#[derive(Debug, Default)]
pub struct BrokerTopicMetrics {
    topics: Mutex<Topics>,
    /// Record bytes received from other brokers.
    pub replication_bytes_in: Counter,
    /// Record bytes sent to other brokers.
    pub replication_bytes_out: Counter,
}

#[derive(Debug, Default)]
struct Topics {
    present: BTreeMap<String, Arc<TopicMetrics>>,
    /// The totals of topics that no longer have a partition on this broker.
    ended: TopicMetrics,
}

impl TopicMetrics {
    /// Returns the counters, in the order of the fields, without those of `remote`.
    pub fn counters(&self) -> [&Counter; 8] {
        [
            &self.messages_in,
            &self.bytes_in,
            &self.bytes_out,
            &self.produce_requests,
            &self.failed_produce_requests,
            &self.fetch_requests,
            &self.failed_fetch_requests,
            &self.bytes_rejected,
        ]
    }

    fn add(&self, other: &Self) {
        for (sum, counter) in self.counters().into_iter().zip(other.counters()) {
            sum.add(counter.get());
        }
        for (sum, counter) in self.remote.counters().into_iter().zip(other.remote.counters()) {
            sum.add(counter.get());
        }
    }
}

impl Topics {
    /// Removes the topics that no longer have a partition on this broker, and adds their counters to `ended`.
    fn remove_unused(&mut self) {
        self.present.retain(|_, metrics| {
            let is_present = Arc::strong_count(metrics) > 1;
            if !is_present {
                self.ended.add(metrics);
            }
            is_present
        });
    }
}

impl BrokerTopicMetrics {
    /// Returns the counters of a topic. Each of its partitions holds a reference to them.
    pub fn of(&self, topic: &str) -> Arc<TopicMetrics> {
        let mut topics = self.topics.lock();
        if let Some(metrics) = topics.present.get(topic) {
            return metrics.clone();
        }
        // Remove unused topics here as well as in `collect`, because the metrics may never be scraped. A removal scans
        // all topics. To amortize that cost, run it only when the topic count is a power of two.
        if topics.present.len().is_power_of_two() {
            topics.remove_unused();
        }
        topics.present.entry(topic.to_owned()).or_default().clone()
    }

    /// Returns the counters of each topic, and their sums. Topics that no longer have a partition on this broker are
    /// dropped, but still count towards the sums, which therefore never decrease.
    pub fn collect(&self) -> (Vec<(String, Arc<TopicMetrics>)>, TopicMetrics) {
        let mut guard = self.topics.lock();
        guard.remove_unused();
        let Topics { present, ended } = &*guard;
        let sums = TopicMetrics::default();
        sums.add(ended);
        present.values().for_each(|metrics| sums.add(metrics));
        (present.iter().map(|(topic, metrics)| (topic.clone(), metrics.clone())).collect(), sums)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_topic_still_counts_in_the_sums() {
        let metrics = BrokerTopicMetrics::default();
        let (a, b) = (metrics.of("a"), metrics.of("b"));
        a.bytes_in.add(5);
        b.bytes_in.add(7);
        let bytes = |(topics, sums): (Vec<(String, Arc<TopicMetrics>)>, TopicMetrics)| {
            let topics: Vec<_> = topics.iter().map(|(name, it)| format!("{name} {}", it.bytes_in.get())).collect();
            (topics.join(", "), sums.bytes_in.get())
        };
        assert_eq!(bytes(metrics.collect()), ("a 5, b 7".to_owned(), 12));
        drop(a);
        assert_eq!(bytes(metrics.collect()), ("b 7".to_owned(), 12));
        metrics.of("a").bytes_in.add(1);
        assert_eq!(bytes(metrics.collect()).1, 13);
    }

    #[test]
    fn removed_topics_do_not_accumulate_without_scrapes() {
        let metrics = BrokerTopicMetrics::default();
        for number in 0..100 {
            metrics.of(&format!("topic-{number}")).bytes_in.add(1);
        }
        assert_eq!(metrics.topics.lock().present.len(), 1);
        assert_eq!(metrics.collect().1.bytes_in.get(), 100);
    }
}
