//! Writes topics into a cluster, for `copy` and `restore`.

use std::collections::VecDeque;

use client::cluster::Cluster;
use model::ErrorCode;

use super::batches::ForTopic;
use super::groups::{self, GroupArgs};
use super::ledger::Ledger;
use super::manifest::Outline;
use super::outcome::{Transfer, TransferredTopic, interrupted};
use super::reader::Reader;
use super::target::Target;
use super::writer;
use crate::frame::connect::command_line;
use crate::frame::error::ToolError;
use crate::frame::report::Report;
use crate::frame::report::interruption::{self, Signals};
use crate::queries::schema::client::RegistryClient;
use crate::queries::schema::transfer::{Move, Plan};

/// The options for the topics that are written.
#[derive(Debug, clap::Args)]
pub struct TargetArgs {
    /// Adds the records to a topic that already has some.
    #[arg(long)]
    pub append: bool,
    /// A config for the new topic, in place of the source's; may be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = crate::frame::units::config_entry)]
    pub config: Vec<(String, String)>,
    /// The replication factor of the new topic.
    ///
    /// By default, that of the source, capped at the number of brokers, but at least the cluster's default.
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    pub replication_factor: Option<i16>,
    #[command(flatten)]
    pub groups: GroupArgs,
    /// Registers the schemas that the records need even in subjects that exist, which changes their latest versions.
    #[arg(long)]
    add_versions: bool,
    /// Makes all checks and shows what would be written, but changes nothing.
    #[arg(long)]
    dry_run: bool,
}

/// A topic to write.
pub struct Job {
    /// The source, with only the groups that the user has asked for.
    pub outline: Outline,
    pub reader: Reader,
    pub target: Target,
}

/// The words in which the messages of `copy` and `restore` differ.
#[derive(Clone, Copy)]
pub struct Words {
    pub done: &'static str,
    /// The option that names the target's registry.
    pub registry_option: &'static str,
}

/// Checks the groups and the schemas of all jobs, and then writes one topic after the other.
pub async fn run(
    cluster: &mut Cluster,
    registry: &RegistryClient,
    jobs: Vec<Job>,
    args: &TargetArgs,
    words: Words,
    warnings: Vec<String>,
) -> Result<Report, ToolError> {
    let mut transfer = Transfer::new(args.dry_run, warnings);
    groups::check(cluster, &jobs).await?;
    let mut moves = Vec::new();
    for Job { outline, target, .. } in &jobs {
        moves.push(Move { schemas: &outline.schemas, source: &outline.name, target: &target.name });
    }
    let mut plan = match Plan::new(registry, &moves, args.add_versions).await {
        Err(error) if error.is(ErrorCode::UnsupportedVersion) => {
            return Err(ToolError::Usage(format!(
                "the records have schemas, but the target's cluster has no registry: name one with {} URL, or add \
                 --without-schemas",
                words.registry_option
            )));
        }
        plan => plan?,
    };
    if args.dry_run {
        transfer.schemas = plan.preview();
        for job in &jobs {
            let groups = Vec::from_iter(job.outline.groups.iter().map(|group| group.name.clone()));
            transfer.topics.push(TransferredTopic { groups, ..job.entry() });
        }
        return Ok(transfer.report(words.done, None));
    }

    // From here on, a signal must not end the command before it has said what state the target is in.
    let mut signals = interruption::take_over();
    if let Err(error) = plan.apply(registry, &mut transfer.schemas).await {
        return Ok(transfer.report(words.done, Some(error.context("no record was written"))));
    }
    let mut jobs = VecDeque::from(jobs);
    while let Some(mut job) = jobs.pop_front() {
        let mut entry = job.entry();
        let later = Vec::from_iter(jobs.iter_mut().map(|job| &mut job.target));
        let result = match job.target.create_ahead(cluster, later).await {
            Ok(()) => job.run(cluster, &plan, &mut entry, &mut signals).await,
            Err(error) => Err(error),
        };
        transfer.warnings.extend(job.reader.warnings());
        transfer.topics.push(entry);
        if let Err(error) = result {
            transfer.warnings.extend(not_started(cluster, &jobs));
            return Ok(transfer.report(words.done, Some(error)));
        }
    }
    Ok(transfer.report(words.done, None))
}

