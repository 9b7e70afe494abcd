//! `ottla mirror promote` and `ottla mirror failover`.

use client::cluster::{Cluster, Patience};
use mirroring::{Answer, MirrorStatus, Order, PartitionStatus, State, TopicStatus, Verdict};
use serde::Serialize;

use super::describe::{offsets_line, seconds};
use super::wait::{Interrupt, Wait};
use super::{Target, selection};
use crate::frame::error::ToolError;
use crate::frame::report::{DRY_RUN, Report, Table, lines};
use crate::frame::time::parse_duration;
use crate::queries::mirror::orders;
use crate::queries::mirror::status::NO_LEADER;

const MAY_OPEN: &str = "the broker may still open the topics";

const NOT_PROMOTED: &str = "not promoted";

/// The options of `ottla mirror promote`.
#[derive(Debug, clap::Args)]
pub struct PromoteArgs {
    #[command(flatten)]
    target: Target,
    /// Gives up after this time, such as 10m, and exits with code 1. An attempt that is under way is finished first.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    max_wait: Option<i64>,
    /// Only shows what the promotion would wait for, and its warnings. Exits with code 1 if it would have to wait.
    #[arg(long, conflicts_with = "max_wait")]
    dry_run: bool,
}

/// The options of `ottla mirror failover`.
#[derive(Debug, clap::Args)]
pub struct FailoverArgs {
    #[command(flatten)]
    target: Target,
    /// Stops waiting after this time, such as 1m, and exits with code 1. The failover itself continues.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    max_wait: Option<i64>,
    /// Only shows which records may be missing after a failover.
    #[arg(long)]
    dry_run: bool,
}

/// The output of `ottla mirror promote`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Promotion {
    /// True if `--dry-run` was given, so nothing was changed.
    is_dry_run: bool,
    /// The topics that are now open to producers.
    topics: Vec<String>,
    warnings: Vec<String>,
    /// With `--dry-run`, what the promotion would wait for.
    obstacles: Vec<String>,
}

/// The output of `ottla mirror failover`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Failover {
    /// True if `--dry-run` was given, so nothing was changed.
    is_dry_run: bool,
    /// The topics that are now open to producers.
    topics: Vec<String>,
    partitions: Vec<PossibleLoss>,
    /// The time since the offsets of all groups were last copied; null if unknown.
    offsets_age_ms: Option<u64>,
    /// The problems that the mirror had before the failover, such as a topic that was never copied.
    problems: Vec<String>,
    /// The ways in which this cluster differs from the source, such as a group whose offsets are further ahead here.
    warnings: Vec<String>,
}

/// What a partition may lack after a failover. Null stands for unknown.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct PossibleLoss {
    topic: String,
    partition: usize,
    /// The offset at which the copied records end.
    end_offset: Option<i64>,
    /// The number of offsets that the source had beyond `end_offset` at its last response. Producers may have written
    /// more since.
    lag: Option<i64>,
    /// The time since this partition last had all of the source's records. If its leader has never caught up, this is
    /// at least the age of the last copied record.
    lag_ms: Option<u64>,
    /// The number of transactions that were still open when the copying ended, and that the failover has aborted.
    aborted_transactions: Option<usize>,
}

