//! `ottla topic backup`.

use std::path::{Path, PathBuf};

use client::cluster::Cluster;
use client::leaders;
use sorting::Collect as _;

use super::folder::{self, TopicFiles, unwritable};
use super::groups::{self, GroupArgs};
use super::ids::{IdScan, SchemaArgs};
use super::manifest::{self, Manifest, Outline, StoredTopic};
use super::outcome::{Transfer, TransferredTopic, interrupted};
use super::range::ReadArgs;
use super::reader::Reader;
use super::source::{self, Snapshot};
use crate::commands::completion;
use crate::frame::connect::connect;
use crate::frame::error::ToolError;
use crate::frame::options::Options;
use crate::frame::report::{Report, interruption};
use crate::queries::patterns::TopicArguments;
use crate::queries::schema::client::RegistryClient;

const DONE: &str = "saved";

/// The options of `ottla topic backup`.
#[derive(Debug, clap::Args)]
pub struct BackupArgs {
    /// The topics, by name or by a pattern such as 'orders-*'.
    #[arg(required = true, value_name = "TOPIC", add = completion::topics())]
    topics: Vec<String>,
    /// The folder for the backup, which must be new or empty. Only its owner will have access.
    #[arg(long, value_name = "FOLDER")]
    to: PathBuf,
    #[command(flatten)]
    schemas: SchemaArgs,
    #[command(flatten)]
    read: ReadArgs,
    /// Shows what would be saved, and writes nothing.
    #[arg(long)]
    dry_run: bool,
}

/// A topic whose end is fixed.
struct Planned {
    outline: Outline,
    snapshot: Snapshot,
    scan: IdScan,
}

impl Planned {
    fn entry(&self, dir: &Path) -> TransferredTopic {
        let offsets = self.snapshot.selection.offset_count();
        TransferredTopic {
            groups: self.outline.groups.iter().map(|group| group.name.clone()).collect(),
            ..TransferredTopic::new(&self.outline.name, &dir.display().to_string(), offsets)
        }
    }
}

pub async fn run(options: &Options, args: &BackupArgs) -> Result<Report, ToolError> {
    folder::check_unused(&args.to)?;
    let cluster = &mut connect(options).await?;
    let mut names = args.topics.clone();
    TopicArguments::Names(&mut names).expand(cluster).await?;
    let registry = RegistryClient::new(args.schemas.schema_registry.as_deref(), cluster);
    let mut transfer = Transfer::new(args.dry_run, Vec::new());
    let created_at_ms = host::clock::now().0;
    let bounds = args.read.bounds()?;

    // Read the groups before any end is fixed. Otherwise a group could commit an offset beyond the end of the backup.
    let group_offsets = groups::read(cluster, &GroupArgs::ALL, &mut transfer.warnings).await?;
    let mut planned = Vec::new();
    for name in names.iter().collect_set() {
        super::topic_name(name).map_err(ToolError::Usage)?;
        let partitions = leaders::partitions_of(&source::metadata(cluster, name).await?).collect_set();
        let mut outline = source::outline(cluster, name).await?;
        // Partitions may have been added between the two requests.
        outline.partition_count = partitions.len() as i32;
        outline.groups = groups::in_partitions(&group_offsets, &partitions);
        let snapshot = Snapshot::take(cluster, name, &partitions, bounds).await?;
        planned.push(Planned { outline, snapshot, scan: IdScan::new(&registry, name, &args.schemas).await? });
    }
    if args.dry_run {
        transfer.topics.extend(planned.iter().map(|topic| topic.entry(&args.to)));
        return Ok(transfer.report(DONE, None));
    }

    let mut signals = interruption::take_over();
    folder::create(&args.to).map_err(|error| unwritable(&args.to, &error))?;
    let write = async {
        let mut manifest = Manifest { version: manifest::VERSION, created_at_ms, topics: Vec::new() };
        for topic in planned {
            manifest.topics.push(save(cluster, &registry, topic, args, &mut transfer).await?);
        }
        manifest.write(&args.to).map_err(|error| unwritable(&args.to, &error))
    };
    let result = tokio::select! {
        biased;
        error = interrupted(&mut signals) => Err(error),
        result = write => result,
    };
    let Err(error) = result else { return Ok(transfer.report(DONE, None)) };
    // Without the manifest, not even the finished topics can be restored.
    transfer.topics.clear();
    let advice =
        format!("the backup is incomplete; delete {}, and run this command again. The cause", args.to.display());
    Ok(transfer.report(DONE, Some(error.context(advice))))
}

async fn save(
    cluster: &Cluster,
    registry: &RegistryClient,
    topic: Planned,
    args: &BackupArgs,
    transfer: &mut Transfer,
) -> Result<StoredTopic, ToolError> {
    let entry = topic.entry(&args.to);
    let Planned { mut outline, snapshot, mut scan } = topic;
    let files = TopicFiles::create(&args.to, &outline.name, &snapshot.selection);
    let mut files = files.map_err(|error| unwritable(&args.to, &error))?;
    let mut reader = Reader::of_cluster(cluster, &snapshot, args.read.rate).await?;
    while let Some(fetched) = reader.next().await? {
        scan.add(&fetched, reader.times())?;
        files.append(&fetched)?;
    }
    let partitions = files.finish().map_err(|error| unwritable(&args.to, &error))?;
    outline.schemas = scan.finish(registry, &mut transfer.warnings).await?;
    let records = partitions.iter().map(|partition| partition.records).sum();
    transfer.topics.push(TransferredTopic { records, is_complete: true, has_source_grown: reader.has_grown, ..entry });
    transfer.warnings.extend(reader.warnings());
    Ok(StoredTopic { outline, partitions })
}
