//! Watches the groups that this broker coordinates, and warns of those that are stuck or lose unread records. The
//! warnings appear in `ottla cluster health`, the console and the metrics. So do its estimates of their lag in time.
//!
//! [`groups::watch`] makes the decisions. This module periodically gives it the state of the group coordinators, and
//! asks the partition leaders which records follow each committed offset. `leader.rs` answers those queries. The
//! expiry of offsets uses the same queries to learn where logs start.

mod leader;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use client::{Address, Pool};
use coordinator_runtime::coordinator_result;
use groups::watch::{Finding, Kind, Outcome, Question, Round, Watch};
use groups::{FindOwner, LogStarts, ObserveGroups, ObservedGroup, OverduePartitions};
use host::task::{JoinSet, Worker};
use kafka_protocol::messages::DescribeClusterRequest;
use mirroring::{Definition, Tag};
use model::acl::{AclOperation, ResourceType};
use model::{NodeId, Offset, Timestamp, TopicName};
use replicas::ReplicaManager;
use requests::Authorization;
use sorting::Collect as _;
use wire::own_fields::{
    self, GroupWarning, GroupWarnings, TimeLagQuery, TimeLagReport, TopicTimeLag, UnreadAnswer, UnreadPosition,
    UnreadQuery, UnreadReport,
};

use crate::groups::GroupCoordinators;
use crate::peers::Connector;
use leader::Leader;

/// The bounds of the time between two rounds. Within these bounds, that time is a tenth of `ottla.group.stall.ms`.
const MIN_INTERVAL_MS: u64 = 200;
const MAX_INTERVAL_MS: u64 = 10_000;
/// The time that a leader has to answer, and (below) the number of positions in one query.
const TIMEOUT: Duration = Duration::from_secs(3);
const POSITIONS: usize = 20_000;
/// The maximum number of listed warnings of one kind. Further warnings are only counted. Warnings about abandoned
/// groups have a separate limit of the same size.
const MAX_WARNINGS: usize = 1_000;
/// The most new warnings that a round logs.
const MAX_LOGGED: usize = 10;
/// Group names are truncated to this length.
const MAX_NAME_BYTES: usize = 1_000;

/// Watches the groups of one broker, and holds the latest warnings about them.
pub struct GroupWatch {
    replicas: Arc<ReplicaManager>,
    groups: Arc<GroupCoordinators>,
    pool: Arc<Pool>,
    pub leader: Leader,
    latest: ArcSwap<GroupWarnings>,
    time_lags: ArcSwap<Vec<TopicTimeLag>>,
}

impl GroupWatch {
    pub fn new(replicas: Arc<ReplicaManager>, groups: Arc<GroupCoordinators>, connector: &Connector) -> Self {
        let pool = Arc::new(connector.pool("group-watch"));
        Self {
            leader: Leader::new(replicas.clone()),
            replicas,
            groups,
            pool,
            latest: ArcSwap::default(),
            time_lags: ArcSwap::default(),
        }
    }

    /// Returns the warnings of the latest round.
    pub fn warnings(&self) -> Arc<GroupWarnings> {
        self.latest.load_full()
    }

    /// Returns the warnings about the groups and topics that a client may describe.
    pub fn visible_warnings(&self, rights: &Authorization) -> GroupWarnings {
        let mut visible = GroupWarnings::clone(&self.warnings());
        let sees = |kind, name: &str| rights.lists(AclOperation::Describe, kind, name);
        visible.warnings.retain(|it| {
            sees(ResourceType::Group, &it.group) && (it.topic.is_empty() || sees(ResourceType::Topic, &it.topic))
        });
        if visible.omitted > 0 && !rights.cluster(AclOperation::Describe) {
            visible.omitted = 0;
        }
        visible
    }

    /// Returns how far the groups were behind in the latest round.
    pub fn time_lags(&self) -> Arc<Vec<TopicTimeLag>> {
        self.time_lags.load_full()
    }

    /// Returns the lags that a client asks for, of the groups and topics that it may describe.
    pub fn visible_time_lags(&self, query: &TimeLagQuery, rights: &Authorization) -> TimeLagReport {
        let wanted = query.groups.iter().collect_set();
        let sees = |kind, name: &str| rights.lists(AclOperation::Describe, kind, name);
        let mut report = TimeLagReport::default();
        for lag in self.time_lags().iter().filter(|lag| wanted.contains(&lag.group)) {
            if sees(ResourceType::Group, &lag.group) && sees(ResourceType::Topic, &lag.topic) {
                report.lags.push(lag.clone());
            }
        }
        report
    }

