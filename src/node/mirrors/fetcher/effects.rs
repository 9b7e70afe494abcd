//! Carries out the effects of a fetcher's machine.

use std::sync::Arc;

use client::ClientError;
use client::cluster::Cluster;
use host::clock::monotonic;
use mirroring::fetcher::{Effect, Obstacle, Position, Prerequisite, Reply, Ticket};
use mirroring::{Change, Leadership, Misfit};
use model::batch::BatchError;
use model::{ErrorCode, LeaderEpoch, Offset};
use replicas::delayed_produce::DelayedProduce;
use replicas::{Copied, DiskFull, LeaderAppendError, Partition};
use replication::validate::Writers;
use storage::log::AppendError;
use storage::space::Writer;

use super::{Done, Job, Link, Route, Task, requests};
use crate::source::sign_of_split;
use crate::{Mirror, Result, TIMEOUT};

const LEADER_CHANGES: &str = "its leader here is changing";

/// The effects that share one request for all partitions.
#[derive(Default)]
struct Requests {
    /// Each with the end of the copy, and the offset to skip to.
    skips: Vec<(Ticket, Offset, Offset)>,
    starts: Vec<Ticket>,
    marks: Vec<(Leadership, Option<i64>)>,
    unmarked: Vec<Ticket>,
    splits: Vec<Ticket>,
}

fn leadership(partition: &Partition, epoch: LeaderEpoch) -> Leadership {
    Leadership { topic_id: partition.topic_id.to_string(), partition: partition.id.partition.0, epoch: epoch.0 }
}

impl Task {
    pub(super) async fn carry_out(&mut self, effects: Vec<(Ticket, Effect)>) {
        let (assignment, mirror) = (self.assignment.clone(), self.job.mirror.clone());
        let mut requests = Requests::default();
        for (ticket, effect) in effects {
            let (key, route) = (ticket.key, &assignment.routes[&ticket.key]);
            let Route { partition, epoch, .. } = route;
            match effect {
                Effect::Unproven => mirror.notes.with(key, |note| note.on_unproven()),
                Effect::Problem(Some(problem)) => mirror.notes.hinder(key, &problem),
                Effect::Problem(None) => mirror.notes.unhinder(key),
                Effect::Rest(obstacle) => {
                    match obstacle {
                        Obstacle::Passing(problem) => mirror.notes.hinder(key, &problem),
                        Obstacle::Lasting(misfit) => mirror.notes.fail(partition, misfit),
                    }
                    self.job.shared.is_stale.notify_one();
                }
                Effect::Copied { source_end } => {
                    let end = partition.log().end_offset();
                    mirror.notes.with(key, |note| note.on_copied(end, source_end, &self.heard_at));
                }
                Effect::RaiseEpoch(highest) => {
                    self.job.shared.epochs.lock().insert(key, highest);
                }
                Effect::Trim(start) => trim(partition, start).await,
                Effect::Release(start) => partition.log().set_source_start(start),
                Effect::Mark(end) => requests.marks.push((leadership(partition, *epoch), Some(end.0))),
                Effect::Unmark => {
                    requests.marks.push((leadership(partition, *epoch), None));
                    requests.unmarked.push(ticket);
                }
                Effect::CheckSplit => requests.splits.push(ticket),
                Effect::ListStart => requests.starts.push(ticket),
                Effect::Store(Prerequisite::Skip { from, to }) => requests.skips.push((ticket, from, to)),
                Effect::Store(Prerequisite::Comparison { below, source_end }) => {
                    let stored = mirror.require_comparison(route, below, source_end).await;
                    self.reply(ticket, Reply::Stored(stored));
                }
                Effect::Store(Prerequisite::MissedDeletes) => {
                    let stored = mirror.skip_deletes(partition, *epoch).await;
                    self.reply(ticket, Reply::Stored(stored));
                }
                Effect::Append(position, bytes) => {
                    let reply = match mirror.all.partitions.room.admit(partition, Writer::Mirror) {
                        Ok(()) => Reply::Appended(self.append(route, position, &bytes).await),
                        Err(DiskFull(broker)) => Reply::NoRoom(broker.0),
                    };
                    self.reply(ticket, reply);
                }
            }
        }
        self.start_changing_marks(requests.marks, requests.unmarked);
        self.start_split_check(requests.splits);
        self.store_skips(requests.skips).await;
        if let Err(error) = self.list_starts(requests.starts).await {
            self.disconnect(Some(&error));
        }
    }

