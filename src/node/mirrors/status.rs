//! Reports the progress of a mirror: for this broker, for all brokers, and as metrics.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use host::clock::now;
use kafka_protocol::messages::DescribeClusterRequest;
use mirroring::{
    Answer, ComparedReplica, Definition, Mark, Message, MirrorStatus, Misfit, Notice, Order, PartitionStatus, Progress,
    Refusal, State, Tag, TopicStatus,
};
use replicas::{BrokerAddress, Partition};
use sorting::Order as _;
use storage::log::{Log, Search};
use telemetry::{Page, metrics};

use crate::{Mirror, Mirrors};

/// The timeout for asking another broker. It is short, because the broker answers from memory.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
const LACKS_DELETES: &str = "the mirror may have skipped tombstones or markers, so deleted keys and aborted records may \
                             live on in the copy: `ottla mirror refill` copies it anew";
const AWAITS_COMPARISON: &str = "it may have missed tombstones or markers, and is being compared with the source: after a \
                          failover before that has ended, deleted keys and aborted records may live on";
const NEVER_COMPARED: &str =
    "it may have missed tombstones or markers, so deleted keys and aborted records may live on";

impl Mirror {
    /// Returns what this broker knows.
    pub(crate) fn local_status(&self) -> MirrorStatus {
        let published = self.all.metadata.published();
        let mut topics = Vec::new();
        for (topic, tag) in Tag::all_of(&published.image, &self.name) {
            let skipped = Mark::Skipped.all_of(&published.image, &topic.name);
            let marks = Mark::MayLackTombstones.all_of(&published.image, &topic.name);
            let diverged = Mark::Diverged.all_of(&published.image, &topic.name);
            let partitions = topic.partitions.keys().map(|index| {
                let mut status = self.status_of(&*self.all.partitions.get(topic.id, *index)?, tag)?;
                status.progress.skipped = skipped.get(&index.0).copied().unwrap_or(0);
                status.progress.awaits_comparison = marks.contains_key(&index.0);
                // A new leader shows the failure even before it has reached the source.
                if diverged.contains_key(&index.0) && !status.progress.has_failed && !tag.state.has_ended() {
                    status.progress.problem = Some(Misfit::Diverged.to_string());
                    status.progress.has_failed = true;
                }
                Some(status)
            });
            topics.push(TopicStatus {
                name: topic.name.to_string(),
                state: tag.state,
                partitions: partitions.collect(),
            });
        }
        topics.order_by(|a, b| a.name.cmp(&b.name));
        let broker = self.all.metadata.id().0;
        let mut compared = Vec::new();
        for ((topic, index), below) in self.notes.compared.lock().iter() {
            compared.push(ComparedReplica { topic_id: topic.to_string(), partition: index.0, broker, below: below.0 });
        }
        let Definition { settings, source_cluster_id, state, .. } = &*self.definition;
        let mut status = MirrorStatus {
            name: self.name.clone(),
            settings: settings.clone(),
            source_cluster_id: source_cluster_id.clone(),
            state: *state,
            topics,
            problems: Vec::new(),
            offsets_age_ms: self.notes.offsets_copied_at.lock().map(|at| at.elapsed_ms()),
            subjects: Default::default(),
            warnings: self.notes.warnings.lock().clone(),
            compared,
            at_source: None,
        };
        for problems in [&self.notes.problems, &self.notes.comparison_problems] {
            problems.lock().iter().for_each(|problem| status.add_problem(problem.clone()));
        }
        status
    }

    fn status_of(&self, partition: &Partition, tag: Tag<'_>) -> Option<PartitionStatus> {
        let (epoch, end) = (partition.leader_epoch(), partition.replicated_end()?);
        let log = partition.log();
        let last_copied = || log.latest_timestamp().filter(|it| (tag.since..=now()).contains(it)).unwrap_or(tag.since);
        Some(self.notes.with(partition.key(), |note| PartitionStatus {
            leader: self.all.metadata.id().0,
            leader_epoch: epoch.0,
            start: log.start_offset().min(end).0,
            end: end.0,
            has_stop_record:
                note.stop_record.is_some_and(|(stopped_in, stopped_end)| stopped_in == epoch && stopped_end <= end),
            lag_ms: note.whole_lag_ms(last_copied),
            progress: Progress {
                may_lack_deletes: tag.may_lack_deletes,
                ..with_damage(note.progress_in(tag.state), &log)
            },
        }))
    }

