//! Checks that the source still has the log that was copied, in the cases where topic ids and leader epochs cannot show
//! that.

use client::Connection;
use kafka_protocol::messages::fetch_response::PartitionData;
use mirroring::{Misfit, contradicts};
use model::batch::Batch;
use model::{ErrorCode, LeaderEpoch, Offset};
use storage::log::Log;

use super::requests::{self, Position};
use super::{Key, Route, Task};
use crate::Result;
use crate::source::Obstacle;

/// The number of partitions that are checked together. The last batch of each is held in memory.
const CHUNK: usize = 64;

/// Returns true if compaction may explain a diverging epoch. A source replica that was filled from a compacted log
/// knows only the epochs that still had a batch, so it may not know the copy's last epoch.
pub fn may_be_forgotten(route: &Route, position: &Position, data: &PartitionData) -> bool {
    let diverges = data.error_code == 0 && data.diverging_epoch.epoch >= 0;
    diverges && data.diverging_epoch.end_offset >= position.from.0 && route.partition.log().config().compact
}

/// Returns the last batch of a log. Returns `None` if the log is empty or its end is damaged, because there is then
/// nothing to compare.
async fn last_batch(log: &Log) -> Option<Vec<u8>> {
    let _turn = log.disk().reads.take().await;
    let end = log.end_offset();
    let bytes = log.read_checked(end.plus(-1)..end, 0).ok()?.read_all().ok()?;
    Some(Batch::first(&bytes).ok()?.bytes().to_vec())
}

impl Task {
    /// Compares the last batch of each newly added partition with the source's, unless topic ids and leader epochs make
    /// that unnecessary. A partition whose batch differs is not fetched.
    pub(super) async fn prove_continuity(&mut self, connection: &mut Connection) -> Result<()> {
        let mut routes = Vec::new();
        for key in std::mem::take(&mut self.unproven) {
            if let Some((route, position)) = self.active.get(&key)
                && (route.source_id.is_zero() || !requests::compares_epochs(connection))
            {
                routes.push((route.clone(), position.log_end.plus(-1)));
            }
        }
        for chunk in routes.chunks(CHUNK) {
            let mut left = Vec::new();
            for (route, last) in chunk {
                if let Some(own) = last_batch(&route.partition.log()).await {
                    left.push((route, *last, own));
                }
            }
            while !left.is_empty() {
                let wanted = Vec::from_iter(left.iter().map(|(route, last, own)| (*route, *last, own.len())));
                let answers = self.topics.read(connection, &wanted).await?;
                let has_records = |data: &PartitionData| Batch::first(data.records.as_deref().unwrap_or(&[])).is_ok();
                // Only the first batch of a response is sure to fit. So if any partition got records, ask again for
                // those that got none.
                let may_be_full = answers.values().any(has_records);
                for (route, last, own) in std::mem::take(&mut left) {
                    let key = route.partition.key();
                    match answers.get(&key) {
                        Some(data) if may_be_full && data.error_code == 0 && !has_records(data) => {
                            left.push((route, last, own));
                        }
                        data => {
                            if let Err(obstacle) = compare(&own, data) {
                                self.rest(key, &obstacle);
                            }
                        }
                    }
                }
            }
        }
        Ok(())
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
        let answers = self.topics.read(connection, &[(&route, known_end.max(source_start), 1)]).await?;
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

fn compare(own: &[u8], answer: Option<&PartitionData>) -> Result<(), Obstacle> {
    let data = answer.ok_or_else(unanswered)?;
    // The next fetch finds out whether the offset lies before the start or after the end of the source's log.
    if data.error_code == ErrorCode::OffsetOutOfRange.code() {
        return Ok(());
    }
    if data.error_code != 0 {
        return Err(Obstacle::of_code(data.error_code));
    }
    let theirs = Batch::first(data.records.as_deref().unwrap_or_default()).map_err(|_| unanswered())?;
    match Batch::first(own).and_then(|own| contradicts(&own, &theirs)) {
        Ok(false) => Ok(()),
        Ok(true) => Err(Obstacle::Lasting(Misfit::OtherRecords)),
        Err(error) => Err(Obstacle::Passing(format!("the source sends a damaged batch: {error}"))),
    }
}
