//! `ottla apply`: makes a cluster match a file. [`export`] writes such a file.
//!
//! The [`File`] is compared with the cluster, which gives a [`plan`] of steps. All are checked before the first is made.

mod current;
pub mod export;
mod file;
mod keys;
pub mod outcome;
mod plan;
mod step;
mod yaml;

use std::path::{Path, PathBuf};
use std::time::Duration;

use client::cluster::{Cluster, RETRY_INTERVAL};
use kafka_protocol::messages::MetadataRequest;

use crate::connect::connect;
use crate::error::ToolError;
use crate::input;
use crate::options::{Options, Run};
use crate::report::{Report, note};
use file::File;
use outcome::Outcome;

const MAX_FILE_BYTES: u64 = 16 << 20;
/// A controller writes at most 10,000 records for a request.
const STEPS_PER_REQUEST: usize = 1_000;
/// How long to wait for the brokers to show the changes.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The options of `ottla apply`.
#[derive(Debug, clap::Args)]
pub struct ApplyArgs {
    /// A YAML file, as `ottla export` writes it; `-` for stdin.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Shows and checks the differences, and changes nothing.
    #[arg(long)]
    dry_run: bool,
    /// Also deletes what the file lacks, of these kinds. The file must end with the line `...`.
    #[arg(long, value_name = "KIND,...", value_delimiter = ',')]
    prune: Vec<Prune>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Prune {
    Topics,
    Configs,
    Acls,
    Quotas,
}

impl Run for ApplyArgs {
    async fn run(self, options: &Options) -> Result<Report, ToolError> {
        let file = read(&self.file)?;
        if !self.prune.is_empty() && !file.has_end_marker {
            let reason = "the file may be cut off; if it is whole, end it with the line `...`, which --prune needs";
            return Err(ToolError::file(&self.file, reason));
        }
        let mut cluster = connect(options).await?;
        let outcomes = self.apply(&mut cluster, &file).await?;
        if !outcomes.is_empty() && outcomes.iter().all(Outcome::is_done) {
            let settled = host::task::timeout(SETTLE_TIMEOUT, self.settle(&mut cluster, &file)).await;
            if settled.is_err() {
                note("warning: the changes are made, but not every broker shows them yet");
            }
        }
        Ok(outcome::report(&outcomes, self.dry_run))
    }
}

fn read(path: &Path) -> Result<File, ToolError> {
    File::parse(&input::text_within(path, MAX_FILE_BYTES)?).map_err(|error| ToolError::file(path, error))
}

impl ApplyArgs {
    /// Plans again if another client is quicker, as when each node of a cluster applies the file at its start.
    async fn apply(&self, cluster: &mut Cluster, file: &File) -> Result<Vec<Outcome>, ToolError> {
        let retries = cluster.patience.start_retries();
        let mut outcomes = Vec::<Outcome>::new();
        loop {
            let mut steps = match plan::plan(cluster, file, &self.prune).await {
                Ok(steps) => steps,
                Err(error) if outcomes.iter().any(Outcome::is_done) => {
                    error.print(false);
                    return Ok(outcomes);
                }
                Err(ToolError::Usage(reason)) => return Err(ToolError::file(&self.file, reason)),
                Err(error) => return Err(error),
            };
            outcomes.retain(Outcome::is_done);
            steps.retain(|(step, _)| !outcomes.iter().any(|done| done.step == *step));
            let done = outcomes.len();
            outcomes.extend(steps.into_iter().map(|(step, line)| Outcome { step, line, is_sent: false, error: None }));
            let open = &mut outcomes[done..];
            send(cluster, open, true).await;
            if !self.dry_run && open.iter().all(|outcome| outcome.error.is_none()) {
                send(cluster, open, false).await;
            }
            let mut failures = open.iter().filter_map(|outcome| Some((&outcome.step, outcome.error.as_ref()?)));
            if !failures.any(|(step, error)| step.is_overtaken(error)) || !cluster.patience.backs_off(retries).await {
                return Ok(outcomes);
            }
        }
    }

    /// Waits until each broker shows the changes, so that the next command can rely on them. Skips a broker that cannot
    /// be asked: the changes are committed, and it will learn them.
    async fn settle(&self, cluster: &mut Cluster, file: &File) {
        self.wait_for(cluster, file).await;
        let request = MetadataRequest::default().with_topics(Some(Vec::new()));
        let brokers = cluster.metadata(&request).await.unwrap_or_default().brokers;
        if brokers.len() == 1 {
            return;
        }
        for broker in brokers {
            if let Ok(mut view) = cluster.through(broker.node_id.0).await {
                self.wait_for(&mut view, file).await;
            }
        }
    }

    async fn wait_for(&self, cluster: &mut Cluster, file: &File) {
        while plan::plan(cluster, file, &self.prune).await.is_ok_and(|steps| !steps.is_empty()) {
            host::task::sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Makes the steps up to the first that fails. A dry run goes on to find all mistakes, unless the cluster is in trouble.
async fn send(cluster: &mut Cluster, outcomes: &mut [Outcome], is_dry_run: bool) {
    let groups = outcomes.chunk_by_mut(|a, b| a.step.goes_with(&b.step));
    for batch in groups.flat_map(|group| group.chunks_mut(STEPS_PER_REQUEST)) {
        let results = step::send(cluster, &Vec::from_iter(batch.iter().map(|outcome| &outcome.step)), is_dry_run).await;
        for (outcome, result) in batch.iter_mut().zip(results) {
            (outcome.is_sent, outcome.error) = (!is_dry_run, result.err());
        }
        if batch.iter().flat_map(|outcome| &outcome.error).any(|error| !is_dry_run || error.is_transient()) {
            return;
        }
    }
}
