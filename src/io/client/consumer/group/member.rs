//! The task that keeps a member in its group: heartbeats continue while records are delivered
//! (`ConsumerHeartbeatRequestManager`).

use std::collections::BTreeMap;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use model::{ErrorCode, TopicPartition, Uuid};
use sorting::Collect as _;
use tokio::sync::{mpsc, oneshot, watch};

use super::membership::{Assignment, Membership};
use crate::cluster::{Cluster, CoordinatorType, RETRY_INTERVAL};
use crate::consumer::offsets;
use crate::error::{self, ClientError};
use crate::leaders;

/// The retry interval for resolving assigned topic ids to names.
const TOPICS_INTERVAL: Duration = Duration::from_millis(500);

/// A handle to the heartbeat task.
pub struct Member {
    requests: mpsc::Sender<Request>,
    assignments: watch::Receiver<Assignment>,
    /// Receives the error if the task fails.
    failure: Option<oneshot::Receiver<ClientError>>,
}

/// A request to the task, with the channel for its result.
struct Request(Action, oneshot::Sender<Result<(), ClientError>>);

enum Action {
    /// Commits offsets. The fields are the arguments of [`Member::commit`].
    Commit(u32, BTreeMap<TopicPartition, i64>),
    Own(Assignment),
    Leave,
}

impl Member {
    /// Spawns the heartbeat task, which joins the group.
    pub fn join(cluster: Cluster, membership: Membership) -> Self {
        let (requests, received) = mpsc::channel(1);
        let (publisher, assignments) = watch::channel(Assignment::default());
        let (failed, failure) = oneshot::channel();
        let mut task = Task { cluster, membership, publisher, failing_since: None };
        host::task::spawn(async move {
            if let Err(error) = task.run(received).await {
                // Ignore a send error: the receiver is gone if the consumer has already ended.
                let _ = failed.send(error);
            }
        });
        Self { requests, assignments, failure: Some(failure) }
    }

    /// Waits for the next assignment. Cancel safe.
    ///
    /// # Errors
    /// The coordinator rejects the member, or has not responded for two minutes.
    pub async fn assigned(&mut self) -> Result<Assignment, ClientError> {
        match self.assignments.changed().await {
            Ok(()) => Ok(self.assignments.borrow_and_update().clone()),
            Err(_) => Err(self.failure().await),
        }
    }

    /// Commits the offsets of consumed records. Does nothing if the member has been fenced (removed from the group) in
    /// the meantime. In that case, the next owner of the partitions reads the records again.
    ///
    /// `term` is the number of times the member had been fenced ([`Assignment::term`]) when it consumed the records.
    ///
    /// # Errors
    /// The offsets cannot be committed.
    pub async fn commit(&mut self, term: u32, offsets: BTreeMap<TopicPartition, i64>) -> Result<(), ClientError> {
        self.call(Action::Commit(term, offsets)).await
    }

    /// Acknowledges an assignment: the member now owns exactly these partitions.
    ///
    /// # Errors
    /// As for [`Member::assigned`].
    pub async fn own(&mut self, assignment: Assignment) -> Result<(), ClientError> {
        self.call(Action::Own(assignment)).await
    }

    /// Leaves the group, so that the partitions are reassigned immediately.
    ///
    /// # Errors
    /// The coordinator does not respond.
    pub async fn leave(&mut self) -> Result<(), ClientError> {
        self.call(Action::Leave).await
    }

    async fn call(&mut self, action: Action) -> Result<(), ClientError> {
        let (reply, result) = oneshot::channel();
        if self.requests.send(Request(action, reply)).await.is_ok()
            && let Ok(result) = result.await
        {
            return result;
        }
        Err(self.failure().await)
    }

    async fn failure(&mut self) -> ClientError {
        let error = match self.failure.take() {
            Some(failure) => failure.await.ok(),
            None => None,
        };
        error.unwrap_or_else(|| ClientError::Connection("the member has left the group".to_owned()))
    }
}

struct Task {
    cluster: Cluster,
    membership: Membership,
    publisher: watch::Sender<Assignment>,
    /// When heartbeats began to fail. Cleared by a successful heartbeat.
    failing_since: Option<Instant>,
}

impl Task {
    /// Sends heartbeat and commit requests one at a time, so that each commit carries the current member epoch.
    async fn run(&mut self, mut requests: mpsc::Receiver<Request>) -> Result<(), ClientError> {
        self.find_topics().await?;
        let mut next = monotonic();
        loop {
            tokio::select! {
                biased;
                request = requests.recv() => {
                    let Some(Request(action, reply)) = request else { return Ok(()) };
                    let result = match action {
                        Action::Commit(term, offsets) => self.commit(term, &offsets).await,
                        Action::Own(assignment) => {
                            self.membership.own(assignment);
                            next = monotonic();
                            Ok(())
                        }
                        Action::Leave => {
                            let _ = reply.send(self.leave().await);
                            return Ok(());
                        }
                    };
                    let _ = reply.send(result);
                }
                () = host::task::sleep_until(next) => next = monotonic().plus(self.heartbeat().await?),
            }
        }
    }

