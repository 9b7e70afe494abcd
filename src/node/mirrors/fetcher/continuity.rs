//! Checks that the source still has the log that was copied. Topic ids and leader epochs cannot always show that.
//!
//! Whenever the fetching of a partition begins anew, the first response is held back until the copy's last records have
//! been compared with the source's (see [`Tail`]):
//!
//! | the records are | a healthy copy | a copy that has diverged |
//! |---|---|---|
//! | equal | goes on | goes on |
//! | different | fails | stays failed |
//! | not comparable: compacted, expired or unreadable | goes on | stays failed |
//!
//! The comparison comes after the fetch, because a successful fetch shows that the source's log reaches the end of the
//! copy. In the opposite order, a restored source could be too short to compare, and grow long enough just before the
//! fetch.

use std::collections::BTreeMap;

use client::Connection;
use host::clock::{Instant, monotonic};
use kafka_protocol::messages::fetch_response::PartitionData;
use mirroring::{Fit, Misfit, Tail};
use model::batch::Batch;
use model::{ErrorCode, LeaderEpoch, Offset};
use sorting::Order as _;
use storage::log::Log;

use super::requests::{self, Position};
use super::{Key, Route, Task, is_deposed};
use crate::Result;
use crate::source::Obstacle;

/// We stop comparing a partition's last records after this many responses without any of them. A source sends such
/// responses while its remote storage does not answer.
const MAX_EMPTY_RESPONSES: usize = 3;
/// We stop comparing a partition's last records if we ask for that partition alone, and the source's quota withholds
/// the response for this long. By default, a quota forgets earlier traffic after eleven seconds, but a batch that is
/// larger than the quota allows is never sent.
const MAX_WITHHELD_MS: u64 = 12_000;
/// All tails that are left are given up if the source's quota lets no response through for this long.
const MAX_THROTTLED_MS: u64 = 60_000;
/// A comparison that takes longer than this is shown as the reason why its partitions wait.
const MAX_UNREPORTED_MS: u64 = 2_000;
const COMPARING: &str = "it waits until the last records of the copies are compared with the source's, which \
                         --throttle and the source's quota slow down";
/// The errors which say that this broker of the source does not lead the partition, or does not know that yet.
const NOT_LEADING: [ErrorCode; 6] = [
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::FencedLeaderEpoch,
    ErrorCode::UnknownLeaderEpoch,
    ErrorCode::UnknownTopicOrPartition,
    ErrorCode::UnknownTopicId,
    ErrorCode::InconsistentTopicId,
];

/// A partition whose last records are being compared.
struct Check {
    route: Route,
    tail: Tail,
    empty_responses: usize,
    is_given_up: bool,
}

impl Check {
    /// Reads the copy's last records below `end`. `data` is the source's response to the fetch.
    async fn new(route: &Route, end: Offset, data: &PartitionData) -> Self {
        let mut tail = read_tail(&route.partition.log(), end).await;
        tail.start_at(Offset(data.log_start_offset));
        Self { route: route.clone(), tail, empty_responses: 0, is_given_up: false }
    }

    fn is_open(&self) -> bool {
        self.tail.next_offset().is_some() && !self.is_given_up && self.empty_responses < MAX_EMPTY_RESPONSES
    }
}

/// Returns true if the source has accepted the position of a fetch, so that the response is to be appended.
fn is_accepted(route: &Route, position: &Position, data: &PartitionData) -> bool {
    data.error_code == 0 && data.diverging_epoch.epoch < 0 && !is_deposed(route, position)
}

/// Returns true if compaction may explain a diverging epoch. A source replica that was filled from a compacted log
/// knows only the epochs that still had a batch, so it may not know the copy's last epoch.
pub fn may_be_forgotten(route: &Route, position: &Position, data: &PartitionData) -> bool {
    let diverges = data.error_code == 0 && data.diverging_epoch.epoch >= 0;
    diverges && data.diverging_epoch.end_offset >= position.from.0 && route.partition.log().config().compact
}

async fn read_tail(log: &Log, end: Offset) -> Tail {
    let _turn = log.disk().reads.take().await;
    let batch_at = |offset: Offset| log.read_checked(offset..offset.plus(1), 0).ok()?.read_all().ok();
    host::task::may_block(|| Tail::read(log.local_start_offset()..end, batch_at))
}

