//! Remembers when clients have last written and read each topic on this broker, for `ottla topic list`.
//!
//! People delete the topics that `--unused` lists. So the broker must never claim to have *watched* a topic during a time
//! in which it may have missed a use. It begins to watch anew:
//!
//! - when the topic's replicas change, because a broker that has served the topic may leave the cluster with its times;
//! - after a crash, because the uses since the last save are lost;
//! - when the wall clock is set back, because the length of a stop is then in doubt;
//! - when its file is lost, or another process has run as this broker, such as Apache Kafka.
//!
//! A broker that is stopped serves nobody, so the time between a clean shutdown and the next start counts as watched.
//!
//! Requests only store a time in their partition (`replicas::LastUse`). This module collects those times once a minute,
//! and for each query. In memory all times come from the monotonic clock. If they came from the wall clock, its jump
//! from 1970 to today would make every topic look unused.

mod needs;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host::clock::uptime;
use host::sync::Mutex;
use host::task::Worker;
use metadata::Topic;
use model::acl::{AclOperation, ResourceType};
use model::batch::crc32c_append;
use model::{BrokerEpoch, Timestamp, TopicId};
use replicas::ReplicaManager;
use requests::Authorization;
use sorting::Order as _;
use wire::own_fields::{TopicTimes, TopicUseQuery, TopicUseReport};

use crate::groups::GroupCoordinators;
use crate::state_file::StateFile;

const FILE: &str = "ottla-topic-use";
const INTERVAL: Duration = Duration::from_secs(60);
/// The wall clock may go back this far without consequences.
const CLOCK_TOLERANCE_MS: i64 = 60 * 60 * 1_000;

wire::schema! {
    /// The content of the file.
    message Content versions 0-0, flexible 0+ {
        /// The broker epoch, if the broker had stopped serving clients and its clock was not in doubt; otherwise -1.
        final_epoch: i64, 0+;
        topics: Vec<SavedTopic>, 0+;
    }

    /// The use of one topic.
    struct SavedTopic {
        assignment: i32, 0+;
        times: TopicTimes, 0+;
    }
}

/// The use of the topics of which this broker has a replica, or has had one.
pub struct TopicUse {
    replicas: Arc<ReplicaManager>,
    file: StateFile,
    topics: Mutex<Topics>,
    /// The wall clock at the last collection, or else at the start.
    last_wall: Mutex<Timestamp>,
    /// The latest time that the wall clock is known to have shown up to the start.
    start_not_before: Mutex<Timestamp>,
}

type Topics = BTreeMap<TopicId, Watched>;

/// The use of one topic. The times come from [`uptime`], so they are negative if they are from an earlier run.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Watched {
    /// A checksum of the brokers that have each partition.
    assignment: u32,
    /// The number of replicas that are online on this broker.
    replicas: i32,
    since: Timestamp,
    last_write: Option<Timestamp>,
    last_read: Option<Timestamp>,
}

impl TopicUse {
    pub fn new(replicas: Arc<ReplicaManager>) -> Self {
        let file = StateFile::new(&replicas.metadata.config(), replicas.metadata.cluster_id(), FILE);
        let wall = host::clock::now();
        Self {
            replicas,
            file,
            topics: Mutex::default(),
            last_wall: Mutex::new(wall),
            start_not_before: Mutex::new(wall),
        }
    }

    /// Restores the times of earlier runs. `clean_epoch` is the epoch of the last process that has run as this broker,
    /// if that process has shut down cleanly in these directories.
    pub async fn restore(&self, clean_epoch: Option<BrokerEpoch>) {
        let Some(content) = self.file.read::<Content>().await else { return };
        let is_complete = clean_epoch == Some(BrokerEpoch(content.final_epoch));
        if !is_complete {
            tracing::info!("the last run has not saved which topics it served, so all topics count as used until now");
        }
        let clocks = Clocks::read();
        let mut topics = self.topics.lock();
        for SavedTopic { assignment, times, .. } in content.topics {
            let mut not_before = self.start_not_before.lock();
            *not_before = (*not_before).max(times.watched_since).max(times.last_write).max(times.last_read);
            let mut watched = Watched {
                assignment: assignment.cast_unsigned(),
                replicas: 0,
                since: clocks.uptime,
                last_write: clocks.to_uptime(times.last_write),
                last_read: clocks.to_uptime(times.last_read),
            };
            if is_complete && let Some(since) = clocks.to_uptime(times.watched_since) {
                watched.since = since;
            }
            topics.insert(times.topic_id, watched);
        }
    }

    /// Starts the task that collects and saves the times. It writes nothing while the topics are idle.
    pub fn start(self: &Arc<Self>) -> Worker {
        let this = self.clone();
        Worker::restarted("topic use", move |stop| {
            let this = this.clone();
            async move {
                let mut saved = Topics::new();
                while stop.sleep(INTERVAL).await {
                    let topics = host::task::cpu_bound(async { this.collect() }).await;
                    if topics != saved && this.save(&topics, BrokerEpoch(-1)).await {
                        saved = topics;
                    }
                }
            }
        })
    }

