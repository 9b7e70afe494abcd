//! How a topic loses records on purpose: by compaction, by their age, or by DeleteRecords.

use seed::Dice;

use crate::dice::Draw;

#[derive(Clone, Copy, Debug, Default)]
pub struct Cleanup {
    pub compacts: bool,
    /// True if `delete.retention.ms` is so short that compaction removes tombstones and markers within a run.
    pub forgets_deletions: bool,
    /// `retention.ms`, if records expire within a run.
    pub retention_ms: Option<i64>,
    /// True if a client deletes records.
    pub is_trimmed: bool,
}

impl Cleanup {
    /// Draws the cleanup of the checked topic. About half of them keep all records. A tiered one cannot be compacted.
    pub fn draw(dice: &mut Dice, has_store: bool) -> Self {
        let compacts = !has_store && dice.one_in(3);
        Self {
            compacts,
            forgets_deletions: compacts && dice.one_in(2),
            retention_ms: dice.pick(&[10_000, 25_000].map(Some)).filter(|_| dice.one_in(5)),
            is_trimmed: dice.one_in(4),
        }
    }

    /// Returns the cleanup of a topic that the brokers create.
    pub fn of_internal(topic: &str) -> Self {
        Self { compacts: matches!(topic, "__consumer_offsets" | "__transaction_state" | "_schemas"), ..Self::default() }
    }

    /// Returns the configs of a topic with this cleanup.
    pub fn configs(self) -> Vec<(&'static str, String)> {
        let mut configs = Vec::new();
        if self.compacts {
            let deletes = self.retention_ms.is_some() || self.is_trimmed;
            configs.push(("cleanup.policy", if deletes { "compact,delete" } else { "compact" }.to_owned()));
            configs.push(("min.cleanable.dirty.ratio", "0.1".to_owned()));
            configs.push(("segment.ms", "3000".to_owned()));
        }
        if self.forgets_deletions {
            configs.push(("delete.retention.ms", "3000".to_owned()));
        }
        if let Some(ms) = self.retention_ms {
            configs.push(("retention.ms", ms.to_string()));
        }
        configs
    }
}