impl Task {
    /// Compares the copy's last records with the source's, for each partition in a response that still needs this
    /// check. Afterwards, each partition whose fetch the source has accepted has either passed the check, or its
    /// fetching is suspended.
    pub(super) async fn prove_continuity(
        &mut self,
        connection: &mut Connection,
        answered: &[(Key, PartitionData)],
    ) -> Result<()> {
        let mut checks = BTreeMap::new();
        for (key, data) in answered.iter().filter(|(key, _)| self.unproven.contains(key)) {
            let Some((route, position)) = self.active.get(key) else { continue };
            // Compare the records even if the leader seems deposed, because a source that was restored to an older
            // leader epoch looks the same. A leader that really was deposed serves only committed records, which match
            // the copy's.
            if is_accepted(route, position, data) || is_deposed(route, position) {
                checks.insert(*key, Check::new(route, position.log_end, data).await);
            }
        }
        self.compare_tails(connection, &mut checks).await?;
        self.compare_at_marks(connection, answered, &mut checks).await?;
        let mut proven = Vec::new();
        let mut outdated = Vec::new();
        for (key, data) in answered {
            let Some(Check { route, tail, .. }) = checks.remove(key) else { continue };
            let Some((_, position)) = self.active.get(key) else { continue };
            let claims_to_lead = data.error_code == 0 || data.error_code == ErrorCode::OffsetOutOfRange.code();
            let obstacle = match tail.fit() {
                Fit::Different => Obstacle::Lasting(Misfit::OtherRecords),
                Fit::Unknown if claims_to_lead && is_deposed(&route, position) => {
                    outdated.push(*key);
                    continue;
                }
                _ if !is_accepted(&route, position, data) => continue,
                Fit::Unknown if self.job.mirror.has_diverged(&route.partition) => Obstacle::Lasting(Misfit::Diverged),
                // The source serves only committed records, so wait until the rest of the tail can be read.
                Fit::Unknown if tail.next_offset().is_some() && data.high_watermark < position.log_end.0 => {
                    Obstacle::Passing("the source's high watermark is still below the end of the copy".to_owned())
                }
                Fit::Same | Fit::Unknown => {
                    self.unproven.remove(key);
                    self.outdated_since.remove(key);
                    proven.push(route);
                    continue;
                }
            };
            self.rest(*key, &obstacle);
        }
        self.end_divergences(proven).await;
        self.judge_outdated_leader(outdated).await
    }

    /// Makes a second comparison for each copy that has grown since it was marked as diverged, and whose last records
    /// equal the source's. A leader of an older release ignores the mark, and may have appended records that the source
    /// wrote after the divergence. So the records just below the marked offset decide whether the logs match.
    async fn compare_at_marks(
        &mut self,
        connection: &mut Connection,
        answered: &[(Key, PartitionData)],
        checks: &mut BTreeMap<Key, Check>,
    ) -> Result<()> {
        let mut at_marks = BTreeMap::new();
        for (key, data) in answered {
            let Some(Check { route, tail, .. }) = checks.get(key) else { continue };
            let Some(end) = self.job.mirror.diverged_end(&route.partition) else { continue };
            if tail.fit() == Fit::Same && end < route.partition.log().end_offset() {
                at_marks.insert(*key, Check::new(route, end, data).await);
            }
        }
        self.compare_tails(connection, &mut at_marks).await?;
        checks.extend(at_marks);
        Ok(())
    }

