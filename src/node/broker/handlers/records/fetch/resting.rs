//! Leaves idle partitions out of the fetches of a session. Such a partition is said to *rest*. When a resting partition
//! changes, it notifies the session's *alarm*, and is included in the fetches again.
//!
//! Without this, every fetch would read all partitions of its session. Each write with acks=all would then wait for
//! several reads of every partition that the leader and the follower share, and each batch that is sent to a consumer
//! would be just as expensive.

use std::sync::Arc;

use replicas::Alarm;
use replicas::fetch::{FetchParams, FetchPartition, FetchResult, Parked, Reader};
use replication::fetch_sessions::{FetchContext, PartitionKey, Quiet, TopicKey};
use wire::Context;

use crate::node::Node;

/// The longest time for which an idle partition is left out of a follower's fetches. Some changes, such as a deletion
/// by retention, do not notify the fetch session. The follower learns of them after at most this time.
const MAX_REST_MS: i64 = 5_000;
/// The longest time for which an idle partition is left out of a consumer's fetches. A consumer that loses its
/// permission to read the partition therefore finds out at the latest with its first fetch after this time. The usual
/// `fetch.max.wait.ms` is longer. So after a fetch that has timed out without records, the next fetch reads all
/// partitions again.
const MAX_CONSUMER_REST_MS: i64 = 400;
/// Idle partitions are left out of a session's fetches, and checked again from time to time. If one fetch has to check
/// at least this many, it runs the check through `cpu_bound_at_once`. Checking this many takes about half a
/// millisecond.
const MANY_RESTS: usize = 100;

impl Node {
    /// Returns the alarm of the session, if partitions may rest in it.
    pub(super) fn alarm_of(&self, context: &Context, session: &FetchContext) -> Option<Arc<Alarm>> {
        if !session.is_incremental() || !context.topics_by_id() {
            return None;
        }
        let id = session.session_id();
        let mut alarms = self.fetches.alarms.of(&id).lock();
        if !alarms.contains_key(&id) {
            alarms.retain(|id, _| self.fetches.sessions.has(*id));
        }
        Some(alarms.entry(id).or_default().clone())
    }

    /// Updates which partitions the session's fetches leave out. Takes out the idle partitions, and puts back those
    /// that have changed or have been left out for long enough.
    pub(super) fn update_rests(
        &self,
        context: &Context,
        session: &mut FetchContext,
        params: &FetchParams,
        alarm: &Arc<Alarm>,
    ) {
        let key = |(topic, partition)| PartitionKey { topic: TopicKey::Id(topic), partition };
        let changed: Vec<_> = alarm.take().into_iter().map(key).collect();
        let now = host::clock::uptime();
        let longest_ms = self.longest_rest_ms(context, params);
        let rest_until = |quiet: &Quiet| {
            let longest_ms = longest_ms?;
            let TopicKey::Id(topic) = quiet.key.topic else { return None };
            let partition = self.replicas.partitions.get(topic, quiet.key.partition)?;
            let has_begun = match params.reader {
                Reader::Follower(follower, epoch) => partition.begin_follower_rest(follower, epoch, quiet, alarm),
                Reader::Consumer { .. } | Reader::Repairer => partition.begin_consumer_rest(quiet, alarm),
            };
            // Leave each partition out for a different time. Otherwise all partitions would come due together, and one
            // fetch would have to look at all of them.
            let [.., high, low] = *topic.as_bytes();
            let scatter = i64::from(u16::from_be_bytes([high, low])) + i64::from(quiet.key.partition.0) * 7919;
            let early_ms = scatter % (longest_ms / 2);
            has_begun.then_some(now.plus_ms(longest_ms - early_ms))
        };
        let are_many = self.fetches.sessions.rests_over(session, now) >= MANY_RESTS;
        let mut update = || self.fetches.sessions.rest(session, &changed, now, rest_until);
        if are_many {
            host::task::cpu_bound_at_once(&mut update);
        } else {
            update();
        }
    }

    /// Returns how long this fetch may leave out an idle partition, or `None` if it may not leave out any.
    fn longest_rest_ms(&self, context: &Context, params: &FetchParams) -> Option<i64> {
        match params.reader {
            Reader::Follower(..) if self.security.may_replicate(context) => {
                // Stay well below `replica.lag.time.max.ms`: if an append follows, the time of the rest counts as the
                // follower's lag.
                Some((self.config().replication.lag_time_max_ms / 6).clamp(2, MAX_REST_MS))
            }
            // Idle partitions are never left out for two kinds of consumers. With `min_bytes` above 1, a fetch may keep
            // waiting while idle partitions get records, and it would read all its partitions again each time. A
            // consumer with a rack would not learn that a closer replica has become available, because that change does
            // not notify the session.
            Reader::Consumer { .. } if params.min_bytes <= 1 && params.client_rack.is_none() => {
                Some(MAX_CONSUMER_REST_MS)
            }
            _ => None,
        }
    }

    /// Waits until `min_bytes` are available. A resting partition that changes during the wait is added to `session`
    /// and `partitions`.
    pub(super) async fn wait_for_records(
        &self,
        context: &Context,
        (session, partitions): (&mut FetchContext, &mut Vec<FetchPartition>),
        params: &FetchParams,
        mut parked: Option<Parked>,
        alarm: Option<Arc<Alarm>>,
    ) -> FetchResult {
        let (session_id, started) = (session.session_id(), host::clock::monotonic());
        let may_be_replaced = session.is_incremental() && matches!(params.reader, Reader::Follower(..));
        let is_replaced = || may_be_replaced && !self.fetches.sessions.has(session_id);
        let Some(alarm) = alarm else {
            return self.replicas.read_when_ready(partitions, params, parked, is_replaced).await;
        };
        loop {
            let max_wait_ms = params.max_wait_ms.saturating_sub(started.elapsed_ms());
            let params = FetchParams { max_wait_ms, ..params.clone() };
            tokio::select! {
                biased;
                fetched = self.replicas.read_when_ready(partitions, &params, parked.take(), is_replaced) => return fetched,
                () = alarm.rung() => {}
            }
            self.update_rests(context, session, &params, &alarm);
            *partitions = self.partitions_to_read(context, session, &params);
        }
    }
}
