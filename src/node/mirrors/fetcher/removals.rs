//! How a fetcher handles records that the source has removed, either from the start of its log or by compaction.

use client::Connection;
use client::cluster::Cluster;
use host::clock::monotonic;
use kafka_protocol::messages::fetch_response::PartitionData;
use mirroring::{Backlog, Change, DELETE_RETENTION, Leadership, Mark, Misfit, Tag, has_gaps, skipped_to};
use model::batch::Batches;
use model::{ErrorCode, LeaderEpoch, Offset};
use replicas::Partition;

use super::requests::{self, Position};
use super::{Key, Route, Task};
use crate::source::{Obstacle, sign_of_split};
use crate::{Mirror, Result, TIMEOUT};

pub fn leadership(partition: &Partition, epoch: LeaderEpoch) -> Leadership {
    Leadership { topic_id: partition.topic_id.to_string(), partition: partition.id.partition.0, epoch: epoch.0 }
}

fn unstored<T>(result: &Result<T>) -> Obstacle {
    Obstacle::Passing(match result {
        Ok(_) => "its leader here is changing".to_owned(),
        Err(error) => format!("the controller cannot note what the source has removed: {error}"),
    })
}

impl Mirror {
    /// Asks the controller to record that a topic may lack deletes for good, unless that is recorded already.
    pub(crate) async fn skip_deletes(&self, partition: &Partition, epoch: LeaderEpoch) -> Result<(), Obstacle> {
        let is_stored = || {
            let published = self.all.metadata.published();
            Tag::of(&published.image, &partition.id.topic).is_some_and(|tag| tag.may_lack_deletes)
        };
        if is_stored() {
            return Ok(());
        }
        let change = Change::SkipDeletes { mirror: self.name.clone(), by: leadership(partition, epoch) };
        let result = self.all.change(change).await;
        if is_stored() { Ok(()) } else { Err(unstored(&result)) }
    }
}

impl Task {
    pub(super) async fn follow_starts(&mut self) {
        for (key, start) in std::mem::take(&mut self.starts) {
            let Some((Route { partition, .. }, _)) = self.active.get(&key) else { continue };
            if self.protecting_rule(partition).is_some() {
                partition.log().set_source_start(start);
                continue;
            }
            if start > partition.log().high_watermark() {
                self.starts.insert(key, start);
            } else if let Some(_turn) = partition.write_turn().await
                && partition.writers() == replication::validate::Writers::Mirror
                && let Ok(Ok(())) = partition.delete_records(start)
            {
                partition.wake_followers();
            }
        }
    }

    /// Handles partitions whose next offset is out of range at the source. If the source has deleted that offset, the
    /// copy normally skips to the source's log start offset.
    pub(super) async fn realign(&mut self, connection: &mut Connection, outside: Vec<(Route, Position)>) -> Result<()> {
        if outside.is_empty() {
            return Ok(());
        }
        let starts = requests::starts(connection, &outside).await?;
        let mut verdict = None;
        for (route, position) in outside {
            let rule = self.protecting_rule(&route.partition);
            let has_records = route.partition.log().start_offset() < position.log_end;
            let has_diverged = self.job.mirror.has_diverged(&route.partition);
            let obstacle = match starts
                .get(&route.partition.id)
                .copied()
                .unwrap_or(Err(ErrorCode::UnknownServerError.code()))
            {
                Err(code) => Obstacle::of_code(code),
                // The source's log is shorter than the copy. Either the source has lost records, or we are asking a
                // deposed leader. A copy without a batch has no leader epoch that would show which, so check whether
                // that broker is cut off from its cluster.
                Ok(start) if start <= position.from && position.last_epoch.is_none() && !route.source_id.is_zero() => {
                    match &verdict {
                        None => verdict.insert(self.explain_shorter_log().await?).clone(),
                        Some(verdict) => verdict.clone(),
                    }
                }
                Ok(start) if start <= position.from => diverged(),
                // Never skip in a copy that has diverged. It may hold the only records of what the source has lost.
                Ok(_) if has_diverged => diverged(),
                Ok(_) if has_records && rule.is_some() => {
                    route.partition.log().set_source_start(position.log_end);
                    Obstacle::Passing(format!(
                        "the source has deleted its next records, and to go on behind them would delete those that the \
                         rule {} protects here",
                        rule.unwrap_or_default()
                    ))
                }
                // Skip to the source's log start. The copy's log start follows the source's, so the records below it
                // would be deleted here anyway.
                Ok(from) => {
                    self.add(route, Position { from, last_epoch: None, ..position });
                    continue;
                }
            };
            self.rest(route.partition.key(), &obstacle);
        }
        Ok(())
    }

    fn protecting_rule(&self, partition: &Partition) -> Option<String> {
        self.job.mirror.all.metadata.with_image(|image| mirroring::protecting_rule(image, &partition.id.topic))
    }

