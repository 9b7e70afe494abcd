//! When the most complete of the reported logs is elected. `docs/reference/healing.md` shows the same table.

use super::evidence::Evidence;

/// What is known of the most complete log. The first case that holds applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Case {
    /// It has every committed record, synced or not.
    Proven,
    /// It has every committed record that has reached a disk, and no replica is in sync or eligible.
    Synced,
    /// It has those, but an eligible replica that is down may have others that were not synced.
    EligibleIsDown,
    /// It is no worse than the leader that an objection has deposed. An objection must not cost the service.
    Objection,
    /// A replica that is down or has lost its log may have had more.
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
    /// `is_complete` says that the log has all that the reported ones may have committed.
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

    /// Returns when the log is elected without `unclean.leader.election.enable`, and true if that election is clean.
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
            // A broker with little to load tends to be back first.
            true if evidence.are_all_lacking() => When::AfterWait,
            true => When::AtOnce,
        };
        if when == When::AfterWait && evidence.has_heard_all() { When::AtOnce } else { when }
    }
}