    /// Returns the log start offsets that decide whether the offsets of idle groups expire. Leaves out the partitions
    /// whose leaders give no answer.
    pub async fn log_starts(&self) -> LogStarts {
        let mut questions = BTreeSet::new();
        for pending in self.groups.send_to_all(&OverduePartitions) {
            if let Ok(Ok(partitions)) = host::task::timeout(TIMEOUT, coordinator_result(pending)).await {
                questions.extend(partitions.into_iter().map(Question::for_bounds));
            }
        }
        let answers = self.ask(questions).await;
        Arc::new(answers.into_iter().map(|(question, answer)| (question.at, answer.start)).collect_map())
    }

    /// Starts the task.
    pub fn start(self: &Arc<Self>) -> Worker {
        let this = self.clone();
        Worker::restarted("group watch", move |stop| {
            let this = this.clone();
            async move {
                tokio::select! {
                    biased;
                    () = stop.wait() => {}
                    () = this.run() => {}
                }
            }
        })
    }

    async fn run(&self) {
        let mut watch = Watch::default();
        let mut events_after = Timestamp(0);
        loop {
            let stall_ms = self.replicas.metadata.config().guards.group_stall_ms;
            let mut outcome = Outcome::default();
            if stall_ms == 0 {
                watch = Watch::default();
            } else {
                let now = host::clock::now();
                outcome = self.round(&mut watch, events_after, stall_ms).await;
                // Let the rounds overlap by a second, so that no event is missed between two rounds.
                events_after = now.plus_ms(-1_000);
            }
            self.time_lags.store(Arc::new(outcome.time_lags));
            self.publish(outcome.findings).await;
            let interval_ms = match stall_ms.unsigned_abs() {
                0 => MAX_INTERVAL_MS,
                stall_ms => (stall_ms / 10).clamp(MIN_INTERVAL_MS, MAX_INTERVAL_MS),
            };
            host::task::sleep(Duration::from_millis(interval_ms)).await;
        }
    }

    async fn round(&self, watch: &mut Watch, events_after: Timestamp, stall_ms: i64) -> Outcome {
        let groups = self.observe(events_after).await;
        if groups.is_empty() {
            *watch = Watch::default();
            return Outcome::default();
        }
        let questions = host::task::cpu_bound(async { watch.questions(&groups) }).await;
        let answers = self.ask(questions).await;
        let may_have_lost =
            answers.iter().any(|(question, answer)| (Offset(0)..answer.start).contains(&question.offset));
        let afterwards = if may_have_lost { self.observe(Timestamp(i64::MAX)).await } else { Vec::new() };
        let round = Round {
            groups: &groups,
            groups_afterwards: &afterwards,
            answers: &answers,
            uptime: host::clock::uptime(),
            now: host::clock::now(),
            stall_ms,
        };
        host::task::cpu_bound(async { watch.update(&round) }).await
    }

    /// Returns the state of the groups that this broker coordinates, except those whose coordinator is still loading.
    async fn observe(&self, events_after: Timestamp) -> Vec<ObservedGroup> {
        let mut groups = Vec::new();
        for pending in self.groups.send_to_all(&ObserveGroups(events_after)) {
            // Use a timeout, because a coordinator may be blocked on its disk.
            if let Ok(Ok(observed)) = host::task::timeout(TIMEOUT, coordinator_result(pending)).await {
                groups.extend(observed);
            }
        }
        let published = self.replicas.metadata.published();
        if Definition::names(&published.image).next().is_some() {
            let is_mirrored =
                |topic: &TopicName| Tag::of(&published.image, topic).is_some_and(|it| !it.state.has_ended());
            groups.iter_mut().for_each(|group| group.drop_copied_offsets(is_mirrored));
        }
        groups
    }