pub async fn promote(cluster: &mut Cluster, args: PromoteArgs) -> Result<Report, ToolError> {
    let target = selection::expand(cluster, args.target).await?;
    let timeout = cluster.patience.timeout();
    // Allow more time than usual, because one attempt makes many requests to the source.
    cluster.patience = Patience::new(timeout.max(cluster.dialer().outage_timeout));
    if args.dry_run {
        return rehearse(cluster, target).await;
    }
    let order = Order::Promote { mirror: target.name.clone(), topics: target.topics.clone() };
    let mut interrupt = Interrupt::listen();
    let mut wait = Wait::new(args.max_wait);
    let mut broker = None;
    let warnings = loop {
        let (reasons, outcome) = match interrupt.finish(orders::send_once(cluster, broker, &order), MAY_OPEN).await {
            Ok(Answer::Done(warnings)) => break warnings,
            Ok(Answer::Waiting(reasons)) => (reasons, NOT_PROMOTED),
            Ok(Answer::Elsewhere(id)) => match broker.replace(id) {
                None if !interrupt.has_come() => continue,
                _ => (vec![format!("broker {id} is taking over the mirror")], NOT_PROMOTED),
            },
            Ok(_) => return Err(orders::unexpected()),
            Err(error) if orders::may_pass(&error) => {
                broker = None;
                (vec![error.to_string()], "the last attempt has no answer, so see `ottla mirror describe`")
            }
            Err(error) => return Err(error),
        };
        interrupt.cancel(wait.because(reasons)).await.map_err(|error| error.context(outcome))?;
    };
    cluster.patience = Patience::new(timeout);
    // Even a promotion that succeeds just before `--max-wait` ends needs time to open its topics to producers.
    let max_wait = args.max_wait.map(|ms| ms.max(cluster.timeout_ms().into()));
    let (topics, error) = until_stopped(cluster, &target, max_wait, &mut interrupt).await;
    let topics = stopped(&topics);
    let text = warning_lines(&warnings) + &open_lines(&topics);
    Ok(Report::new(text, &Promotion { is_dry_run: false, topics, warnings, obstacles: Vec::new() }).ended_by(error))
}

async fn rehearse(cluster: &mut Cluster, target: Target) -> Result<Report, ToolError> {
    let order = Order::Rehearse { mirror: target.name, topics: target.topics };
    let mut answer = orders::send(cluster, &order).await?;
    if let Answer::Elsewhere(id) = answer {
        answer = orders::send_once(cluster, Some(id), &order).await?;
    }
    let Verdict { obstacles, warnings } = match answer {
        Answer::Verdict(verdict) => verdict,
        Answer::Waiting(obstacles) => Verdict { obstacles, warnings: Vec::new() },
        Answer::Elsewhere(id) => {
            Verdict { obstacles: vec![format!("broker {id} is taking over the mirror")], warnings: Vec::new() }
        }
        _ => return Err(orders::unexpected()),
    };
    let mut text = warning_lines(&warnings);
    text += &lines(obstacles.iter().map(|obstacle| format!("would wait: {obstacle}")));
    let must_wait = !obstacles.is_empty();
    if !must_wait {
        text += "the source is still, and the copy is complete\n";
    }
    text += DRY_RUN;
    Ok(Report::new(text, &Promotion { is_dry_run: true, topics: Vec::new(), warnings, obstacles }).failed_if(must_wait))
}

pub async fn failover(cluster: &mut Cluster, args: FailoverArgs) -> Result<Report, ToolError> {
    let target = selection::expand(cluster, args.target).await?;
    let before = selection::status(cluster, &target).await?;
    if args.dry_run {
        crate::queries::rights::alter_cluster(cluster).await?;
        return Ok(failover_report(&before, &before.topics, true));
    }
    let order = Order::Failover { mirror: target.name.clone(), topics: target.topics.clone() };
    let mut interrupt = Interrupt::listen();
    interrupt.finish(orders::send(cluster, &order), MAY_OPEN).await?;
    let (after, error) = until_stopped(cluster, &target, args.max_wait, &mut interrupt).await;
    Ok(failover_report(&before, if after.is_empty() { &before.topics } else { &after }, false).ended_by(error))
}

/// Waits until the topics are stopped. Returns them as they were last seen, and the error if the wait ended early.
async fn until_stopped(
    cluster: &mut Cluster,
    target: &Target,
    max_ms: Option<i64>,
    interrupt: &mut Interrupt,
) -> (Vec<TopicStatus>, Option<ToolError>) {
    let (mut wait, mut topics) = (Wait::new(max_ms), Vec::new());
    let error = loop {
        let reasons = match interrupt.cancel(selection::matching(cluster, target, false)).await {
            Ok((mirror, _)) => {
                topics = mirror.topics;
                topics.iter().filter(|topic| topic.state != State::Stopped).map(delay).collect()
            }
            Err(error) if orders::may_pass(&error) => vec![error.to_string()],
            Err(error) => break error,
        };
        if reasons.is_empty() {
            return (topics, None);
        }
        if let Err(error) = interrupt.cancel(wait.because(reasons)).await {
            break error;
        }
    };
    (topics, Some(error.context("the copying has ended, and the cluster opens the topics when it can")))
}