    fn reply(&mut self, ticket: Ticket, reply: Reply) {
        self.decide(|machine, inputs| machine.on_reply(ticket, reply, inputs));
    }

    async fn append(&mut self, route: &Route, position: Position, bytes: &[u8]) -> Result<(), Obstacle> {
        let partition = &route.partition;
        self.job.shared.producer_ids.note(bytes);
        let Some(_turn) = partition.write_turn().await else {
            return Err(Obstacle::Passing(LEADER_CHANGES.to_owned()));
        };
        let copied = Copied { end: position.log_end, from: position.from, bytes };
        let append = partition.append_copied(route.epoch, &copied, host::clock::now());
        let append = append.map_err(|error| self.explain(partition, error))?;
        if append.acknowledged.is_none() {
            self.unreplicated.push(DelayedProduce::new((), partition.clone(), &append));
        }
        Ok(())
    }

    fn explain(&self, partition: &Partition, error: LeaderAppendError) -> Obstacle {
        match error {
            LeaderAppendError::Rejected(_) => Obstacle::Passing(LEADER_CHANGES.to_owned()),
            LeaderAppendError::Log(AppendError::OutOfOrder { .. }) => Obstacle::Lasting(Misfit::Diverged),
            LeaderAppendError::Log(AppendError::Batch(BatchError::Magic(0 | 1))) => {
                Obstacle::Lasting(Misfit::OldFormat)
            }
            LeaderAppendError::Log(AppendError::Storage(error)) => {
                self.job.mirror.all.partitions.storage_failed(&partition.id, &error);
                Obstacle::Passing(format!("its log here cannot be written: {error}"))
            }
            LeaderAppendError::Log(error) => Obstacle::Passing(format!("the source sends a damaged batch: {error}")),
        }
    }

    async fn list_starts(&mut self, tickets: Vec<Ticket>) -> Result<()> {
        if tickets.is_empty() {
            return Ok(());
        }
        let Link::Ready(connection) = &mut self.link else { unreachable!("only a response makes the machine ask") };
        let assignment = self.assignment.clone();
        let routes = Vec::from_iter(tickets.iter().map(|ticket| &assignment.routes[&ticket.key]));
        let starts = requests::starts(connection, &routes).await?;
        for (ticket, route) in tickets.into_iter().zip(routes) {
            let start = starts.get(&route.partition.id).copied();
            self.reply(ticket, Reply::Start(start.unwrap_or(Err(ErrorCode::UnknownServerError.code()))));
        }
        Ok(())
    }

    async fn store_skips(&mut self, skips: Vec<(Ticket, Offset, Offset)>) {
        if skips.is_empty() {
            return;
        }
        let (assignment, mirror) = (self.assignment.clone(), self.job.mirror.clone());
        let (mut starts, mut ends) = (Vec::new(), Vec::new());
        for (ticket, from, to) in &skips {
            let route = &assignment.routes[&ticket.key];
            starts.push((leadership(&route.partition, route.epoch), to.0));
            ends.push(from.0);
        }
        let error = mirror.all.change(Change::Skip { mirror: mirror.name.clone(), starts, ends }).await.err();
        for (ticket, from, to) in skips {
            let partition = &assignment.routes[&ticket.key].partition;
            let stored = mirror.check_stored(partition, Prerequisite::Skip { from, to }, error.as_ref());
            if stored.is_ok() && from > Offset(0) {
                tracing::info!(partition = %partition.id, %from, %to, "the mirror skips what its source has deleted");
            }
            self.reply(ticket, Reply::Stored(stored));
        }
    }