    pub(super) async fn explain_shorter_log(&self) -> Result<Obstacle> {
        let mut leader = Cluster::start(vec![self.job.address.clone()], self.job.dialer.clone(), TIMEOUT).await?;
        Ok(sign_of_split(&mut leader, monotonic()).await?.map_or_else(diverged, Obstacle::Passing))
    }

    /// Asks the controller to store the offsets that logs are about to skip to, because the source has deleted the
    /// records below them. If a partition's offset was not stored, its fetching is suspended, so it does not skip yet.
    pub(super) async fn announce_skips(&mut self, answered: &[(Key, PartitionData)]) {
        let confirmed = answered.iter().filter(|(_, data)| data.error_code == 0);
        let skips = confirmed.filter_map(|(key, _)| self.active.get(key));
        let skips = skips.filter(|(route, it)| it.from > it.log_end && it.from > self.skipped_to(route));
        let skips = Vec::from_iter(skips.cloned());
        if skips.is_empty() {
            return;
        }
        let starts = skips
            .iter()
            .map(|(route, position)| (leadership(&route.partition, route.epoch), position.from.0))
            .collect();
        let ends = skips.iter().map(|(_, position)| position.log_end.0).collect();
        let mirror = &self.job.mirror;
        let result = mirror.all.change(Change::Skip { mirror: mirror.name.clone(), starts, ends }).await;
        for (route, position) in skips {
            if position.from > self.skipped_to(&route) {
                self.rest(route.partition.key(), &unstored(&result));
            } else if position.log_end > Offset(0) {
                let Position { log_end: from, from: to, .. } = position;
                tracing::info!(partition = %route.partition.id, %from, %to, "the mirror skips what its source has deleted");
            }
        }
    }

    fn skipped_to(&self, route: &Route) -> Offset {
        self.job.mirror.all.metadata.with_image(|image| skipped_to(image, &route.partition.id))
    }

    /// Checks whether compaction at the source may have removed a tombstone or marker from these batches before the
    /// copy got it. If so, the controller must note that the copy may lack deletes. Only then may the batches be
    /// appended.
    pub(super) async fn check_deletes(
        &self,
        route: &Route,
        position: &Position,
        data: &PartitionData,
    ) -> Result<(), Obstacle> {
        let (mirror, partition, log) = (&self.job.mirror, &route.partition, route.partition.log());
        if !has_gaps(position.from, data.records.as_deref().unwrap_or_default()) {
            return Ok(());
        }
        let published = mirror.all.metadata.published();
        let tag = Tag::of(&published.image, &partition.id.topic).ok_or_else(|| unstored(&Ok(())))?;
        let lag_ms = mirror.notes.with(partition.key(), |note| note.was_complete.then(|| note.lag_ms()));
        let backlog = Backlog { since: tag.since, horizon: tag.horizon, lag_ms, latest: log.latest_timestamp() };
        // Read `delete.retention.ms` from the same metadata image as the horizon (the time before which tombstones may
        // have expired under an earlier value). The log's own config may already have a higher value, whose horizon is
        // not published yet.
        let own_ms = published.image.topic_config(&partition.id.topic, DELETE_RETENTION).and_then(|ms| ms.parse().ok());
        let retention_ms = own_ms.unwrap_or(log.config().delete_retention_ms);
        let keeps_records = position.from == position.log_end && log.start_offset() < position.log_end;
        let is_overtaken = keeps_records && backlog.is_overtaken(retention_ms, host::clock::now());
        if !is_overtaken && !tag.is_second_hand {
            return Ok(());
        }
        if !mirror.definition.settings.skips_deleted {
            let batches = Batches::new(data.records.as_deref().unwrap_or_default()).map_while(Result::ok);
            let end = batches.last().map_or(position.from, |last| last.next_offset());
            return self.require_comparison(route, end, Offset(data.high_watermark)).await;
        }
        mirror.skip_deletes(partition, route.epoch).await
    }

    /// Asks the controller to record that the copy may lack deletes below `end`, which must happen before copying
    /// continues. The mark is set to the source's end offset if that is higher, so that one change covers the whole
    /// backlog.
    pub(super) async fn require_comparison(
        &self,
        route: &Route,
        end: Offset,
        source_end: Offset,
    ) -> Result<(), Obstacle> {
        let mirror = &self.job.mirror;
        let is_stored =
            || mirror.all.metadata.with_image(|it| Mark::MayLackTombstones.of(it, &route.partition.id)) >= Some(end.0);
        if is_stored() {
            return Ok(());
        }
        let change = Change::MayLackTombstones {
            mirror: mirror.name.clone(),
            by: leadership(&route.partition, route.epoch),
            below: end.max(source_end).0,
        };
        let result = mirror.all.change(change).await;
        if !is_stored() {
            return Err(unstored(&result));
        }
        tracing::info!(partition = %route.partition.id, "the copy may have missed deletes, and will be compared with its source");
        Ok(())
    }
}

fn diverged() -> Obstacle {
    Obstacle::Lasting(Misfit::Diverged)
}
