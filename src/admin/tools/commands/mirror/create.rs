//! `ottla mirror create`.

use std::path::{Path, PathBuf};

use client::cluster::Address;
use client::protocol::joined;
use mirroring::{Answer, Order, Plan, Refusal, Selection, Settings};
use serde::Serialize;
use sorting::Collect as _;

use super::{Target, selection};
use crate::frame::connect::connect;
use crate::frame::error::ToolError;
use crate::frame::escapes::shell_word;
use crate::frame::options::Options;
use crate::frame::report::{DRY_RUN, Report, Table, lines};
use crate::frame::time::parse_duration;
use crate::frame::{input, units};
use crate::queries::mirror::{orders, status};

/// The options of `ottla mirror create`.
#[derive(Debug, clap::Args)]
pub struct CreateArgs {
    /// The name of the mirror.
    name: String,
    /// The addresses of the source's brokers. This cluster's brokers must be able to reach them.
    #[arg(long, value_name = "HOST:PORT,...")]
    from: String,
    /// A Kafka client properties file for connecting to the source.
    ///
    /// Its `security.protocol`, `sasl.*`, `ssl.*` and `client.id` are sent to this cluster's brokers, with the contents
    /// of the key stores and trust stores that it names. --command-config is never used for the source.
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
    /// Copies the topics whose whole name matches; may be repeated. By default, all that do not start with `__`.
    #[arg(long, value_name = "REGEX")]
    topics: Vec<String>,
    /// Leaves out these topics; may be repeated.
    #[arg(long, value_name = "REGEX")]
    exclude_topics: Vec<String>,
    /// Copies the offsets of the groups whose whole id matches; may be repeated. The default is all.
    #[arg(long, value_name = "REGEX")]
    groups: Vec<String>,
    /// Leaves out these groups; may be repeated.
    #[arg(long, value_name = "REGEX")]
    exclude_groups: Vec<String>,
    /// Also copies the ACLs of the selected topics and groups.
    #[arg(long)]
    acls: bool,
    /// Skips the check for missed tombstones, so keys that were deleted at the source may remain here.
    ///
    /// Compaction at the source can remove a tombstone before it is copied. By default, the mirror then reads the
    /// source's partition again, and drops the deleted keys.
    #[arg(long)]
    skip_deleted: bool,
    /// States that the copied records need no schemas from this cluster's registry.
    ///
    /// If this cluster runs a registry, a mirror that leaves the source's schemas behind is refused without this
    /// option. The registry would decode the records with its own schemas of the same ids.
    #[arg(long)]
    without_schemas: bool,
    /// The most bytes per second that each broker may fetch from the source, such as 10MB.
    #[arg(long, value_name = "SIZE", value_parser = units::parse_size::<u64>)]
    throttle: Option<u64>,
    /// The replication factor of the copied topics.
    ///
    /// By default, that of the source's topic, capped at the number of brokers, but at least this cluster's default.
    #[arg(long, value_name = "N")]
    replication_factor: Option<i16>,
    /// How often new topics, configs and the groups' offsets are copied.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse_duration)]
    refresh: i64,
    /// Replaces all settings of an existing mirror, and lists the earlier options that no longer apply.
    #[arg(long)]
    replace: bool,
    /// With --replace, changes only --from and --from-config, for example for a new password.
    #[arg(long, requires = "replace", conflicts_with_all = ["topics", "exclude_topics", "groups", "exclude_groups"])]
    #[arg(conflicts_with_all = ["acls", "skip_deleted", "without_schemas"])]
    #[arg(conflicts_with_all = ["throttle", "replication_factor", "refresh"])]
    keep_options: bool,
    /// Only shows what would be copied. Exits with code 1 if something cannot be copied.
    #[arg(long)]
    dry_run: bool,
}

/// The output of `ottla mirror create`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MirrorPlan {
    name: String,
    /// True if `--dry-run` was given, so nothing was changed.
    is_dry_run: bool,
    source_cluster_id: String,
    /// The source's topics that match the selection, and that the mirror's login at the source may describe.
    topics: Vec<SourceTopic>,
    /// The source's groups that match the selection, and that the mirror's login at the source may describe.
    groups: Vec<String>,
    /// The problems of the mirror as a whole. The problem of a single topic is in `topics`.
    problems: Vec<String>,
    /// The options of the existing mirror that no longer apply after `--replace`.
    dropped_options: Vec<String>,
}

/// A topic at the source of a mirror.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct SourceTopic {
    name: String,
    partitions: usize,
    /// Why the topic cannot be copied; null if it can.
    problem: Option<String>,
}

impl CreateArgs {
    pub(super) fn settings(&self) -> Result<Settings, ToolError> {
        let source = Address::parse_list(&self.from).map_err(|reason| ToolError::Usage(format!("--from: {reason}")))?;
        let mut topics = Selection { include: self.topics.clone(), exclude: self.exclude_topics.clone() };
        if topics.include.is_empty() {
            topics.exclude.push("__.*".to_owned());
        }
        let settings = Settings {
            source: joined(source),
            topics,
            groups: Selection { include: self.groups.clone(), exclude: self.exclude_groups.clone() },
            copies_acls: self.acls,
            skips_deleted: self.skip_deleted,
            needs_no_schemas: self.without_schemas,
            max_bytes_per_second: self.throttle,
            replication_factor: self.replication_factor,
            refresh_ms: self.refresh.unsigned_abs(),
        };
        let usage = |refusal: Refusal| ToolError::Usage(refusal.message);
        mirroring::check_name(&self.name).and(settings.check()).map_err(usage)?;
        settings.topics.filter().and(settings.groups.filter()).map_err(usage)?;
        Ok(settings)
    }
}

