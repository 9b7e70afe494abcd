//! `ottla topic copy`, `topic backup` and `topic restore`.
//!
//! The three commands share one engine. A [`Reader`](reader::Reader) yields the committed batches of a topic, from a
//! cluster or from a backup. They go into a topic ([`writer`]) or into a folder ([`folder`]). Large batches travel as
//! they are stored, without being decompressed.
//!
//! A command first makes all checks that it can, and writes only then: the schemas, the topic, the records, the
//! configs that would have disturbed the records, and the offsets of the groups.

mod backup;
mod batches;
mod delivery;
mod folder;
mod groups;
mod ids;
mod ledger;
mod manifest;
pub mod outcome;
mod range;
mod reader;
mod restore;
mod settings;
mod source;
mod target;
mod writer;

use std::collections::BTreeMap;

use client::cluster::Cluster;
use model::TopicName;

use crate::commands::running::Run;
use crate::commands::{completion, topic};
use crate::frame::connect::connect;
use crate::frame::error::ToolError;
use crate::frame::options::Options;
use crate::frame::report::Report;
use crate::frame::selection::{self, TopicPartitions};
use crate::queries::identity::read_id;
use crate::queries::schema::client::{RegistryClient, url};
use crate::queries::schema::transfer::{TopicSchemas, UsedIds};
use batches::ForTopic;
use delivery::{Job, TargetArgs};
use ids::{IdScan, SchemaArgs};
use manifest::Outline;
use range::ReadArgs;
use reader::Reader;
use settings::{RETENTION_BYTES, RETENTION_MS};
use source::Snapshot;
use target::Target;

/// The commands of `ottla topic`. Those that are declared here use files or a second cluster, so the console cannot run
/// them.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    #[command(flatten)]
    Admin(topic::Command),
    /// Copies the committed records of a topic to another topic, with its configs and schemas.
    Copy(Box<CopyArgs>),
    /// Writes topics to a folder: their committed records, configs, schemas and the offsets of their groups.
    Backup(Box<backup::BackupArgs>),
    /// Creates topics from the folder that `backup` has written.
    Restore(Box<restore::RestoreArgs>),
}

impl Run for Command {
    async fn run(self, options: &Options) -> Result<Report, ToolError> {
        match self {
            Self::Admin(command) => command.run(options).await,
            Self::Copy(args) => Box::pin(copy(options, &args)).await,
            Self::Backup(args) => Box::pin(backup::run(options, &args)).await,
            Self::Restore(args) => Box::pin(restore::run(options, &args)).await,
        }
    }
}

/// The options of `ottla topic copy`.
#[derive(Debug, clap::Args)]
pub struct CopyArgs {
    /// The topic to read. Write orders:0,2 to select partitions.
    #[arg(value_name = "SOURCE[:PARTITION,...]", add = completion::topics())]
    source: TopicPartitions,
    /// The topic to write, which is created if it does not exist. With --to-profile, the default is the source's name.
    #[arg(required_unless_present = "to_profile", value_parser = topic_name)]
    target: Option<String>,
    /// Writes to the cluster of this profile. The common options apply only to the source, except for --timeout.
    #[arg(long, value_name = "NAME")]
    to_profile: Option<String>,
    /// The schema registry of the target. The default is the source's, or with --to-profile that cluster's own.
    #[arg(long, value_name = "URL", value_parser = url, conflicts_with = "without_schemas")]
    to_schema_registry: Option<String>,
    #[command(flatten)]
    schemas: SchemaArgs,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    write: TargetArgs,
}

