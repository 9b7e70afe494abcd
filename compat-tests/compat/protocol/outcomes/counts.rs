//! What a load counts, and by how much a count may exceed Apache Kafka's. Less is better in each.

use std::fmt;

use anyhow::{Context, Result};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Count {
    /// Acknowledged records that cannot be read.
    Lost,
    /// Records that were stored more than once.
    Doubled,
    /// Records or requests that got an error.
    Refused,
    /// Waits of several seconds that ran out.
    ExpiredWaits,
    /// The fetches that a consumer needed.
    Requests,
    /// The syncs of segments, on all brokers.
    Syncs,
    /// What the leader has read from its files, or sent from them.
    KibRead,
    /// The size of the leader's segments.
    KibKept,
}

impl Count {
    const ALL: [Self; 8] = [
        Self::Lost,
        Self::Doubled,
        Self::Refused,
        Self::ExpiredWaits,
        Self::Requests,
        Self::Syncs,
        Self::KibRead,
        Self::KibKept,
    ];

    /// Returns the most that is no worse than Kafka's count.
    fn limit(self, kafka: u64) -> u64 {
        match self {
            Self::Lost | Self::Doubled | Self::Refused | Self::ExpiredWaits => kafka,
            Self::Requests | Self::KibKept => kafka + kafka / 10 + 2,
            // Which requests meet in a sync depends on timing.
            Self::Syncs => kafka + kafka / 2 + 20,
            // Ottla's cleaner reads a segment once more, to check it.
            Self::KibRead => kafka + kafka / 2 + 256,
        }
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Counts(Vec<(Count, u64)>);

impl Counts {
    pub fn with(mut self, count: Count, value: u64) -> Self {
        self.0.push((count, value));
        self
    }

    pub fn only(mut self, wanted: Count) -> Self {
        self.0.retain(|(count, _)| *count == wanted);
        self
    }

    /// Replaces each count with 1 if it is above 0.
    pub fn whether_any(self) -> Self {
        Self(self.0.into_iter().map(|(count, value)| (count, value.min(1))).collect())
    }

    pub fn are_all_zero(&self) -> bool {
        self.0.iter().all(|(_, value)| *value == 0)
    }

    fn get(&self, wanted: Count) -> Option<u64> {
        self.0.iter().find(|(count, _)| *count == wanted).map(|(_, value)| *value)
    }

    /// Returns the counts that exceed their margin, or that only one side has.
    pub fn worse_than(&self, kafka: &Self) -> Vec<Count> {
        let is_worse = |count: &Count| match (self.get(*count), kafka.get(*count)) {
            (Some(ours), Some(theirs)) => ours > count.limit(theirs),
            (ours, theirs) => ours != theirs,
        };
        Count::ALL.into_iter().filter(is_worse).collect()
    }

    /// Reads what `Display` writes.
    pub fn parse(text: &str) -> Result<Self> {
        let mut counts = Self::default();
        for pair in text.split(' ') {
            let (name, value) = pair.split_once('=').with_context(|| format!("`{pair}` has no value"))?;
            let count = Count::ALL.into_iter().find(|count| format!("{count:?}") == name);
            counts = counts.with(count.with_context(|| format!("`{name}` is no count"))?, value.parse()?);
        }
        Ok(counts)
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs = Vec::from_iter(self.0.iter().map(|(count, value)| format!("{count:?}={value}")));
        f.write_str(&pairs.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_is_worse_beyond_its_margin_or_if_one_side_lacks_it() {
        let kafka = Counts::parse("Lost=0 Requests=100").unwrap();
        let worse = |ours| Counts::parse(ours).unwrap().worse_than(&kafka);
        assert_eq!(worse("Lost=0 Requests=112"), []);
        assert_eq!(worse("Lost=1 Requests=113"), [Count::Lost, Count::Requests]);
        assert_eq!(worse("Requests=1 Syncs=0"), [Count::Lost, Count::Syncs]);
    }
}
