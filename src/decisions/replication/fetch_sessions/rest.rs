//! Leaves idle partitions out of the fetches of a session. Such a partition *rests*: it stays in the session, but
//! fetches do not read it. Without this, each fetch would read every partition of the session, and a write with
//! acks=all would take longer the more idle partitions there are.
//!
//! For example, broker 2 follows 1,000 partitions of broker 1, and only `orders-0` gets writes:
//!
//! 1. A fetch reads all 1,000 partitions. For 999 of them, broker 2 already has all records and knows the high
//!    watermark, so they are *quiet*.
//! 2. The next fetch lets the quiet partitions rest, by default for at most 5 s. The first partition in the read order
//!    never rests, so fetches now read at most two partitions.
//! 3. One second later, a producer writes to the resting partition `audit-7`. The broker passes `audit-7` as changed to
//!    `FetchSessions::rest`, which ends its rest. The parked fetch reads it at once.
//! 4. When the other rests run out, the broker checks those partitions again, and renews the rest of each one that is
//!    still idle.

use model::{Offset, Timestamp};

use super::{FetchContext, FetchSessions, Kind, PartitionKey, SessionPartition};

/// A partition that had nothing new for the client: the last response of its fetch session left it out, and no request
/// has named it since.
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
    /// Returns how many of the session's partitions have reached the end of their rest at `now`.
    pub fn rests_over(&self, context: &FetchContext, now: Timestamp) -> usize {
        self.get(context.session_id()).map_or(0, |session| session.lock().rests_over(now))
    }

    /// Updates the list of partitions that an incremental fetch reads, so that idle partitions are left out for a while
    /// (they *rest*).
    ///
    /// First, the partitions in `changed`, and those whose rest is over at `now`, are put back on the list. Then
    /// `rest_until` is called for each partition that had nothing new in the last fetch. If it returns a time, fetches
    /// leave the partition out until then. The caller must watch a resting partition, and pass it in `changed` when it
    /// changes.
    ///
    /// A consumer's partition is always read once between two rests. That read detects changes that the caller does not
    /// watch for, for example that the consumer has lost its right to read the topic.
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
