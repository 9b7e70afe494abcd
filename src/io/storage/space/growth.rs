//! Finds the topics that are filling a file system. Does no I/O.
//!
//! A topic's past growth counts for less as more bytes are written to the logs, not as time passes. So when the
//! producers of the fastest-growing topic are refused, that topic still counts as the fastest. A slow topic takes its
//! place only after using a comparable amount of space.
//!
//! Only growth above a topic's recent peak size counts. Refilling the space that its retention or compaction has just
//! freed is not growth.

use std::collections::{BTreeMap, BTreeSet};

use model::{InternalTopic, TopicName};
use sorting::Order as _;

/// A topic with a smaller share of the growth never counts as one of the fastest.
const MIN_SHARE: f64 = 0.1;
/// A topic's peak size fades this many times more slowly than its growth.
const PEAK_HALF_LIVES: f64 = 8.0;
/// The number of topics in reports.
const LISTED: usize = 5;
/// Reports leave out a topic with a smaller share.
const MIN_LISTED_SHARE: f64 = 0.01;

/// A topic that fills a file system.
#[derive(Clone, Debug, PartialEq)]
pub struct GrowingTopic {
    /// Its name.
    pub name: TopicName,
    /// The size of its logs there, in bytes.
    pub size: u64,
    /// Its part of the recent growth, from 0 to 1.
    pub share: f64,
}

#[derive(Debug, Default)]
pub(super) struct Growth {
    topics: BTreeMap<TopicName, GrowingTopic>,
    /// What each topic has freed lately, in bytes.
    freed: BTreeMap<TopicName, u64>,
    pub fastest: BTreeSet<TopicName>,
}

impl Growth {
    /// Updates each topic's share of the recent growth, from the current sizes of all topics. The first call after a
    /// startup counts their whole sizes as growth.
    ///
    /// The weight of earlier growth halves each time the logs grow by `half_life` bytes. `is_refusing` is true while
    /// the producers of the fastest-growing topics are refused. Such a topic then keeps counting as one of the fastest
    /// until it shrinks.
    pub fn update(&mut self, sizes: BTreeMap<TopicName, u64>, half_life: u64, is_refusing: bool) {
        let earlier = std::mem::take(&mut self.topics);
        let size_before = |name: &TopicName| earlier.get(name).map_or(0, |topic| topic.size);
        let freed = std::mem::take(&mut self.freed);
        let peak = |name: &TopicName| size_before(name) + freed.get(name).unwrap_or(&0);
        let all_growth: u64 = sizes.iter().map(|(name, size)| size.saturating_sub(peak(name))).sum();
        let kept = 0.5_f64.powf(all_growth as f64 / half_life.max(1) as f64);
        self.fastest.retain(|name| is_refusing && sizes.get(name).is_some_and(|size| *size > size_before(name) / 2));

        for (name, size) in sizes {
            let before = size_before(&name);
            let mut share = kept * earlier.get(&name).map_or(0.0, |topic| topic.share);
            if size > peak(&name) {
                share += (1.0 - kept) * (size - peak(&name)) as f64 / all_growth as f64;
            } else if size < before {
                share *= size as f64 / before as f64;
            }
            // A topic that was emptied starts afresh.
            let below_peak = peak(&name).saturating_sub(size).min(size);
            if below_peak > 0 {
                self.freed.insert(name.clone(), (below_peak as f64 * kept.powf(1.0 / PEAK_HALF_LIVES)) as u64);
            }
            self.topics.insert(name.clone(), GrowingTopic { name, size, share });
        }

        let highest = self.topics.values().map(|topic| topic.share).fold(0.0, f64::max);
        for topic in self.topics.values() {
            let is_fast = topic.share >= MIN_SHARE.max(highest / 2.0);
            if is_fast && InternalTopic::named_or_schemas(&topic.name).is_none() {
                self.fastest.insert(topic.name.clone());
            }
        }
    }

    /// Returns the topics that have grown most, with shares that are relative to the growth of all.
    pub fn leading(&self) -> Vec<GrowingTopic> {
        let all: f64 = self.topics.values().map(|topic| topic.share).sum();
        let mut leading = Vec::new();
        for topic in self.topics.values().filter(|topic| topic.share > MIN_LISTED_SHARE * all) {
            leading.push(GrowingTopic { share: topic.share / all, ..topic.clone() });
        }
        leading.order_by(|one, other| other.share.total_cmp(&one.share));
        leading.truncate(LISTED);
        leading
    }
}