    /// Reads the source at the offsets of these tails, all in one request, and compares the records. Asks again for
    /// what is left, because only the first batch of a response is sure to fit.
    ///
    /// One large batch can make the source's quota withhold a whole response. So the smallest tails come first. After a
    /// withheld response, only one tail is asked for, and each answer doubles that number.
    async fn compare_tails(&mut self, connection: &mut Connection, checks: &mut BTreeMap<Key, Check>) -> Result<()> {
        let began = monotonic();
        let mut answered_at = began;
        let mut withheld_since: Option<Instant> = None;
        let mut max_tails = usize::MAX;
        while answered_at.elapsed_ms() < MAX_THROTTLED_MS {
            let mut wanted = Vec::new();
            for Check { route, tail, .. } in checks.values().filter(|check| check.is_open()) {
                if let Some(offset) = tail.next_offset() {
                    wanted.push((route, offset, tail.size_bytes()));
                }
            }
            wanted.order_by_key(|(_, _, bytes)| *bytes);
            wanted.truncate(max_tails);
            if wanted.is_empty() {
                break;
            }
            if began.elapsed_ms() >= MAX_UNREPORTED_MS {
                for key in checks.keys().filter(|key| self.active.contains_key(*key)) {
                    self.job.mirror.notes.hinder(*key, COMPARING);
                }
            }
            let asked = Vec::from_iter(wanted.iter().map(|(route, ..)| route.partition.key()));
            let asked_at = monotonic();
            let answers = self.topics.read(connection, &wanted, &self.job.shared.pace).await?;
            if let Some(answers) = answers {
                answered_at = monotonic();
                withheld_since = None;
                max_tails = max_tails.saturating_mul(2);
                self.compare_answers(&asked, answers, checks);
                continue;
            }
            max_tails = 1;
            if asked.len() == 1
                && withheld_since.get_or_insert(asked_at).elapsed_ms() >= MAX_WITHHELD_MS
                && let Some(check) = checks.get_mut(&asked[0])
            {
                check.is_given_up = true;
                withheld_since = None;
            }
        }
        Ok(())
    }

    /// Compares the records in one response with the tails that were `asked` for.
    fn compare_answers(
        &mut self,
        asked: &[Key],
        answers: BTreeMap<Key, PartitionData>,
        checks: &mut BTreeMap<Key, Check>,
    ) {
        let mut is_empty = true;
        for (key, data) in answers {
            let Some(check) = checks.get_mut(&key) else { continue };
            let before = check.tail.next_offset();
            let bytes = data.records.as_deref().unwrap_or_default();
            if data.error_code != 0 || host::task::may_block(|| check.tail.compare(bytes)).is_err() {
                check.is_given_up = true;
            } else if check.tail.next_offset() != before {
                check.empty_responses = 0;
                is_empty = false;
            }
            // The new leader can compare the records, so do not go on without a comparison.
            if NOT_LEADING.iter().any(|error| error.code() == data.error_code) {
                self.rest(key, &Obstacle::of_code(data.error_code));
            }
        }
        // A response that has records may simply have had no room for the other tails.
        if !is_empty {
            return;
        }
        for key in asked {
            if let Some(check) = checks.get_mut(key) {
                check.empty_responses += 1;
            }
        }
    }

    /// Handles a divergence that compaction may explain. The source does not know the copy's epochs above
    /// `known_epoch`. If it has no records in those epochs, copying continues. The copy's own records in those epochs
    /// are later removed by a comparison, as records that were compacted away.
    pub(super) async fn pass_forgotten_epoch(
        &mut self,
        connection: &mut Connection,
        key: Key,
        known_epoch: LeaderEpoch,
    ) -> Result<Result<(), Obstacle>> {
        let Some((route, position)) = self.active.get(&key).cloned() else { return Ok(Ok(())) };
        let starts = requests::starts(connection, &[(route.clone(), position)]).await?;
        let source_start = match starts.get(&route.partition.id) {
            Some(Ok(start)) => *start,
            Some(Err(code)) => return Ok(Err(Obstacle::of_code(*code))),
            None => return Ok(Err(unanswered())),
        };
        let (_, known_end) = route.partition.log().end_offset_for_epoch(known_epoch);
        let wanted = [(&route, known_end.max(source_start), 1)];
        let Some(answers) = self.topics.read(connection, &wanted, &self.job.shared.pace).await? else {
            return Ok(Err(Obstacle::Passing("it waits for the source's quota".to_owned())));
        };
        let Some(data) = answers.get(&key) else { return Ok(Err(unanswered())) };
        if data.error_code != 0 {
            return Ok(Err(Obstacle::of_code(data.error_code)));
        }
        let Ok(next) = Batch::first(data.records.as_deref().unwrap_or_default()) else { return Ok(Err(unanswered())) };
        if next.base_offset() < position.from || Some(next.leader_epoch()) < position.last_epoch {
            return Ok(Err(Obstacle::Lasting(Misfit::Diverged)));
        }
        let stored = self.require_comparison(&route, position.from, Offset(data.high_watermark)).await;
        if stored.is_ok() {
            self.add(route, Position { last_epoch: None, ..position });
        }
        Ok(stored)
    }
}

fn unanswered() -> Obstacle {
    Obstacle::Passing("the source sends no record where the copy ends".to_owned())
}
