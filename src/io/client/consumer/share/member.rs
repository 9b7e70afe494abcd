//! The task that keeps a member in its share group (`ShareHeartbeatRequestManager`).

use std::collections::BTreeSet;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::task::JoinHandle;
use model::{ErrorCode, TopicName};
use sorting::Collect as _;
use tokio::sync::{oneshot, watch};
use wire::messages::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use super::Key;
use crate::cluster::{Cluster, CoordinatorType, RETRY_INTERVAL};
use crate::error::{self, ClientError};

/// The member epoch with which a member joins.
const JOIN: i32 = 0;
/// The member epoch with which a member leaves.
const LEAVE: i32 = -1;
/// The heartbeat interval of a member that has no partitions yet. In a new group, the coordinator assigns partitions
/// only after their share state has been stored. With a short interval, the member gets them soon after that.
const UNASSIGNED_INTERVAL: Duration = Duration::from_millis(250);

/// The ids that a member's requests carry.
#[derive(Clone, Debug)]
pub struct Identity {
    pub group: String,
    pub member: String,
}

/// A handle to the heartbeat task. The member leaves when the handle is dropped.
pub struct Member {
    assignments: watch::Receiver<BTreeSet<Key>>,
    stop: Option<oneshot::Sender<()>>,
    /// `None` once its result was taken.
    task: Option<JoinHandle<Result<(), ClientError>>>,
}

impl Member {
    /// Spawns the heartbeat task, which joins the group.
    pub fn join(cluster: Cluster, identity: Identity, topics: &[String]) -> Self {
        let (publisher, assignments) = watch::channel(BTreeSet::new());
        let (stop, stopped) = oneshot::channel();
        let topics = topics.iter().map(|topic| TopicName::from(topic.as_str())).collect();
        let task = Task { cluster, identity, topics, epoch: JOIN, publisher, failing_since: None };
        Self { assignments, stop: Some(stop), task: Some(host::task::spawn(task.run(stopped))) }
    }

    /// Waits for the next assignment. Cancel safe.
    ///
    /// # Errors
    /// The coordinator rejects the member, or has not responded for two minutes.
    pub async fn assigned(&mut self) -> Result<BTreeSet<Key>, ClientError> {
        if self.assignments.changed().await.is_ok() {
            return Ok(self.assignments.borrow_and_update().clone());
        }
        self.ended().await?;
        Err(ClientError::Connection("the member has left the group".to_owned()))
    }

    /// Leaves the group.
    ///
    /// # Errors
    /// The coordinator does not respond.
    pub async fn leave(&mut self) -> Result<(), ClientError> {
        self.stop = None;
        self.ended().await
    }

    async fn ended(&mut self) -> Result<(), ClientError> {
        let Some(task) = &mut self.task else { return Ok(()) };
        let result = task.await;
        self.task = None;
        result.map_err(|error| ClientError::Connection(error.to_string()))?
    }
}

struct Task {
    cluster: Cluster,
    identity: Identity,
    topics: Vec<TopicName>,
    epoch: i32,
    publisher: watch::Sender<BTreeSet<Key>>,
    /// When heartbeats began to fail. Cleared by a successful heartbeat.
    failing_since: Option<Instant>,
}

impl Task {
    async fn run(mut self, mut stopped: oneshot::Receiver<()>) -> Result<(), ClientError> {
        loop {
            let interval = self.heartbeat().await?;
            if host::task::timeout(interval, &mut stopped).await.is_ok() {
                break;
            }
        }
        match self.send(LEAVE).await {
            Err(error) if is_removed(&error) => Ok(()),
            response => response.map(drop),
        }
    }

    /// Sends a heartbeat, and returns the time until the next one.
    async fn heartbeat(&mut self) -> Result<Duration, ClientError> {
        let response = match self.send(self.epoch).await {
            Ok(response) => response,
            Err(error) if is_removed(&error) && self.epoch != JOIN => {
                self.epoch = JOIN;
                self.publish(BTreeSet::new());
                return Ok(Duration::ZERO);
            }
            Err(error) => {
                let since = *self.failing_since.get_or_insert_with(monotonic);
                let is_retried = error.is_transient() && !self.cluster.is_outage_too_long(since);
                return if is_retried { Ok(RETRY_INTERVAL) } else { Err(error) };
            }
        };
        (self.epoch, self.failing_since) = (response.member_epoch, None);
        if let Some(assignment) = &response.assignment {
            let topics = assignment.topic_partitions.iter();
            self.publish(topics.flat_map(|it| it.partitions.iter().map(|index| (it.topic_id, *index))).collect_set());
        }
        let interval = Duration::from_millis(response.heartbeat_interval_ms.max(1).unsigned_abs().into());
        let is_unassigned = self.publisher.borrow().is_empty();
        Ok(if is_unassigned { interval.min(UNASSIGNED_INTERVAL) } else { interval })
    }

    /// Sends a heartbeat. Every heartbeat lists the topics, so that the response includes the assignment even if an
    /// earlier response was lost.
    async fn send(&mut self, member_epoch: i32) -> Result<ShareGroupHeartbeatResponse, ClientError> {
        let request = ShareGroupHeartbeatRequest {
            group_id: self.identity.group.clone(),
            member_id: self.identity.member.clone(),
            member_epoch,
            subscribed_topic_names: (member_epoch != LEAVE).then(|| self.topics.clone()),
            ..Default::default()
        };
        let code = |response: &ShareGroupHeartbeatResponse| response.error_code;
        let response = self.cluster.call_coordinator(CoordinatorType::Group, &request.group_id, &request, code).await?;
        error::check(response.error_code, response.error_message.as_deref())?;
        Ok(response)
    }

    fn publish(&self, assigned: BTreeSet<Key>) {
        let is_new = *self.publisher.borrow() != assigned;
        if is_new {
            self.publisher.send_replace(assigned);
        }
    }
}

/// Returns true if the error means that the member is not in the group.
fn is_removed(error: &ClientError) -> bool {
    let codes = [ErrorCode::UnknownMemberId, ErrorCode::FencedMemberEpoch, ErrorCode::GroupIdNotFound];
    codes.into_iter().any(|code| error.is(code))
}