async fn copy(options: &Options, args: &CopyArgs) -> Result<Report, ToolError> {
    let topic = &topic_name(&args.source.topic).map_err(ToolError::Usage)?;
    let name = args.target.as_ref().unwrap_or(topic);
    let source = &mut connect(options).await?;
    let cluster = &mut match &args.to_profile {
        Some(profile) => {
            let options = Options { profile: Some(profile.clone()), timeout: options.timeout, ..Options::default() };
            connect(&options).await.map_err(|error| error.context("--to-profile"))?
        }
        None => connect_again(source).await?,
    };
    let source_url = args.schemas.schema_registry.as_deref();
    let target_url = match &args.to_schema_registry {
        None if args.to_profile.is_none() => source_url,
        url => url.as_deref(),
    };
    let is_same_cluster = args.to_profile.is_none() || read_id(source).await? == read_id(cluster).await?;
    let is_same_registry = source_url == target_url && (source_url.is_some() || is_same_cluster);

    let partitions = selection::select(source, std::slice::from_ref(&args.source)).await?;
    let mut outline = source::outline(source, topic).await?;
    let mut target = Target::plan(cluster, &outline, name, &args.write).await?;
    let mut warnings = std::mem::take(&mut target.warnings);
    // Read the groups before the end is fixed. Otherwise a group could commit an offset beyond the end of the copy.
    let group_offsets = groups::read(source, &args.write.groups, &mut warnings).await?;
    outline.groups = args.write.groups.select(groups::in_partitions(&group_offsets, &partitions));
    args.write.groups.check_found(outline.groups.iter())?;
    let snapshot = Snapshot::take(source, topic, &partitions, args.read.bounds()?).await?;
    check_retention(source, &outline, &snapshot, &target, args.read.rate).await?;

    let registry = RegistryClient::new(source_url, source);
    let mut scan = IdScan::new(&registry, topic, &args.schemas).await?;
    if is_same_registry {
        // The ids stay valid, so the records need not be searched for them.
        if scan.is_wanted() {
            outline.schemas = TopicSchemas::read(&registry, topic, UsedIds::default(), &mut warnings).await?;
        }
    } else {
        let mut reader = Reader::of_cluster(source, &snapshot, args.read.rate).await?;
        while scan.needs_more() {
            let Some(fetched) = reader.next().await? else { break };
            scan.add(&fetched, snapshot.selection.times)?;
        }
        drop(reader);
        outline.schemas = scan.finish(&registry, &mut warnings).await?;
    }

    let reader = Reader::of_cluster(source, &snapshot, args.read.rate).await?;
    let jobs = vec![Job { outline, reader, target }];
    let registry = RegistryClient::new(target_url, cluster);
    let words = delivery::Words { done: "copied", registry_option: "--to-schema-registry" };
    delivery::run(cluster, &registry, jobs, &args.write, words, warnings).await
}

/// Fails if the target's retention is lower than the source's, and could delete records as soon as they are written.
async fn check_retention(
    source: &mut Cluster,
    outline: &Outline,
    snapshot: &Snapshot,
    target: &Target,
    rate: Option<u64>,
) -> Result<(), ToolError> {
    if let Some(max_age) = target.lower_retention(RETENTION_MS, outline)
        && snapshot.has_records_before(source, host::clock::now().0.saturating_sub(max_age)).await?
    {
        return Err(target.would_delete(RETENTION_MS));
    }
    let Some(max_bytes) = target.lower_retention(RETENTION_BYTES, outline) else { return Ok(()) };
    // Only a read tells the size of a range. It stops at the first partition that is too large.
    let mut reader = Reader::of_cluster(source, snapshot, rate).await?;
    let rules = ForTopic {
        times: reader.times(),
        new_ids: BTreeMap::new(),
        max_batch_bytes: target.max_batch_bytes(),
        is_from_backup: false,
    };
    let mut sizes = BTreeMap::<i32, i64>::new();
    while let Some(fetched) = reader.next().await? {
        let size = sizes.entry(fetched.partition.partition.0).or_default();
        *size += rules.convert(&fetched)?.batches.iter().map(|batch| batch.len() as i64).sum::<i64>();
        if *size > max_bytes {
            return Err(target.would_delete(RETENTION_BYTES));
        }
    }
    Ok(())
}

/// Checks the name of a topic that is read or written.
fn topic_name(name: &str) -> Result<String, String> {
    TopicName::check(name).map_err(|error| error.to_string())?;
    if crate::queries::topic::is_internal(name) {
        return Err(format!("{name} is an internal topic, whose records mean something only in their own place"));
    }
    Ok(name.to_owned())
}

/// Returns another client for the same cluster. A fetcher and a sender each need their own.
async fn connect_again(cluster: &Cluster) -> Result<Cluster, ToolError> {
    Ok(Cluster::start(cluster.addresses().to_vec(), cluster.dialer().clone(), cluster.patience.timeout()).await?)
}