fn delay(topic: &TopicStatus) -> String {
    for (index, partition) in topic.partitions.iter().enumerate() {
        let reason = match partition {
            None => NO_LEADER,
            Some(partition) if partition.has_stop_record => continue,
            Some(_) => "its replicas do not have the end of the mirror yet",
        };
        return format!("{}-{index}: {reason}", topic.name);
    }
    format!("{}: the controller has not opened it yet", topic.name)
}

fn stopped(topics: &[TopicStatus]) -> Vec<String> {
    topics.iter().filter(|topic| topic.state == State::Stopped).map(|topic| topic.name.clone()).collect()
}

fn warning_lines(warnings: &[String]) -> String {
    lines(warnings.iter().map(|warning| format!("warning: {warning}")))
}

fn open_lines(topics: &[String]) -> String {
    lines(topics.iter().map(|topic| format!("{topic}: open to producers")))
}

impl PossibleLoss {
    /// Works out what a partition may lack after a failover. `earlier` is the topic's status from before the failover.
    /// It supplies the values that `topic` lacks, because a leader that was elected during the failover knows nothing
    /// about the source cluster.
    fn new(topic: &TopicStatus, partition: usize, earlier: Option<&TopicStatus>) -> Self {
        let (mut end_offset, mut source_end, mut lag_ms, mut aborted_transactions) = (None, None, None, None);
        for seen in earlier.into_iter().chain([topic]) {
            let Some(Some(status)) = seen.partitions.get(partition) else { continue };
            let PartitionStatus { end, progress, .. } = status;
            if progress.copied_end.is_some() {
                (end_offset, aborted_transactions) = (progress.copied_end, Some(progress.aborted_transactions));
            } else if !seen.state.has_ended() {
                end_offset = Some(*end);
            }
            if progress.source_end.is_some() {
                (source_end, lag_ms) = (progress.source_end, lag_ms.or(Some(status.lag_ms)));
            }
        }
        let lag = source_end.zip(end_offset).map(|(theirs, ours)| theirs.saturating_sub(ours).max(0));
        Self { topic: topic.name.clone(), partition, end_offset, lag, lag_ms, aborted_transactions }
    }
}

fn or_unknown(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "unknown".to_owned(), |value| value.to_string())
}

pub(super) fn failover_report(before: &MirrorStatus, after: &[TopicStatus], is_dry_run: bool) -> Report {
    let mut partitions = Vec::new();
    let is_repeated = before.topics.iter().all(|topic| topic.state.has_ended());
    for topic in after {
        let earlier = before.topics.iter().find(|earlier| earlier.name == topic.name);
        // A topic that was promoted before loses nothing.
        if !is_repeated && earlier.is_some_and(|earlier| earlier.state == State::Stopped) {
            continue;
        }
        partitions.extend((0..topic.partitions.len()).map(|index| PossibleLoss::new(topic, index, earlier)));
    }
    let mut table = Table::new(["TOPIC", "PARTITION", "END", "KNOWN-LAG", "BEHIND"]);
    if !is_dry_run {
        table.add_columns(["ABORTED-TRANSACTIONS"]);
    }
    for loss in &partitions {
        table.row([
            loss.topic.clone(),
            loss.partition.to_string(),
            or_unknown(loss.end_offset),
            or_unknown(loss.lag),
            or_unknown(loss.lag_ms.map(seconds)),
            or_unknown(loss.aborted_transactions),
        ]);
    }
    let (topics, offsets_age_ms) = (stopped(after), before.offsets_age_ms);
    let described = crate::queries::mirror::status::DescribedMirror::new(before);
    let problems = described.all_problems();
    let warnings = described.warnings;
    let mut text =
        format!("{table}\nmay be missing: the known lag, and all that the source took after its last answer\n");
    text += &format!("{}; consumers may read records again\n", offsets_line(offsets_age_ms));
    text += &lines(problems.iter().map(|problem| format!("problem: {problem}")));
    text += &warning_lines(&warnings);
    text += &if is_dry_run { DRY_RUN.to_owned() } else { open_lines(&topics) };
    Report::new(text, &Failover { is_dry_run, topics, partitions, offsets_age_ms, problems, warnings })
}
