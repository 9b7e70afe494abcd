//! The metrics of share sessions, share partitions and dead letter queues.

use share::AcknowledgeType;
use telemetry::{Counter, Metric, Page, metrics};

use super::Delivery;
use super::dead_letter_queue::Counts;
use super::led_partition::LedPartition;

/// The counters of request handlers.
#[derive(Default)]
pub struct DeliveryCounters {
    /// Acknowledged offsets, by [`AcknowledgeType`].
    pub acknowledged: [Counter; AcknowledgeType::ALL.len()],
    pub evicted_sessions: Counter,
    pub fetches: Counter,
    pub failed_fetches: Counter,
    pub acknowledgements: Counter,
    pub failed_acknowledgements: Counter,
}

impl Delivery {
    pub fn write_metrics(&self, page: &mut Page) {
        let (sessions, partitions) = self.sessions.cache.lock().size();
        page.value(&metrics::SHARE_SESSIONS, sessions as f64);
        page.value(&metrics::SHARE_SESSION_PARTITIONS, partitions as f64);
        let counters = [
            (&metrics::SHARE_SESSION_EVICTIONS, &self.counters.evicted_sessions),
            (&metrics::SHARE_FETCH_REQUESTS, &self.counters.fetches),
            (&metrics::FAILED_SHARE_FETCH_REQUESTS, &self.counters.failed_fetches),
            (&metrics::SHARE_ACKNOWLEDGE_REQUESTS, &self.counters.acknowledgements),
            (&metrics::FAILED_SHARE_ACKNOWLEDGE_REQUESTS, &self.counters.failed_acknowledgements),
        ];
        counters.into_iter().for_each(|(metric, counter)| page.value(metric, counter.get() as f64));
        let mut family = page.family(&metrics::SHARE_RECORD_ACKNOWLEDGEMENTS);
        for kind in AcknowledgeType::ALL.into_iter().filter(|kind| *kind != AcknowledgeType::Gap) {
            family.add(&[("ackType", &format!("{kind:?}"))], self.counters.acknowledged[kind as usize].get() as f64);
        }
        self.write_partitions(page);
        self.write_dead_letter_queues(page);
    }

    fn write_partitions(&self, page: &mut Page) {
        type Value = fn(&LedPartition) -> Option<f64>;
        let values: [(&Metric, Value); 3] = [
            (&metrics::SHARE_IN_FLIGHT_RECORDS, |led| led.with_records(|records| records.in_flight() as f64)),
            (&metrics::SHARE_IN_FLIGHT_BATCHES, |led| led.with_records(|records| records.range_count() as f64)),
            (&metrics::SHARE_LOCK_TIMEOUTS, |led| Some(led.expired_locks.get() as f64)),
        ];
        let partitions: Vec<_> = self.partitions.read().values().cloned().collect();
        for (metric, value) in values {
            let mut family = page.family(metric);
            for (led, value) in partitions.iter().filter_map(|led| Some((led, value(led)?))) {
                let (topic, index) = (led.replica.id.topic.as_str(), led.key.partition.to_string());
                family.add(&[("group", &led.key.group), ("topic", topic), ("partition", &index)], value);
            }
        }
    }

    fn write_dead_letter_queues(&self, page: &mut Page) {
        type Value = fn(&Counts) -> u64;
        let values: [(&Metric, Value); 3] = [
            (&metrics::DEAD_LETTER_RECORDS, |counts| counts.records),
            (&metrics::DEAD_LETTER_REQUESTS, |counts| counts.requests),
            (&metrics::FAILED_DEAD_LETTER_REQUESTS, |counts| counts.failed_requests),
        ];
        let groups = self.dead_letter_queues.counts.lock().clone();
        for (metric, value) in values {
            let mut family = page.family(metric);
            groups.iter().for_each(|(group, counts)| family.add(&[("group", group)], value(counts) as f64));
        }
    }
}