    /// Asks the partition leaders, in parallel, which records follow the groups' committed offsets. A leader that runs
    /// Apache Kafka or an earlier release of Ottla gives no answer.
    async fn ask(&self, questions: BTreeSet<Question>) -> BTreeMap<Question, UnreadAnswer> {
        let metadata = &self.replicas.metadata;
        let published = metadata.published();
        let mut by_leader = BTreeMap::<NodeId, Vec<(Question, UnreadPosition)>>::new();
        for question in questions {
            let Some(topic) = published.image.topic(&question.at.topic) else { continue };
            let Some(partition) = topic.partitions.get(&question.at.partition) else { continue };
            let position = UnreadPosition {
                topic_id: topic.id,
                partition: question.at.partition,
                offset: question.offset,
                searches: question.searches,
                ..UnreadPosition::default()
            };
            by_leader.entry(partition.leader).or_default().push((question, position));
        }
        let mut calls = JoinSet::new();
        for (node, asked) in by_leader {
            let Some((host, port)) = metadata.address_of(node, &metadata.config().listeners.inter_broker) else {
                continue;
            };
            let source = match node == metadata.id() {
                true => Source::Here(self.leader.clone()),
                false => Source::Peer(self.pool.clone(), Address { node, host, port }),
            };
            calls.spawn(source.ask_all(asked));
        }
        let mut answers = BTreeMap::new();
        while let Some(answered) = calls.join_next().await {
            answers.extend(answered.unwrap_or_default());
        }
        answers
    }

    async fn publish(&self, findings: Vec<Finding>) {
        let kinds = findings.chunk_by(|a, b| (a.is_abandoned, a.kind) == (b.is_abandoned, b.kind));
        let listed = Vec::from_iter(kinds.flat_map(|of_kind| of_kind.iter().take(MAX_WARNINGS)).cloned());
        let omitted = i32::try_from(findings.len() - listed.len()).unwrap_or(i32::MAX);
        let before = self.warnings();
        let known = before.warnings.iter().map(|it| (&it.group, &it.kind)).collect_set();
        let mut warnings = Vec::new();
        let mut logged = 0;
        for mut finding in listed {
            if let Some((at, _)) = &finding.position
                && !finding.is_abandoned
                && finding.kind != Kind::Unowned
            {
                let owner = self.groups.send(&finding.group, FindOwner(finding.group.clone(), at.clone()));
                finding.client = coordinator_result(owner).await.ok().flatten();
            }
            let warning = to_warning(finding);
            if logged < MAX_LOGGED && !known.contains(&(&warning.group, &warning.kind)) {
                logged += 1;
                tracing::warn!(group = ?warning.group, what = ?warning.message, "a group needs attention");
            }
            warnings.push(warning);
        }
        self.latest.store(Arc::new(GroupWarnings { warnings, omitted, ..GroupWarnings::default() }));
    }
}

/// A partition leader to ask: either this broker or another one.
enum Source {
    Here(Leader),
    Peer(Arc<Pool>, Address),
}

impl Source {
    async fn ask_all(self, asked: Vec<(Question, UnreadPosition)>) -> Vec<(Question, UnreadAnswer)> {
        let mut answered = Vec::new();
        for chunk in asked.chunks(POSITIONS) {
            let positions = chunk.iter().map(|(_, position)| position.clone()).collect();
            let Some(report) = self.ask(UnreadQuery { positions, ..UnreadQuery::default() }).await else { break };
            let questions = chunk.iter().map(|(question, _)| question.clone());
            answered.extend(questions.zip(report.answers).filter(|(_, answer)| answer.is_known));
        }
        answered
    }

    async fn ask(&self, query: UnreadQuery) -> Option<UnreadReport> {
        match self {
            Self::Here(leader) => leader.answer(query).await,
            Self::Peer(pool, address) => {
                let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(&query));
                own_fields::get(&pool.call(address, &request, TIMEOUT).await.ok()?.unknown_tagged_fields)
            }
        }
    }
}

fn to_warning(Finding { group, kind, mut message, position, client, is_abandoned }: Finding) -> GroupWarning {
    match &client {
        Some(client) => message += &format!(" (client {} at {})", client.id, client.host),
        None if kind == Kind::Stalled => {
            message += " (no member has the partition; a consumer that hangs may have left the group)"
        }
        None => {}
    }
    let client = client.unwrap_or_default();
    let mut warning = GroupWarning {
        group: model::cut(&group, MAX_NAME_BYTES).to_owned(),
        kind: kind.name().to_owned(),
        message,
        advice: kind.advice().to_owned(),
        client_id: client.id,
        host: client.host,
        is_abandoned,
        ..GroupWarning::default()
    };
    if let Some((at, offset)) = position {
        warning.topic = at.topic.to_string();
        warning.partition = at.partition;
        warning.offset = offset;
    }
    warning
}
