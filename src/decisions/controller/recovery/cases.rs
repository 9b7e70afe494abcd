//! Decides when the most complete of the reported logs is elected. `docs/reference/healing.md` shows the same table.

use super::evidence::Evidence;

/// What is known of the most complete log. The first case that holds applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Case {
    /// The log has every committed record, whether or not that record was synced to disk.
    Proven,
    /// The log has every committed record that has reached a disk, and no replica is in sync or eligible.
    Synced,
    /// The most complete log has every committed record that has reached a disk. But an eligible replica is down. It
    /// may have further committed records, which the other replicas lost before they had synced them.
    EligibleIsDown,
    /// The controller has deposed the leader, because a follower refused to truncate committed records. Both replicas
    /// have since reported their logs. The most complete log is then elected even without proof that it has all
    /// committed records, because a follower's refusal must not leave the partition leaderless.
    Objection,
    /// A replica that is down or has lost its log may have had committed records that this log lacks.
    Unproven,
}

/// When the election takes place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum When {
    AtOnce,
    /// When all replicas have reported, or after `ottla.leader.recovery.wait.ms`.
    AfterWait,
    /// Only if an operator orders it.
    Never,
}

impl Case {
    /// Returns the case that applies to the most complete of the logs that the replicas have reported. `is_complete` is
    /// true if the other reported logs have no record that this log lacks and that may be committed.
    pub(super) fn of(evidence: &Evidence<'_>, is_complete: bool) -> Self {
        let has_eligible = !evidence.partition.isr.is_empty() || !evidence.partition.elr.is_empty();
        if is_complete && evidence.has_enough_intact() {
            Self::Proven
        } else if is_complete && evidence.has_enough_witnesses() {
            if has_eligible { Self::EligibleIsDown } else { Self::Synced }
        } else if evidence.has_heard_both_sides() {
            Self::Objection
        } else {
            Self::Unproven
        }
    }

    /// Returns when the log is elected if `unclean.leader.election.enable` is false, and whether that election is
    /// clean.
    pub(super) fn rule(self) -> (When, bool) {
        match self {
            Self::Proven | Self::Synced => (When::AfterWait, true),
            Self::EligibleIsDown => (When::Never, true),
            Self::Objection => (When::AfterWait, false),
            Self::Unproven => (When::Never, false),
        }
    }

    pub(super) fn when(self, evidence: &Evidence<'_>, allows_unclean: bool) -> When {
        let when = match allows_unclean {
            false => self.rule().0,
            // If every reported log has lost records or has no trace of any, wait for more reports. After an outage,
            // the brokers that have lost their data tend to be back first, because they have little to load.
            true if evidence.are_all_lacking() => When::AfterWait,
            true => When::AtOnce,
        };
        if when == When::AfterWait && evidence.has_heard_all() { When::AtOnce } else { when }
    }
}