pub async fn create(options: &Options, args: &CreateArgs) -> Result<Report, ToolError> {
    let settings = args.settings()?;
    let client = args.from_config.as_deref().map(client_settings).transpose()?.unwrap_or_default();
    match define(options, args, settings, client).await {
        Ok(report) => Ok(report),
        Err(error) if args.from_config.is_none() => Err(with_hint(error, options.command_config.is_some())),
        Err(error) => Err(error),
    }
}

async fn define(
    options: &Options,
    args: &CreateArgs,
    mut settings: Settings,
    client: config::Settings,
) -> Result<Report, ToolError> {
    let cluster = &mut connect(options).await?;
    let mut dropped = Vec::new();
    if args.replace {
        match selection::status(cluster, &Target { name: args.name.clone(), topics: Vec::new() }).await {
            Ok(old) if args.keep_options => settings = Settings { source: settings.source, ..old.settings },
            Ok(old) => dropped = dropped_options(&old.settings, &settings),
            // `--replace` also creates a mirror that does not exist, and repairs one that cannot be read.
            Err(error) if !args.keep_options && !orders::may_pass(&error) => {}
            Err(error) => return Err(error),
        }
    }
    let order = Order::Create {
        mirror: args.name.clone(),
        settings: Box::new(settings),
        client,
        replaces: args.replace,
        is_dry_run: args.dry_run,
    };
    match orders::send(cluster, &order).await? {
        Answer::Plan(plan) => Ok(report(args, plan, dropped)),
        _ => Err(orders::unexpected()),
    }
}

fn dropped_options(old: &Settings, new: &Settings) -> Vec<String> {
    let kept = status::options(new);
    status::options(old).into_iter().filter(|option| !kept.contains(option)).collect()
}

/// Adds a hint about `--from-config` if the source wants TLS or a login, or if the source's file may have been passed
/// as `--command-config` by mistake.
pub(super) fn with_hint(mut error: ToolError, has_command_config: bool) -> ToolError {
    let is_other_cluster = has_command_config && error.is(model::ErrorCode::UnsupportedVersion);
    let text = match &mut error {
        ToolError::Kafka { message: Some(text), .. } if is_other_cluster || text.contains("security.protocol") => text,
        ToolError::Connection(text) | ToolError::Login(text) if has_command_config => text,
        _ => return error,
    };
    *text += "; the source's settings go in `--from-config FILE`, and `--command-config` is for the cluster that gets the copy";
    error
}

/// Reads the settings for the source. Profiles, `-X` and the JAAS file of `KAFKA_OPTS` hold the login to the
/// destination, so none of them is used.
pub(super) fn client_settings(file: &Path) -> Result<config::Settings, ToolError> {
    let all = input::properties(file)?.into_iter().map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned()));
    let mut client: config::Settings = all.collect_map();
    client.retain(|key, _| {
        ["client.id", "security.protocol", "ssl.", "sasl.", "config.providers"].iter().any(|it| key.starts_with(it))
    });
    config::resolve_providers(&mut client, &host::environment::ProcessEnvironment)
        .map_err(|error| ToolError::file(file, error))?;
    crate::frame::connect::foreign_keys::check_tls(&client).map_err(|reason| ToolError::file(file, reason))?;
    let protocol = client.get("security.protocol").cloned().unwrap_or_default().to_uppercase();
    client.retain(|key, _| {
        key == "security.protocol"
            || key == "client.id"
            || (key.starts_with("ssl.") && protocol.ends_with("SSL"))
            || (key.starts_with("sasl.") && protocol.starts_with("SASL"))
    });
    tls::inline_stores(&mut client).map_err(|error| ToolError::file(file, error))?;
    Ok(client)
}

fn first_names(names: &[String]) -> String {
    const SHOWN: usize = 20;
    if names.len() <= SHOWN {
        return names.join(", ");
    }
    format!("{} and {} more, which --json lists", names[..SHOWN].join(", "), names.len() - SHOWN)
}

pub(super) fn report(args: &CreateArgs, plan: Plan, dropped_options: Vec<String>) -> Report {
    let Plan { source_cluster_id, topics, groups, problems } = plan;
    let topics = Vec::from_iter(topics.into_iter().map(|topic| SourceTopic {
        name: topic.name,
        partitions: topic.partitions,
        problem: topic.problem,
    }));
    let mut table = Table::new(["TOPIC", "PARTITIONS", "PROBLEM"]);
    for topic in &topics {
        table.row([topic.name.clone(), topic.partitions.to_string(), topic.problem.clone().unwrap_or_default()]);
    }
    let mut text = lines([format!("source: {} (cluster {source_cluster_id})", args.from)]);
    let none = "none that match, and that the source's login may describe";
    text += &if topics.is_empty() { format!("topics: {none}\n") } else { table.to_string() };
    text += &lines([format!("groups: {}", if groups.is_empty() { none.to_owned() } else { first_names(&groups) })]);
    text += &lines(problems.iter().map(|problem| format!("problem: {problem}")));
    if !dropped_options.is_empty() {
        let options = Vec::from_iter(dropped_options.iter().map(|word| shell_word(word))).join(" ");
        text += &lines([format!("warning: --replace drops {options}; with --keep-options it changes only the login")]);
    }
    let (name, done) = (args.name.clone(), if args.replace { "set" } else { "created" });
    text += &if args.dry_run { DRY_RUN.to_owned() } else { format!("{name}: {done}\n") };
    let has_problems = !problems.is_empty() || topics.iter().any(|topic| topic.problem.is_some());
    let plan =
        MirrorPlan { name, is_dry_run: args.dry_run, source_cluster_id, topics, groups, problems, dropped_options };
    Report::new(text, &plan).failed_if(args.dry_run && has_problems)
}