    fn start_changing_marks(&mut self, ends: Vec<(Leadership, Option<i64>)>, unmarked: Vec<Ticket>) {
        if ends.is_empty() {
            return;
        }
        let mirror = self.job.mirror.clone();
        self.running.spawn(async move {
            if let Err(error) = mirror.all.change(Change::Diverged { mirror: mirror.name.clone(), ends }).await {
                tracing::warn!(mirror = mirror.name, %error, "the controller cannot store which copies have diverged");
            }
            Done::MarksChanged { unmarked }
        });
    }

    pub(super) fn on_unmarked(&mut self, tickets: Vec<Ticket>) {
        for ticket in tickets {
            if let Some(Route { partition, .. }) = self.assignment.routes.get(&ticket.key)
                && self.job.mirror.diverged_mark(partition).is_none()
            {
                tracing::info!(partition = %partition.id, "the copy fits its source again, and the mirror goes on");
            }
            self.reply(ticket, Reply::Unmarked);
        }
    }

    fn start_split_check(&mut self, tickets: Vec<Ticket>) {
        if tickets.is_empty() {
            return;
        }
        let job = self.job.clone();
        self.running.spawn(async move {
            let sign = check_split(&job).await.unwrap_or_else(|error| Some(format!("the source: {error}")));
            Done::SplitChecked(tickets, sign)
        });
    }

    pub(super) fn on_split_checked(&mut self, tickets: Vec<Ticket>, sign: Option<&str>) {
        for ticket in tickets {
            self.reply(ticket, Reply::Split(sign.map(str::to_owned)));
        }
    }
}

async fn check_split(job: &Job) -> Result<Option<String>> {
    let mut leader = Cluster::start(vec![job.address.clone()], job.dialer.clone(), TIMEOUT).await?;
    sign_of_split(&mut leader, monotonic()).await
}

async fn trim(partition: &Arc<Partition>, start: Offset) {
    let Some(_turn) = partition.write_turn().await else { return };
    if partition.writers() != Writers::Mirror {
        return;
    }
    if let Ok(Ok(())) = partition.delete_records(start) {
        partition.wake_followers();
    }
}

impl Mirror {
    /// Asks the controller to record that a topic may lack deletes for good, unless that is recorded already.
    pub(crate) async fn skip_deletes(&self, partition: &Partition, epoch: LeaderEpoch) -> Result<(), Obstacle> {
        if self.has_stored(partition, Prerequisite::MissedDeletes) {
            return Ok(());
        }
        let change = Change::SkipDeletes { mirror: self.name.clone(), by: leadership(partition, epoch) };
        let error = self.all.change(change).await.err();
        self.check_stored(partition, Prerequisite::MissedDeletes, error.as_ref())
    }

    /// Asks the controller to record that the copy may lack deletes, unless that is recorded already.
    async fn require_comparison(&self, route: &Route, below: Offset, source_end: Offset) -> Result<(), Obstacle> {
        let (partition, prerequisite) = (&route.partition, Prerequisite::Comparison { below, source_end });
        if self.has_stored(partition, prerequisite) {
            return Ok(());
        }
        let by = leadership(partition, route.epoch);
        let change = Change::MayLackTombstones { mirror: self.name.clone(), by, below: below.max(source_end).0 };
        let error = self.all.change(change).await.err();
        self.check_stored(partition, prerequisite, error.as_ref())?;
        tracing::info!(partition = %partition.id, "the copy may have missed deletes, and will be compared with its source");
        Ok(())
    }

    /// Checks that a change has had its effect. The controller silently ignores the change of a deposed leader.
    fn check_stored(
        &self,
        partition: &Partition,
        prerequisite: Prerequisite,
        error: Option<&ClientError>,
    ) -> Result<(), Obstacle> {
        if self.has_stored(partition, prerequisite) {
            return Ok(());
        }
        Err(Obstacle::Passing(match error {
            None => LEADER_CHANGES.to_owned(),
            Some(error) => format!("the controller cannot note what the source has removed: {error}"),
        }))
    }
}
