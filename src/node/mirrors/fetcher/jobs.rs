//! Runs the jobs of a fetcher's machine, which read the copies' last records here and at the source.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use client::Connection;
use futures_util::future::join_all;
use host::clock::{Instant, monotonic};
use host::task::{may_block, sleep, sleep_until};
use mirroring::TailSearch;
use mirroring::fetcher::{self, Found, Lane, Place, Read, ReadOutcome, Search};
use model::Offset;
use replicas::Partition;
use replicas::read::copy_of;
use replicas::remote::RemoteLogManager;
use storage::log::Log;

use super::requests::Topics;
use super::{Assignment, Done, Job, Task};
use crate::{Mirror, Result};

/// The pause before a tier that has failed is asked again.
const TIER_PAUSE: Duration = Duration::from_secs(1);

/// One lane's connection to the source.
pub(super) struct Reader {
    connection: Option<Box<Connection>>,
    /// The [`Task::generation`] in which the connection was opened.
    generation: u64,
    /// The earliest time of the next read.
    read_at: Instant,
}

impl Task {
    pub(super) fn start_jobs(&mut self) {
        for wanted in self.machine.take_jobs(host::clock::uptime()) {
            let assignment = self.assignment.clone();
            match wanted {
                fetcher::Job::Search(search) => {
                    self.running.spawn(run_search(self.job.mirror.clone(), assignment, search))
                }
                fetcher::Job::Read(read) => {
                    let reader = self.take_reader(read.lane);
                    self.running.spawn(run_read(self.job.clone(), assignment, read, reader))
                }
            };
        }
        if !self.machine.has_jobs() {
            for reader in self.readers.values_mut() {
                reader.connection = None;
            }
        }
    }

    fn take_reader(&mut self, lane: Lane) -> Reader {
        let generation = self.generation;
        match self.readers.remove(&lane) {
            Some(reader) if reader.generation == generation => reader,
            // The source's address may lead to another process since the connection for fetches was replaced.
            Some(Reader { read_at, .. }) => Reader { connection: None, generation, read_at },
            None => Reader { connection: None, generation, read_at: monotonic() },
        }
    }
}

async fn run_search(mirror: Mirror, assignment: Arc<Assignment>, search: Search) -> Done {
    let tier = if search.place == Place::Tier { Some(&*mirror.all.remote) } else { None };
    let mut searches = Vec::new();
    for (ticket, offsets) in &search.wanted {
        let partition = &assignment.routes[&ticket.key].partition;
        searches.push(async move { (*ticket, find_tail(partition, offsets.clone(), tier).await) });
    }
    let found = join_all(searches).await;
    if found.iter().all(|(_, found)| matches!(found, Found::TierFailed(_))) {
        sleep(TIER_PAUSE).await;
    }
    Done::Searched(search, found)
}

/// Finds a copy's last records among `offsets`. Without a `tier`, reads only the disk.
pub async fn find_tail(partition: &Partition, offsets: Range<Offset>, tier: Option<&RemoteLogManager>) -> Found {
    let log = partition.log();
    let mut search = TailSearch::new(offsets.clone());
    loop {
        let turn = log.disk().reads.take().await;
        may_block(|| search_disk(&log, &mut search));
        drop(turn);
        let in_tier = log.start_offset()..log.local_start_offset();
        let Some(offset) = search.next_offset().filter(|offset| in_tier.contains(offset)) else {
            return Found::Tail(search.finish());
        };
        let Some(tier) = tier else { return Found::InTier };
        let next = offset.plus(1);
        match copy_of(tier, partition, offset..next, 0).await {
            // A log ends with a batch, so this is no gap that compaction has left.
            Ok(bytes) if bytes.is_empty() && next == offsets.end => {
                return Found::TierFailed(format!("no remote segment has offset {offset}"));
            }
            Ok(bytes) => may_block(|| search.add(&bytes)),
            Err(error) => return Found::TierFailed(error.to_string()),
        }
    }
}

/// Searches until the search is done, or the disk cannot supply the next batch.
fn search_disk(log: &Log, search: &mut TailSearch) {
    while let Some(offset) = search.next_offset() {
        let Ok(slice) = log.read_checked(offset..offset.plus(1), 0) else { return };
        let Ok(bytes) = slice.read_all() else { return };
        search.add(&bytes);
    }
}

async fn run_read(job: Job, assignment: Arc<Assignment>, read: Read, mut reader: Reader) -> Done {
    sleep_until(reader.read_at).await;
    let outcome = reader.read(&job, &assignment, &read).await;
    let outcome = outcome.unwrap_or_else(|error| ReadOutcome::Failed(format!("the source: {error}")));
    Done::Read(read, outcome, reader)
}

impl Reader {
    async fn read(&mut self, job: &Job, assignment: &Assignment, read: &Read) -> Result<ReadOutcome> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => job.connect().await?,
        };
        let mut topics = Topics::default();
        let mut wanted = Vec::new();
        for (ticket, offset, bytes) in &read.wanted {
            let route = &assignment.routes[&ticket.key];
            topics.add(route);
            wanted.push((route, *offset, *bytes));
        }
        topics.choose_version(&mut connection);
        let pace = &job.shared.pace;
        let (cost, answers) = topics.read(&mut connection, &wanted, pace, &job.mirror.all.memory).await?;
        self.connection = Some(connection);
        self.read_at = match read.lane {
            Lane::Urgent => pace.charge(cost, monotonic()),
            Lane::Background => pace.charge_background(cost, monotonic()),
        };
        Ok(answers.map_or(ReadOutcome::Withheld, ReadOutcome::Answered))
    }
}