/// Returns the warnings about the jobs that come after a failed one.
fn not_started(cluster: &Cluster, jobs: &VecDeque<Job>) -> Vec<String> {
    let mut warnings = Vec::new();
    let names = Vec::from_iter(jobs.iter().map(|job| job.outline.name.as_str()));
    if !names.is_empty() {
        warnings.push(format!("these topics were not started: {}", names.join(" ")));
    }
    let created = jobs.iter().filter(|job| job.target.is_created_ahead);
    let created = Vec::from_iter(created.map(|job| job.target.name.as_str()));
    if !created.is_empty() {
        let delete = command_line(cluster, &format!("topic delete {}", created.join(" ")));
        warnings.push(format!("some of them were created, and are empty; to start over, delete them with `{delete}`"));
    }
    warnings
}

impl Job {
    fn entry(&self) -> TransferredTopic {
        TransferredTopic {
            is_new: self.target.is_new(),
            ..TransferredTopic::new(&self.outline.name, &self.target.name, self.reader.offset_count())
        }
    }

    async fn run(
        &mut self,
        cluster: &mut Cluster,
        plan: &Plan,
        entry: &mut TransferredTopic,
        signals: &mut Signals,
    ) -> Result<(), ToolError> {
        let Self { outline, reader, target } = self;
        target.create(cluster, false).await?;
        let mut ledger = Ledger::default();
        for (partition, offset) in outline.groups.iter().flat_map(|group| &group.offsets) {
            ledger.watch(*partition, *offset);
        }
        let rules = ForTopic {
            times: reader.times(),
            new_ids: plan.new_ids(&outline.name, &outline.schemas),
            max_batch_bytes: target.max_batch_bytes(),
            is_from_backup: reader.is_backup(),
        };
        let wrote = writer::write(cluster, &target.name, reader, rules, ledger, interrupted(signals)).await;
        let wrote = wrote.map_err(|error| incomplete(cluster, target, error))?;
        entry.records = wrote.written.iter().map(|written| written.records).sum();
        if let Some(error) = wrote.error {
            return Err(incomplete(cluster, target, error));
        }
        let checked = target.check_ends(cluster, &wrote.written).await;
        checked.map_err(|error| incomplete(cluster, target, error))?;
        entry.is_complete = true;
        entry.has_source_grown = reader.has_grown;

        // Go on after a failure: each error tells the user a command that could not be worked out later.
        let mut errors = Vec::from_iter(target.apply_deferred(cluster).await.err());
        for group in &outline.groups {
            match groups::set(cluster, group, target, &wrote.ledger).await {
                Ok(()) => entry.groups.push(group.name.clone()),
                Err(error) => errors.push(error),
            }
        }
        errors.into_iter().reduce(|earlier, later| later.context(earlier)).map_or(Ok(()), Err)
    }
}

/// Adds to an error what the user can do about a target that has only some of its records.
fn incomplete(cluster: &Cluster, target: &Target, error: ToolError) -> ToolError {
    let name = &target.name;
    let advice = if target.has_records() {
        let last = command_line(cluster, &format!("consume {name} --from -10 --until latest"));
        format!(
            "running this command again would repeat records, so find the last ones with `{last}`, and go on with --from"
        )
    } else if target.is_new() {
        let delete = command_line(cluster, &format!("topic delete {name}"));
        // Without another config, the next attempt would fail in the same way.
        let remedy = if error.is(ErrorCode::MessageTooLarge) {
            ", and allow larger records with `--config max.message.bytes=SIZE`"
        } else if error.is(ErrorCode::InvalidRecord) && target.is_compacted() {
            ", and allow records without keys with `--config cleanup.policy=delete`"
        } else {
            ""
        };
        format!("to start over, first delete it with `{delete}`{remedy}")
    } else {
        let trim = command_line(cluster, &format!("topic trim {name} --all"));
        format!("to start over, first empty it with `{trim}`")
    };
    error.context(format!("{name} is incomplete; {advice}. The cause"))
}