    /// Sends a heartbeat, and returns the time until the next one.
    async fn heartbeat(&mut self) -> Result<Duration, ClientError> {
        let request = self.membership.heartbeat();
        let response = match self.send(&request).await {
            Ok(response) => response,
            Err(ClientError::Kafka { code, .. }) if is_removed(code) && self.membership.has_joined() => {
                self.membership.lose();
                self.publish();
                return Ok(Duration::ZERO);
            }
            Err(error) => {
                let since = *self.failing_since.get_or_insert_with(monotonic);
                if !error.is_transient() || self.cluster.is_outage_too_long(since) {
                    return Err(error);
                }
                self.membership.repeat();
                return Ok(RETRY_INTERVAL);
            }
        };
        self.failing_since = None;
        let interval = Duration::from_millis(response.heartbeat_interval_ms.max(1).unsigned_abs().into());
        let knows_all_topic_ids = self.membership.accept(response);
        self.publish();
        if knows_all_topic_ids {
            return Ok(interval);
        }
        self.find_topics().await?;
        Ok(interval.min(TOPICS_INTERVAL))
    }

    async fn leave(&mut self) -> Result<(), ClientError> {
        match self.send(&self.membership.leave()).await {
            Err(ClientError::Kafka { code, .. }) if is_removed(code) => Ok(()),
            response => response.map(drop),
        }
    }

    async fn send(
        &mut self,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerGroupHeartbeatResponse, ClientError> {
        let group = self.membership.group();
        let code = |response: &ConsumerGroupHeartbeatResponse| response.error_code;
        // Do not resend `request` after a connection error. The response may have been lost, and then the next
        // heartbeat must carry all fields, whereas `request` may omit some. The caller builds that full heartbeat.
        let response =
            self.cluster.call_coordinator_resending(false, CoordinatorType::Group, group, request, code).await;
        let (_, response) = response?;
        error::check(response.error_code, response.error_message.as_deref())?;
        Ok(response)
    }

    async fn find_topics(&mut self) -> Result<(), ClientError> {
        match leaders::topics(&mut self.cluster, self.membership.topics()).await {
            Ok(topics) => {
                self.membership.set_ids(topics.iter().map(|it| (leaders::name(it), Uuid(it.topic_id))).collect_map());
                Ok(())
            }
            // A topic may be in the middle of being deleted or created. Keep the ids from the last lookup. `heartbeat`
            // repeats the lookup as long as an assigned topic id cannot be resolved to a name.
            Err(error) if error.is_transient() => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn publish(&self) {
        let assignment = self.membership.assignment();
        self.publisher.send_if_modified(|published| {
            let is_new = published != assignment;
            if is_new {
                published.clone_from(assignment);
            }
            is_new
        });
    }

    async fn commit(&mut self, term: u32, offsets: &BTreeMap<TopicPartition, i64>) -> Result<(), ClientError> {
        let deadline = monotonic().plus(self.cluster.patience.timeout());
        while term == self.membership.assignment().term {
            let (id, epoch) = self.membership.identity();
            let group = self.membership.group();
            let results = match offsets::commit(&mut self.cluster, group, Some((id, epoch)), offsets).await {
                Ok(results) => results,
                Err(error) if error.is_transient() && monotonic() < deadline => {
                    host::task::sleep(RETRY_INTERVAL).await;
                    continue;
                }
                Err(error) => return Err(error),
            };
            let failed = results.into_values().filter_map(Result::err);
            // Ignore the errors for deleted topics, which need no committed offsets.
            let is_deleted = |code: i16| code == ErrorCode::UnknownTopicOrPartition.code();
            let mut failed = failed.filter(|it| !matches!(it, ClientError::Kafka { code, .. } if is_deleted(*code)));
            match failed.next() {
                None => return Ok(()),
                // The member was removed from the group, so give up on the commit. The next heartbeat gets the same
                // error, which makes the member rejoin.
                Some(ClientError::Kafka { code, .. }) if is_removed(code) => return Ok(()),
                // The heartbeat response with the current member epoch was lost. Send a heartbeat to learn the epoch.
                Some(ClientError::Kafka { code, .. })
                    if code == ErrorCode::StaleMemberEpoch.code() && monotonic() < deadline =>
                {
                    self.membership.repeat();
                    self.heartbeat().await?;
                }
                Some(error) if error.is_transient() && monotonic() < deadline => {
                    host::task::sleep(RETRY_INTERVAL).await;
                }
                Some(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Returns true if the error means that the member must rejoin.
fn is_removed(code: i16) -> bool {
    [ErrorCode::UnknownMemberId, ErrorCode::FencedMemberEpoch].iter().any(|error| error.code() == code)
}
