//! `ottla apply`: makes a cluster match a file. `ottla export` writes such a file.
//!
//! The command compares the [`File`] with the cluster, and makes a [`plan`] of steps. It checks all steps before it
//! carries out the first. Two options take entries out of the file before the comparison: `--fit` removes what a small
//! test cluster does not support ([`fit`]), and `--at-start` what a starting node must leave alone ([`at_start`]).

mod at_start;
mod batches;
pub mod current;
mod file;
mod fit;
pub mod keys;
pub mod outcome;
mod plan;
mod preview;
mod prune;
pub mod rules;
mod sources;
mod step;
pub mod yaml;

use std::path::PathBuf;
use std::time::Duration;

use client::cluster::{Cluster, RETRY_INTERVAL};
use kafka_protocol::messages::MetadataRequest;

use crate::commands::running::Run;
use crate::frame::connect::connect;
use crate::frame::error::ToolError;
use crate::frame::options::Options;
use crate::frame::report::{Report, interruption, note};
use at_start::AtStart;
use file::File;
use outcome::{Outcome, Summary};
use plan::Planned;
use preview::Preview;
use prune::Prune;

/// How long to wait for the brokers to show the changes.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The options of `ottla apply`.
#[derive(Debug, clap::Args)]
pub struct ApplyArgs {
    /// YAML files in the format of `ottla export`, or folders of such files; `-` reads stdin.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Shows the changes and checks that the cluster would accept them, but changes nothing.
    #[arg(long)]
    dry_run: bool,
    /// Shortens a retention even if that removes records that a group has not read.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    prune: Prune,
    /// Adapts a production file to a small test cluster.
    ///
    /// Ignores `cluster_id`, lowers replication factors to the number of brokers, and leaves out ACLs, tiered storage
    /// and schema validation if the cluster lacks them.
    #[arg(long, conflicts_with = "prune")]
    fit: bool,
    /// Internal: what a node that starts with OTTLA_APPLY asks for.
    #[arg(long, hide = true, conflicts_with_all = ["prune", "dry_run"])]
    at_start: Option<AtStart>,
}

impl Run for ApplyArgs {
    async fn run(self, options: &Options) -> Result<Report, ToolError> {
        let mut file = sources::read(&self.files)?;
        if !self.prune.is_empty() {
            file.check_whole()?;
        }
        let mut cluster = connect(options).await?;
        if !self.prune.is_empty() {
            crate::commands::running::name_cluster(&mut cluster, options).await?;
        }
        let mut summary = Summary { is_dry_run: self.dry_run, names_files: file.count > 1, ..Summary::default() };
        if self.fit {
            summary.warnings.extend(fit::fit(&mut cluster, &mut file).await?);
        }
        check_cluster_id(&mut cluster, &file).await?;
        if self.at_start == Some(AtStart::Compare) {
            if plan::plan(&mut cluster, &file, &self.prune).await?.is_empty() {
                return Ok(summary.report(&[]));
            }
            return Err(ToolError::Usage("the cluster differs from the file".to_owned()));
        }
        let outcomes = self.apply(&mut cluster, &mut file, &mut summary).await?;
        if self.dry_run {
            return Ok(summary.report(&outcomes));
        }
        if outcomes.iter().all(Outcome::is_done) {
            if let Some(at_start) = self.at_start {
                at_start.finish(&mut cluster).await?;
            }
            let limit = SETTLE_TIMEOUT.min(cluster.patience.timeout());
            if !outcomes.is_empty() && host::task::timeout(limit, self.settle(&mut cluster, &file)).await.is_err() {
                note("warning: the changes are made, but not every broker shows them yet");
            }
        }
        Ok(summary.report(&outcomes))
    }
}

async fn check_cluster_id(cluster: &mut Cluster, file: &File) -> Result<(), ToolError> {
    let Some((place, wanted)) = &file.cluster_id else { return Ok(()) };
    let found = crate::queries::identity::read_id(cluster).await?;
    if found == *wanted {
        return Ok(());
    }
    place.refuse(format!("the file is for the cluster {wanted}, and this one is {found}"))
}

impl ApplyArgs {
    /// Plans the steps and carries them out. Plans again if another client has made a change first, which happens when
    /// each node of a cluster applies the file at its start.
    async fn apply(
        &self,
        cluster: &mut Cluster,
        file: &mut File,
        summary: &mut Summary,
    ) -> Result<Vec<Outcome>, ToolError> {
        let retries = cluster.patience.start_retries();
        let mut outcomes = Vec::<Outcome>::new();
        loop {
            let mut steps = match self.plan(cluster, file).await {
                Ok(steps) => steps,
                Err(error) if outcomes.iter().any(Outcome::is_done) => {
                    error.print(false);
                    return Ok(outcomes);
                }
                Err(error) => return Err(error),
            };
            outcomes.retain(Outcome::is_done);
            steps.retain(|(step, _)| !outcomes.iter().any(|done| done.step == *step));
            let done = outcomes.len();
            outcomes.extend(steps.into_iter().map(|(step, place)| Outcome::new(step, place)));
            let preview = Preview::of(cluster, file, &outcomes[done..]).await;
            let refusals = Vec::from_iter(outcomes[done..].iter().map(|outcome| preview.check(&outcome.step).err()));
            // Report the preview from before the first step. It counts the records that the steps remove, and records
            // that are already gone cannot be counted.
            if done == 0 {
                summary.preview = preview;
            }
            let on_progress = |outcomes: &[Outcome]| {
                if !self.dry_run {
                    interruption::record(|| summary.report(outcomes));
                }
            };
            batches::send(cluster, &mut outcomes, done, true, on_progress).await;
            for (outcome, refusal) in outcomes[done..].iter_mut().zip(refusals) {
                if !self.force && outcome.error.is_none() {
                    outcome.error = refusal;
                }
            }
            if !self.dry_run && outcomes.iter().all(|outcome| outcome.error.is_none()) {
                batches::send(cluster, &mut outcomes, done, false, on_progress).await;
            }
            let mut failures = outcomes.iter().filter_map(|outcome| Some((&outcome.step, outcome.error.as_ref()?)));
            if !failures.any(|(step, error)| step.may_pass(error)) || !cluster.patience.backs_off(retries).await {
                return Ok(outcomes);
            }
        }
    }

    async fn plan(&self, cluster: &mut Cluster, file: &mut File) -> Result<Vec<Planned>, ToolError> {
        let Some(at_start) = self.at_start else { return plan::plan(cluster, file, &self.prune).await };
        at_start.narrow(cluster, file).await?;
        let mut steps = plan::plan(cluster, file, &self.prune).await?;
        at_start.prepare(cluster, &mut steps).await?;
        Ok(steps)
    }

    /// Waits until each broker shows the changes, so that the next command can rely on them. A broker that cannot be
    /// asked is skipped: the changes are committed, so that broker will learn of them anyway.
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