    /// Returns the combined status from all brokers that answer.
    pub(crate) async fn status(&self) -> MirrorStatus {
        let metadata = &self.all.metadata;
        let mut others = metadata.alive_brokers(&metadata.config().listeners.inter_broker);
        others.retain(|broker| broker.node != metadata.id());
        let answers = join_all(others.into_iter().map(|broker| self.status_at(broker))).await;
        let mut status = self.local_status();
        for answer in answers {
            match answer {
                Ok(theirs) => theirs.into_iter().for_each(|other| status.merge(other)),
                Err(problem) => status.problems.push(problem),
            }
        }
        for problem in Vec::from_iter(lacking_deletes(&status.topics)) {
            status.add_problem(problem);
        }
        status.warnings.extend(skips(&status.topics));
        status.warnings.extend(self.durability_warnings());
        status.warnings.extend(self.schema_id_warning(&status.topics));
        for topic in &status.topics {
            let has = |is_so: fn(&Progress) -> bool| topic.partitions.iter().flatten().any(|it| is_so(&it.progress));
            if topic.state.has_ended() && has(|it| it.awaits_comparison || it.may_lack_deletes) {
                status.warnings.push(Notice::topic(&topic.name, NEVER_COMPARED));
            } else if has(|it| it.awaits_comparison) {
                status.warnings.push(Notice::topic(&topic.name, AWAITS_COMPARISON));
            }
        }
        status
    }

    async fn status_at(
        &self,
        BrokerAddress { node, host, port, .. }: BrokerAddress,
    ) -> Result<Vec<MirrorStatus>, String> {
        let order = Order::Describe { mirror: Some(self.name.clone()), is_local: true, asks_source: false };
        let request = DescribeClusterRequest::default().with_unknown_tagged_fields(order.to_fields());
        let response =
            self.all.peers.call(&client::Address { node, host, port: port as u16 }, &request, PEER_TIMEOUT).await;
        let response = response.map_err(|error| format!("broker {node} does not answer: {error}"))?;
        match Result::<Answer, Refusal>::from_fields(&response.unknown_tagged_fields) {
            Some(Ok(Answer::Mirrors(all))) => Ok(all),
            Some(Err(refusal)) => Err(format!("broker {node}: {}", refusal.message)),
            _ => Err(format!("broker {node} runs no mirrors")),
        }
    }
}

/// Adds any damage in the copy's log to `progress`. A copy with a hole is not complete, whatever its lag, and the
/// source may have the last good copy of those records.
fn with_damage(mut progress: Progress, log: &Log) -> Progress {
    if progress.has_failed || !log.repair().has_damage() {
        return progress;
    }
    if let Some(lost) = log.repair().holes().iter().find(|hole| hole.search == Search::Lost) {
        let (first, last) = (lost.offsets.start, lost.offsets.end.plus(-1));
        progress.problem = Some(format!("no replica here has a good copy of the offsets {first} to {last}"));
        progress.has_failed = true;
    }
    progress.problem.get_or_insert_with(|| "its log here is being repaired".to_owned());
    progress
}

/// Returns a notice for each running topic that may lack deletes, and is not being compared with the source.
pub fn lacking_deletes(topics: &[TopicStatus]) -> impl Iterator<Item = Notice> {
    let may_lack = |topic: &&TopicStatus| {
        !topic.state.has_ended() && topic.partitions.iter().flatten().any(|it| it.progress.may_lack_deletes)
    };
    topics.iter().filter(may_lack).map(|topic| Notice::topic(&topic.name, LACKS_DELETES))
}

/// Returns a notice for each topic that has skipped offsets.
pub fn skips(topics: &[TopicStatus]) -> Vec<Notice> {
    let mut notices = Vec::new();
    for topic in topics {
        let count = topic.partitions.iter().flatten().map(|it| it.progress.skipped).fold(0, i64::saturating_add);
        // Skips are normal in repartition topics, because Kafka Streams deletes their records as soon as it has read
        // them.
        if count > 0 && !topic.name.ends_with("-repartition") {
            let text = format!("{count} offsets were skipped, because the source deleted them before they were copied");
            notices.push(Notice::topic(&topic.name, text));
        }
    }
    notices
}

impl Mirrors {
    pub(crate) fn all(self: &Arc<Self>) -> Vec<Mirror> {
        Definition::names(&self.metadata.published().image).filter_map(|name| self.mirror(name).ok()).collect()
    }

    /// Writes the metrics of the partitions that this broker leads.
    pub fn write_metrics(self: &Arc<Self>, page: &mut Page) {
        let rows = Vec::from_iter(self.all().into_iter().map(|mirror| {
            let topics = mirror.local_status().topics.into_iter().filter(|topic| topic.state == State::Mirroring);
            let led = Vec::from_iter(topics.flat_map(|topic| topic.partitions).flatten());
            let values = [
                led.iter().filter_map(PartitionStatus::lag).fold(0, i64::saturating_add) as f64,
                led.iter().map(|it| it.lag_ms).max().unwrap_or(0) as f64 / 1_000.0,
                led.iter().filter(|it| it.progress.has_failed).count() as f64,
                mirror.notes.bytes.get() as f64,
            ];
            (mirror.name, values)
        }));
        let all = [
            &metrics::MIRROR_LAG_RECORDS,
            &metrics::MIRROR_LAG_SECONDS,
            &metrics::MIRROR_FAILED_PARTITIONS,
            &metrics::MIRROR_BYTES,
        ];
        for (column, metric) in all.into_iter().enumerate() {
            let mut family = page.family(metric);
            rows.iter().for_each(|(name, values)| family.add(&[("mirror", name)], values[column]));
        }
    }
}
