//! Tells a group coordinator which records follow a group's committed offsets, in the partitions that this broker
//! leads.

use std::sync::Arc;
use std::time::Duration;

use replicas::ReplicaManager;
use storage::log::{ReadError, Unread};
use tokio::sync::Semaphore;
use wire::own_fields::{UnreadAnswer, UnreadPosition, UnreadQuery, UnreadReport};

/// The maximum number of committed offsets in one query for which the next record is looked up on disk. The group
/// coordinator asks about the remaining offsets again in its next query.
const MAX_SEARCHES: usize = 500;
/// The time for a query, including the wait for earlier ones.
const TIMEOUT: Duration = Duration::from_millis(2_500);

/// Answers the queries of coordinators. It answers one at a time, so that a stalled disk blocks only one thread.
#[derive(Clone)]
pub struct Leader {
    replicas: Arc<ReplicaManager>,
    turn: Arc<Semaphore>,
}

impl Leader {
    pub(super) fn new(replicas: Arc<ReplicaManager>) -> Self {
        Self { replicas, turn: Arc::new(Semaphore::new(1)) }
    }

    /// Returns `None` if the answer takes too long.
    pub async fn answer(&self, query: UnreadQuery) -> Option<UnreadReport> {
        let replicas = self.replicas.clone();
        let answering = async {
            let turn = self.turn.clone().acquire_owned().await.ok()?;
            let work = move || {
                let _turn = turn;
                let started = host::clock::monotonic();
                let mut searches = 0;
                let mut answers = Vec::with_capacity(query.positions.len());
                for position in &query.positions {
                    let has_time = u128::from(started.elapsed_ms()) < TIMEOUT.as_millis() / 4;
                    let may_search = searches < MAX_SEARCHES && has_time;
                    answers.push(answer(&replicas, position, may_search, &mut searches));
                }
                UnreadReport { answers, ..UnreadReport::default() }
            };
            host::task::blocking(work).await.ok()
        };
        host::task::timeout(TIMEOUT, answering).await.ok().flatten()
    }
}

fn answer(
    replicas: &ReplicaManager,
    position: &UnreadPosition,
    may_search: bool,
    searches: &mut usize,
) -> UnreadAnswer {
    let Ok(partition) = replicas.partitions.led(position.topic_id, position.partition) else {
        return UnreadAnswer::default();
    };
    let log = partition.log();
    let mut answer = UnreadAnswer {
        is_known: true,
        start: log.start_offset(),
        end: log.last_stable_offset(),
        high_watermark: log.high_watermark(),
        skipped_to: position.offset,
        ..UnreadAnswer::default()
    };
    if !(answer.start..answer.end).contains(&position.offset) {
        return answer;
    }
    if position.searches && may_search && !log.disk().is_slow() {
        *searches += 1;
        match log.first_unread(position.offset..answer.end) {
            Ok(Unread::At(offset)) => {
                answer.skipped_to = offset;
                answer.has_record = true;
            }
            Ok(Unread::NoneBefore(offset)) => answer.skipped_to = offset,
            // Count damage as an unread record, because a consumer cannot get past it either.
            Err(ReadError::Storage(_)) => answer.has_record = true,
            // The offset is only in remote storage, which is not searched.
            Err(_) => answer.has_record = position.offset.plus(1) < answer.end,
        }
    }
    answer.retention_used = log.retention_used(answer.skipped_to, host::clock::now()) as i8;
    answer
}