    /// Saves the times for the last time. Call it once no client is served any more.
    pub async fn close(&self) {
        // Times that are saved with a clock in the past would look old once the clock is right again.
        let is_clock_behind = is_clock_behind(*self.start_not_before.lock());
        let final_epoch = if is_clock_behind { BrokerEpoch(-1) } else { self.replicas.metadata.epoch() };
        self.save(&self.collect(), final_epoch).await;
    }

    async fn save(&self, topics: &Topics, final_epoch: BrokerEpoch) -> bool {
        let clocks = Clocks::read();
        let mut content = Content { final_epoch: final_epoch.0, ..Content::default() };
        for (id, watched) in topics {
            let assignment = watched.assignment.cast_signed();
            content.topics.push(SavedTopic { assignment, times: clocks.times(*id, watched), ..SavedTopic::default() });
        }
        self.file.write(|| content).await
    }

    /// Answers a query about the topics that the client may describe.
    pub async fn report(
        &self,
        query: &TopicUseQuery,
        groups: &GroupCoordinators,
        rights: &Authorization,
    ) -> TopicUseReport {
        let published = self.replicas.metadata.published();
        let mut report = TopicUseReport::default();
        if query.asks_for_needs {
            needs::add(&mut report, &published.image, &self.replicas.metadata.config(), groups).await;
        }
        let topics = self.collect();
        let clocks = Clocks::read();
        report.now = clocks.wall;
        report.topics.extend(topics.iter().map(|(id, watched)| clocks.times(*id, watched)));
        let is_visible = |id: TopicId| {
            let topic = published.image.topic_by_id(id);
            topic.is_some_and(|topic| rights.lists(AclOperation::Describe, ResourceType::Topic, &topic.name))
        };
        report.topics.retain(|times| is_visible(times.topic_id));
        report.needs.retain(|need| is_visible(need.topic_id));
        report
    }

    /// Brings the times up to date with the partitions and the metadata, and returns a copy.
    fn collect(&self) -> Topics {
        let mut topics = self.topics.lock();
        let published = self.replicas.metadata.published();
        let image = &published.image;
        // If the clock was ahead at the start, the stop before it has counted as longer than it was.
        let last_wall = std::mem::replace(&mut *self.last_wall.lock(), host::clock::now());
        let was_set_back = is_clock_behind(last_wall);
        topics.retain(|id, watched| {
            let Some(topic) = image.topic_by_id(*id) else { return false };
            let assignment = assignment_of(topic);
            if watched.assignment != assignment || was_set_back {
                watched.assignment = assignment;
                watched.since = uptime();
            }
            watched.replicas = 0;
            true
        });
        for partitions in self.replicas.partitions.all().chunk_by(|a, b| a.topic_id == b.topic_id) {
            let Some(topic) = image.topic_by_id(partitions[0].topic_id) else { continue };
            let watched = topics.entry(topic.id).or_insert_with(|| Watched {
                assignment: assignment_of(topic),
                replicas: 0,
                since: partitions.iter().map(|partition| partition.last_use.opened).max().unwrap_or_else(uptime),
                last_write: None,
                last_read: None,
            });
            for partition in partitions {
                watched.replicas += 1;
                watched.last_write = watched.last_write.max(partition.last_use.last_write());
                watched.last_read = watched.last_read.max(partition.last_use.last_read());
            }
        }
        topics.clone()
    }
}

/// Returns true if the wall clock is far behind a time that it has shown before.
fn is_clock_behind(shown: Timestamp) -> bool {
    shown.ms_since(host::clock::now()) > CLOCK_TOLERANCE_MS
}

/// Returns a checksum of the brokers that have each partition. Their order, which only names the preferred leader, does
/// not count.
fn assignment_of(topic: &Topic) -> u32 {
    let mut checksum = 0;
    let mut brokers = Vec::new();
    for partition in topic.partitions.values() {
        brokers.clear();
        brokers.extend(partition.replicas.iter().map(|broker| broker.0.to_be_bytes()));
        brokers.order();
        brokers.push((-1_i32).to_be_bytes());
        checksum = crc32c_append(checksum, brokers.as_flattened());
    }
    checksum
}

/// The wall clock and the monotonic clock at one moment, to convert between them.
struct Clocks {
    wall: Timestamp,
    uptime: Timestamp,
}

impl Clocks {
    fn read() -> Self {
        Self { wall: host::clock::now(), uptime: uptime() }
    }

    /// Converts a saved time, or -1 for none. If the wall clock was set back, a time in the future counts as now.
    fn to_uptime(&self, wall: Timestamp) -> Option<Timestamp> {
        if wall == Timestamp::NONE {
            return None;
        }
        Some(self.uptime.plus_ms(wall.ms_since(self.wall).min(0)))
    }

    fn times(&self, topic_id: TopicId, watched: &Watched) -> TopicTimes {
        let to_wall = |time: Timestamp| self.wall.plus_ms(time.ms_since(self.uptime));
        TopicTimes {
            topic_id,
            replicas: watched.replicas,
            watched_since: to_wall(watched.since),
            last_write: watched.last_write.map_or(Timestamp::NONE, to_wall),
            last_read: watched.last_read.map_or(Timestamp::NONE, to_wall),
            ..TopicTimes::default()
        }
    }
}
