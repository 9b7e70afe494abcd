//! Leaves idle partitions out of a follower's fetches. Otherwise each write with acks=all would wait for several reads
//! of every partition that the two brokers share.

use std::sync::Arc;

use replicas::Alarm;
use replicas::fetch::{FetchParams, FetchPartition, FetchResult, Reader};
use replication::fetch_sessions::{FetchContext, PartitionKey, Quiet, TopicKey};
use wire::Context;

use crate::node::Node;

/// The longest rest. What rings no alarm, such as retention, reaches a follower after this time.
const MAX_REST_MS: i64 = 5_000;

impl Node {
    /// Returns the alarm of the session, if partitions may rest in it.
    pub(super) fn alarm_of(&self, session: &FetchContext, params: &FetchParams) -> Option<Arc<Alarm>> {
        if !session.is_incremental() || !matches!(params.reader, Reader::Follower(..)) {
            return None;
        }
        let id = session.session_id();
        if let Some(alarm) = self.fetches.alarms.of(&id).lock().get(&id) {
            return Some(alarm.clone());
        }
        for shard in self.fetches.alarms.iter() {
            shard.lock().retain(|id, _| self.fetches.sessions.has(*id));
        }
        Some(self.fetches.alarms.of(&id).lock().entry(id).or_default().clone())
    }

    /// Adds the partitions whose rest has ended to the fetch, and takes out those that can rest.
    pub(super) fn update_rests(
        &self,
        context: &Context,
        session: &mut FetchContext,
        reader: Reader,
        alarm: &Arc<Alarm>,
    ) {
        let Reader::Follower(follower, broker_epoch) = reader else { return };
        let key = |(topic, partition)| PartitionKey { topic: TopicKey::Id(topic), partition };
        let changed: Vec<_> = alarm.take().into_iter().map(key).collect();
        // The time of a rest counts as lag, if an append follows.
        let longest_ms = (self.config().replication.lag_time_max_ms / 6).clamp(2, MAX_REST_MS);
        let (now, may_replicate) = (host::clock::uptime(), self.security.may_replicate(context));
        let rest_until = |quiet: &Quiet| {
            let TopicKey::Id(topic) = quiet.key.topic else { return None };
            let partition = self.replicas.partitions.get(topic, quiet.key.partition).filter(|_| may_replicate)?;
            // Rests differ in length, so that no fetch has to look at all partitions.
            let [.., high, low] = *topic.as_bytes();
            let scatter = i64::from(u16::from_be_bytes([high, low])) + i64::from(quiet.key.partition.0) * 7919;
            let early_ms = scatter % (longest_ms / 2);
            partition.begin_rest(follower, broker_epoch, quiet, alarm).then_some(now.plus_ms(longest_ms - early_ms))
        };
        self.fetches.sessions.rest(session, &changed, now, rest_until);
    }

    /// Waits for `min_bytes`. A resting partition that changes meanwhile joins `session` and `partitions`.
    pub(super) async fn wait_for_records(
        &self,
        context: &Context,
        (session, partitions): (&mut FetchContext, &mut Vec<FetchPartition>),
        params: &FetchParams,
        alarm: Option<Arc<Alarm>>,
    ) -> FetchResult {
        let Some(alarm) = alarm else { return self.replicas.read_when_ready(partitions, params, || false).await };
        let (session_id, started) = (session.session_id(), host::clock::monotonic());
        let is_replaced = || !self.fetches.sessions.has(session_id);
        loop {
            let max_wait_ms = params.max_wait_ms.saturating_sub(started.elapsed_ms());
            let params = FetchParams { max_wait_ms, ..params.clone() };
            tokio::select! {
                biased;
                fetched = self.replicas.read_when_ready(partitions, &params, is_replaced) => return fetched,
                () = alarm.rung() => {}
            }
            self.update_rests(context, session, params.reader, &alarm);
            *partitions = self.partitions_to_read(context, session, &params);
        }
    }
}
