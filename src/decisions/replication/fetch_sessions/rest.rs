//! Partitions that rest: they stay in their session, but fetches leave them out. So the cost of a fetch depends on the
//! partitions that change, and not on those that exist.

use model::{Offset, Timestamp};

use super::{FetchContext, FetchSessions, Kind, PartitionKey, SessionPartition};

/// A partition that was not in the last response of its session, nor in the request since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quiet {
    /// The partition.
    pub key: PartitionKey,
    /// What the client has asked for.
    pub fetch: SessionPartition,
    /// The high watermark that the client was told.
    pub high_watermark: Offset,
    /// The log start offset that the client was told.
    pub log_start_offset: Offset,
}

impl FetchSessions {
    /// Returns the number of the session's partitions whose rest is over at `now`.
    pub fn rests_over(&self, context: &FetchContext, now: Timestamp) -> usize {
        self.get(context.session_id()).map_or(0, |session| session.lock().rests_over(now))
    }

    /// Updates the partitions of an incremental fetch. Those that have `changed`, and those whose rest is over at
    /// `now`, are added. Then each quiet one is left out until the time that `rest_until` returns, if it returns one.
    /// The caller must watch such a partition, and pass it as `changed`. A consumer's partition is read between two
    /// rests, which shows it what the caller does not watch.
    pub fn rest(
        &self,
        context: &mut FetchContext,
        changed: &[PartitionKey],
        now: Timestamp,
        mut rest_until: impl FnMut(&Quiet) -> Option<Timestamp>,
    ) {
        let Kind::Incremental { session_id, next_epoch, from_follower } = context.kind else { return };
        let Some(session) = self.get(session_id) else { return };
        let quiet = {
            let mut session = session.lock();
            session.rouse(changed);
            session.end_rests(now, !from_follower);
            session.quiet()
        };
        let rests: Vec<_> = quiet.iter().filter_map(|quiet| Some((&quiet.key, rest_until(quiet)?))).collect();
        let mut session = session.lock();
        if session.epoch == next_epoch {
            rests.into_iter().for_each(|(key, until)| session.rest(key, until));
            context.partitions = session.partitions();
        }
    }
}
