//! `ottla topic restore`.

use std::path::PathBuf;

use sorting::Collect as _;

use super::delivery::{self, Job, TargetArgs, Words};
use super::folder;
use super::manifest::{Manifest, StoredTopic};
use super::range::{ReadArgs, Selection};
use super::reader::Reader;
use super::settings::{RETENTION_BYTES, RETENTION_MS};
use super::target::Target;
use crate::frame::connect::connect;
use crate::frame::error::ToolError;
use crate::frame::options::Options;
use crate::frame::report::{Report, first_few};
use crate::queries::schema::client::{RegistryClient, url};
use crate::queries::schema::transfer::TopicSchemas;

/// The options of `ottla topic restore`.
#[derive(Debug, clap::Args)]
pub struct RestoreArgs {
    /// The folder of the backup.
    folder: PathBuf,
    /// The topics to restore; by default, all in the backup.
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// Restores one topic under this name.
    #[arg(long = "as", value_name = "NAME", value_parser = super::topic_name)]
    new_name: Option<String>,
    /// The schema registry that gets the schemas; by default, the cluster's built-in registry.
    #[arg(long, value_name = "URL", value_parser = url)]
    schema_registry: Option<String>,
    /// Registers no schemas, and leaves all schema ids as they are.
    #[arg(long, conflicts_with = "schema_registry")]
    without_schemas: bool,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    write: TargetArgs,
}

pub async fn run(options: &Options, args: &RestoreArgs) -> Result<Report, ToolError> {
    let mut topics = Manifest::read(&args.folder)?.topics;
    let names = Vec::from_iter(topics.iter().map(|topic| topic.outline.name.clone()));
    if let Some(absent) = args.topics.iter().find(|name| !names.contains(name)) {
        return Err(ToolError::Usage(format!("the backup has no topic {absent}, only {}", first_few(&names))));
    }
    topics.retain(|topic| args.topics.is_empty() || args.topics.contains(&topic.outline.name));
    if args.new_name.is_some() && topics.len() != 1 {
        return Err(ToolError::Usage(format!("--as needs one topic: name one of {}", first_few(&names))));
    }
    args.write.groups.check_found(topics.iter().flat_map(|topic| &topic.outline.groups))?;

    let cluster = &mut connect(options).await?;
    let bounds = args.read.bounds()?;
    let mut jobs = Vec::new();
    let mut warnings = Vec::new();
    for topic in &topics {
        let mut outline = topic.outline.clone();
        outline.groups = args.write.groups.select(outline.groups);
        if args.without_schemas {
            outline.schemas = TopicSchemas::default();
        }
        let offsets = topic.partitions.iter().map(|stored| bounds.offsets(stored.start_offset..stored.end_offset));
        let selection = Selection { offsets: (0..).zip(offsets).collect_map(), times: bounds.times };
        let name = args.new_name.as_ref().unwrap_or(&outline.name);
        let mut target = Target::plan(cluster, &outline, name, &args.write).await?;
        check_retention(topic, &selection, &target)?;
        warnings.append(&mut target.warnings);
        jobs.push(Job { outline, reader: Reader::of_backup(&args.folder, topic, selection, args.read.rate), target });
    }
    // This check reads all files, so it comes after the quick ones.
    for topic in &topics {
        folder::verify(&args.folder, topic)?;
    }
    let registry = RegistryClient::new(args.schema_registry.as_deref(), cluster);
    let words = Words { done: "restored", registry_option: "--schema-registry" };
    delivery::run(cluster, &registry, jobs, &args.write, words, warnings).await
}

/// Fails if the target's retention could delete records as soon as they are written. The records keep their timestamps,
/// so they have gone on ageing in the backup.
fn check_retention(topic: &StoredTopic, selection: &Selection, target: &Target) -> Result<(), ToolError> {
    let now = host::clock::now().0;
    for (stored, offsets) in topic.partitions.iter().zip(selection.offsets.values()) {
        if stored.records == 0 || offsets.is_empty() {
            continue;
        }
        if let (Some(oldest), Some(limit)) = (stored.oldest_timestamp_ms, target.retention(RETENTION_MS))
            && now.saturating_sub(oldest.max(selection.times.from.unwrap_or(0))) > limit
        {
            return Err(target.would_delete(RETENTION_MS));
        }
        if target.retention(RETENTION_BYTES).is_some_and(|limit| stored.log_bytes > limit.unsigned_abs()) {
            return Err(target.would_delete(RETENTION_BYTES));
        }
    }
    Ok(())
}
