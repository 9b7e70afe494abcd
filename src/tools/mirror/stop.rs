//! `ottla mirror promote` and `ottla mirror failover`.

use std::time::Duration;

use client::cluster::{Cluster, Patience};
use mirroring::{Answer, MirrorStatus, Order, PartitionStatus, State, TopicStatus};
use schemars::JsonSchema;
use serde::Serialize;

use super::describe::{offsets_line, seconds};
use super::status::NO_LEADER;
use super::wait::Wait;
use super::{Target, orders};
use crate::error::ToolError;
use crate::report::{DRY_RUN, Report, Table, lines};
use crate::time::parse_duration;

/// An attempt to promote makes many requests to the source, so it gets at least this time.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(120);

/// The options of `ottla mirror promote`.
#[derive(Debug, clap::Args)]
pub struct PromoteArgs {
    #[command(flatten)]
    target: Target,
    /// Starts no further attempt after this time, such as 10m, and exits with code 1.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    max_wait: Option<i64>,
}

/// The options of `ottla mirror failover`.
#[derive(Debug, clap::Args)]
pub struct FailoverArgs {
    #[command(flatten)]
    target: Target,
    /// Exits with code 1 if the topics are not open after this time, such as 1m. The cluster still opens them.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    max_wait: Option<i64>,
    /// Only shows what may be missing.
    #[arg(long)]
    dry_run: bool,
}

/// The output of `ottla mirror promote`.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Promotion {
    /// The topics that take writes.
    topics: Vec<String>,
    warnings: Vec<String>,
}

/// The output of `ottla mirror failover`.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Failover {
    /// True if `--dry-run` was given, so nothing was changed.
    is_dry_run: bool,
    /// The topics that take writes.
    topics: Vec<String>,
    partitions: Vec<PossibleLoss>,
    /// The time since the offsets of all groups were last copied; null if unknown.
    offsets_age_ms: Option<u64>,
    /// What failed before, such as a topic that was never copied.
    problems: Vec<String>,
}

/// What a partition may lack after a failover. Null stands for unknown.
#[derive(Debug, Serialize, JsonSchema)]
struct PossibleLoss {
    topic: String,
    partition: usize,
    /// The offset at which the copy ends.
    end_offset: Option<i64>,
    /// The offsets that the source had beyond that when it last answered. It may have taken more since.
    lag: Option<i64>,
    /// The time since the copy was known to be complete, or else since its leader began.
    lag_ms: Option<u64>,
    /// The transactions that were open at the end of the copy.
    aborted_transactions: Option<usize>,
}

pub async fn promote(cluster: &mut Cluster, args: PromoteArgs) -> Result<Report, ToolError> {
    let target = orders::expand(cluster, args.target).await?;
    let order = Order::Promote { mirror: target.name.clone(), topics: target.topics.clone() };
    let (mut wait, mut broker, timeout) = (Wait::new(args.max_wait), None, cluster.patience.timeout());
    cluster.patience = Patience::new(timeout.max(ATTEMPT_TIMEOUT));
    let warnings = loop {
        let (reasons, outcome) = match orders::send_once(cluster, broker, &order).await {
            Ok(Answer::Done(warnings)) => break warnings,
            Ok(Answer::Waiting(reasons)) => (reasons, "not promoted"),
            Ok(Answer::Elsewhere(id)) => match broker.replace(id) {
                None => continue,
                Some(_) => (vec![format!("broker {id} is taking over the mirror")], "not promoted"),
            },
            Ok(_) => return Err(orders::unexpected()),
            Err(error) if orders::may_pass(&error) => {
                broker = None;
                (vec![error.to_string()], "the last attempt has no answer, so see `ottla mirror describe`")
            }
            Err(error) => return Err(error),
        };
        wait.because(reasons).await.map_err(|error| error.context(outcome))?;
    };
    cluster.patience = Patience::new(timeout);
    // A promotion in the last moment still needs time to open its topics.
    let max_wait = args.max_wait.map(|ms| ms.max(cluster.timeout_ms().into()));
    let (topics, error) = until_stopped(cluster, &target, max_wait).await;
    let topics = stopped(&topics);
    let text = lines(warnings.iter().map(|warning| format!("warning: {warning}"))) + &open_lines(&topics);
    Ok(Report::new(text, &Promotion { topics, warnings }).ended_by(error))
}

pub async fn failover(cluster: &mut Cluster, args: FailoverArgs) -> Result<Report, ToolError> {
    let target = orders::expand(cluster, args.target).await?;
    let before = orders::status(cluster, &target).await?;
    if args.dry_run {
        crate::rights::alter_cluster(cluster).await?;
        return Ok(failover_report(&before, &before.topics, true));
    }
    orders::send(cluster, &Order::Failover { mirror: target.name.clone(), topics: target.topics.clone() }).await?;
    let (after, error) = until_stopped(cluster, &target, args.max_wait).await;
    Ok(failover_report(&before, if after.is_empty() { &before.topics } else { &after }, false).ended_by(error))
}

/// Returns the topics as they were last seen, and the error that has ended the wait early.
async fn until_stopped(
    cluster: &mut Cluster,
    target: &Target,
    max_ms: Option<i64>,
) -> (Vec<TopicStatus>, Option<ToolError>) {
    let (mut wait, mut topics) = (Wait::new(max_ms), Vec::new());
    let error = loop {
        let reasons = match orders::matching(cluster, target).await {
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
        if let Err(error) = wait.because(reasons).await {
            break error;
        }
    };
    (topics, Some(error.context("the copying has ended, and the cluster opens the topics when it can")))
}

fn delay(topic: &TopicStatus) -> String {
    for (index, partition) in topic.partitions.iter().enumerate() {
        let reason = match partition {
            None => NO_LEADER,
            Some(partition) if partition.is_sealed => continue,
            Some(_) => "its replicas do not have the end of the mirror yet",
        };
        return format!("{}-{index}: {reason}", topic.name);
    }
    format!("{}: the controller has not opened it yet", topic.name)
}

fn stopped(topics: &[TopicStatus]) -> Vec<String> {
    topics.iter().filter(|topic| topic.state == State::Stopped).map(|topic| topic.name.clone()).collect()
}

fn open_lines(topics: &[String]) -> String {
    lines(topics.iter().map(|topic| format!("{topic}: open to producers")))
}

impl PossibleLoss {
    /// A leader that is elected during the stop knows nothing of the source, so `earlier` fills in.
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
    let problems = super::status::DescribedMirror::new(before).all_problems();
    let mut text =
        format!("{table}\nmay be missing: the known lag, and all that the source took after its last answer\n");
    text += &format!("{}; consumers may read records again\n", offsets_line(offsets_age_ms));
    text += &lines(problems.iter().map(|problem| format!("problem: {problem}")));
    text += &if is_dry_run { DRY_RUN.to_owned() } else { open_lines(&topics) };
    Report::new(text, &Failover { is_dry_run, topics, partitions, offsets_age_ms, problems })
}
