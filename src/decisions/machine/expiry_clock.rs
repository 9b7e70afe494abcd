//! The clock that decides when stored state expires, such as committed offsets and transactional ids.

use model::Timestamp;

use crate::EventContext;

/// How long a forward jump of the wall clock must last before it is believed. This is one real hour even if the steady
/// clock runs 10 % fast, as it does while it catches up with the wall clock.
const PROBATION_MS: i64 = 66 * 60_000;

/// Follows the wall clock, but accepts a forward jump only after it has lasted for an hour.
///
/// So if the system time is set too far ahead and is corrected within the hour, nothing expires too early. The steady
/// clock, which never jumps, would not do on its own. It catches up with the wall clock by running only 10 % fast, so
/// after a machine has slept for a week, it is behind for ten weeks.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExpiryClock {
    /// How far the wall clock is believed to be ahead of the steady clock.
    believed_ms: i64,
    unconfirmed: Option<Lead>,
    now: Option<Timestamp>,
}

/// A forward jump of the wall clock that has not lasted long enough to be accepted. The wall clock has been at least
/// `ms` milliseconds ahead of the steady clock, which never jumps, from the steady time `since` until now.
#[derive(Clone, Copy, Debug)]
struct Lead {
    ms: i64,
    since: Timestamp,
}

impl ExpiryClock {
    /// Takes note of the clocks. Call it for each event.
    pub fn observe(&mut self, at: EventContext) {
        let lead_ms = at.wall.ms_since(at.now).max(0);
        if let Some(unconfirmed) = &mut self.unconfirmed {
            unconfirmed.ms = unconfirmed.ms.min(lead_ms);
            if at.now.ms_since(unconfirmed.since) >= PROBATION_MS {
                self.believed_ms = unconfirmed.ms;
                self.unconfirmed = None;
            }
        }
        if lead_ms <= self.believed_ms {
            self.believed_ms = lead_ms;
            self.unconfirmed = None;
        } else if self.unconfirmed.is_none() {
            self.unconfirmed = Some(Lead { ms: lead_ms, since: at.now });
        }
        self.now = Some(at.wall.min(at.now.plus_ms(self.believed_ms)));
    }

    /// Returns the time to use for expiry, as of the last event.
    pub fn now(&self) -> Timestamp {
        self.now.unwrap_or(Timestamp(0))
    }
}

#[cfg(test)]
mod tests {
    use model::Offset;

    use super::*;

    const MINUTE: i64 = 60_000;
    const WEEK: i64 = 7 * 24 * 60;

    #[test]
    fn a_jump_counts_only_once_it_has_lasted() {
        let mut clock = ExpiryClock::default();
        // In minutes: the steady clock, the lead of the wall clock, and the lead that counts.
        for (steady, lead, counted) in [
            (0, 0, 0),
            (10, WEEK, 0),
            (75, WEEK, 0),
            (76, 0, 0),
            (80, WEEK, 0),
            (145, 9 * WEEK, 0),
            (146, 9 * WEEK, WEEK),
            (211, 9 * WEEK, WEEK),
            (212, 9 * WEEK, 9 * WEEK),
            (213, -100, -100),
            (214, WEEK, 0),
        ] {
            let now = Timestamp(steady * MINUTE);
            clock.observe(EventContext { now, wall: now.plus_ms(lead * MINUTE), next: Offset(0) });
            assert_eq!(clock.now().ms_since(now) / MINUTE, counted, "at minute {steady}");
        }
    }
}
