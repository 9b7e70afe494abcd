//! Remembers how well a connection's recent batches were compressed, for each topic.

use model::TopicId;
use model::batch::CompressionRatio;
use parking_lot::Mutex;

/// A connection keeps a separate ratio for this many topics. All further topics share one.
const MAX_TOPICS: usize = 64;

/// The compression ratios of one connection.
///
/// Each topic has its own ratio. Otherwise a few repetitive batches, such as heartbeats, would make the producer's
/// batches for all other topics look large. Connections share no ratio either, or one client whose batches inflate a
/// thousandfold would make the small writes of all others queue behind its own.
#[derive(Debug, Default)]
pub struct CompressionRatios(Mutex<Ratios>);

#[derive(Debug, Default)]
struct Ratios {
    /// The first topics whose batches have changed the default ratio.
    by_topic: Vec<(TopicId, CompressionRatio)>,
    /// The ratio of all other topics. It changes only once `by_topic` is full.
    shared: CompressionRatio,
}

impl CompressionRatios {
    /// Returns the ratio of the recent batches for a topic.
    pub fn of(&self, topic: TopicId) -> CompressionRatio {
        let ratios = self.0.lock();
        match ratios.by_topic.iter().find(|(id, _)| *id == topic) {
            Some((_, ratio)) => *ratio,
            None => ratios.shared,
        }
    }

    /// Learns from a batch, as [`CompressionRatio::note`] does.
    pub fn note(&self, topic: TopicId, batch_bytes: usize, decompressed_bytes: usize) {
        let mut ratios = self.0.lock();
        if let Some((_, ratio)) = ratios.by_topic.iter_mut().find(|(id, _)| *id == topic) {
            ratio.note(batch_bytes, decompressed_bytes);
            return;
        }
        let mut ratio = ratios.shared;
        ratio.note(batch_bytes, decompressed_bytes);
        if ratios.by_topic.len() == MAX_TOPICS {
            ratios.shared = ratio;
        } else if ratio != ratios.shared {
            ratios.by_topic.push((topic, ratio));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(number: usize) -> TopicId {
        TopicId::from_bytes((number as u128).to_be_bytes())
    }

    #[test]
    fn a_repetitive_topic_does_not_change_the_ratio_of_another() {
        let ratios = CompressionRatios::default();
        ratios.note(topic(1), 300, 300_000);
        assert_eq!(ratios.of(topic(1)).expand(100), 100_000);
        assert_eq!(ratios.of(topic(2)), CompressionRatio::default());
    }

    #[test]
    fn topics_beyond_the_limit_share_a_ratio() {
        let ratios = CompressionRatios::default();
        for number in 0..MAX_TOPICS {
            ratios.note(topic(number), 10_000, 100_000);
        }
        ratios.note(topic(1000), 10_000, 200_000);
        assert_eq!(ratios.of(topic(0)).expand(100), 1000);
        assert_eq!(ratios.of(topic(1001)).expand(100), 2000);
        assert_eq!(ratios.0.lock().by_topic.len(), MAX_TOPICS);
    }
}
