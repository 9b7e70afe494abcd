//! Requests to the coordinators of groups and transactions.

use std::collections::BTreeMap;

use host::task::compiled_once;
use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use model::ErrorCode;
use sorting::Collect as _;
use wire::client::{AnyRequest, AnyResponse, ClientRequest};

use super::{Address, Cluster, OfResponse};
use crate::error::{self, ClientError};
use crate::protocol::{string, topic_name};

/// The most keys in one FindCoordinator request.
const KEYS_PER_REQUEST: usize = 10_000;

/// A kind of coordinator (`FindCoordinatorRequest.CoordinatorType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoordinatorType {
    /// The coordinator of a group.
    Group = 0,
    /// The coordinator of a transactional id.
    Transaction = 1,
    /// The coordinator that stores the state of a share partition. Its key is `GROUP:TOPIC_ID:PARTITION`.
    Share = 2,
}

impl CoordinatorType {
    /// Returns the topic whose leaders are the coordinators.
    pub(crate) fn topic(self) -> &'static str {
        match self {
            Self::Group => "__consumer_offsets",
            Self::Transaction => "__transaction_state",
            Self::Share => "__share_group_state",
        }
    }

    fn noun(self) -> &'static str {
        match self {
            Self::Group => "group",
            Self::Transaction => "transactional id",
            Self::Share => "share partition",
        }
    }
}

impl Cluster {
    /// Sends a request to the coordinator of a group or a transactional id, and retries while the coordinator is
    /// loading, has moved or is unreachable. `code` extracts the error code from a response.
    ///
    /// # Errors
    /// As for [`Cluster::coordinator`] and [`Cluster::call_broker`].
    pub async fn call_coordinator<R: ClientRequest>(
        &mut self,
        kind: CoordinatorType,
        key: &str,
        request: &R,
        code: impl Fn(&R::Response) -> i16 + Sync,
    ) -> Result<R::Response, ClientError> {
        self.call_coordinator_resending(true, kind, key, request, code).await.map(|(_, response)| response)
    }

    /// Works like [`Cluster::call_coordinator`], and also returns the node id of the coordinator. Sends the request
    /// again after a connection error only if `may_resend` is true.
    pub async fn call_coordinator_resending<R: ClientRequest>(
        &mut self,
        may_resend: bool,
        kind: CoordinatorType,
        key: &str,
        request: &R,
        code: impl Fn(&R::Response) -> i16 + Sync,
    ) -> Result<(i32, R::Response), ClientError> {
        let code = |response: &AnyResponse| code(response.as_typed::<R>());
        let (id, response) = self.call_coordinator_any(may_resend, kind, key, request, &code).await?;
        Ok((id, response.into_typed::<R>()))
    }

    #[compiled_once]
    async fn call_coordinator_any(
        &mut self,
        may_resend: bool,
        kind: CoordinatorType,
        key: &str,
        request: &dyn AnyRequest,
        code: &OfResponse<'_, i16>,
    ) -> Result<(i32, AnyResponse), ClientError> {
        let retries = self.patience.start_retries();
        let mut has_extra_attempt = true;
        loop {
            let id = self.coordinator(kind, key).await?;
            let was_given_up = self.patience.given_up(id).is_some();
            let response = self.call_broker_any(id, request).await;
            if error::is_transient(response.as_ref().map_or(0, code)) && self.patience.backs_off(retries).await {
                continue;
            }
            if let Err(error @ ClientError::Connection(_)) = &response
                && may_resend
                && !was_given_up
            {
                if self.patience.backs_off(retries).await {
                    continue;
                }
                self.patience.give_up_on(id, error);
                // Another broker may have taken over during the wait.
                if self.patience.is_partial() && std::mem::take(&mut has_extra_attempt) {
                    continue;
                }
            }
            return Ok((id, response?));
        }
    }

    /// Returns the broker that coordinates a group or a transactional id. Waits while there is none yet.
    ///
    /// # Errors
    /// No coordinator is available before the timeout, or the client is not authorized.
    #[compiled_once]
    pub async fn coordinator(&mut self, kind: CoordinatorType, key: &str) -> Result<i32, ClientError> {
        let mut found = self.coordinators(kind, &[key.to_owned()]).await?;
        found.remove(key).unwrap_or_else(|| Err(not_in_response()))
    }

    /// Works like [`Cluster::coordinator`] for many keys at once, and returns a result for each of them.
    ///
    /// # Errors
    /// No broker responds.
    #[compiled_once]
    pub async fn coordinators(
        &mut self,
        kind: CoordinatorType,
        keys: &[String],
    ) -> Result<BTreeMap<String, Result<i32, ClientError>>, ClientError> {
        let retries = self.patience.start_retries();
        let mut results = BTreeMap::new();
        let mut pending = Vec::from_iter(keys.iter().collect_set());
        while !pending.is_empty() {
            let answers = self.find_coordinators(kind, &pending).await?;
            for key in std::mem::take(&mut pending) {
                let result = match answers.get(key) {
                    None => Err(not_in_response()),
                    Some(found) if found.error_code == ErrorCode::CoordinatorNotAvailable.code() => {
                        pending.push(key);
                        let noun = kind.noun();
                        let topic = kind.topic();
                        let message =
                            format!("{noun} {key} has no coordinator: its partition of {topic} has no leader");
                        Err(ClientError::kafka(ErrorCode::CoordinatorNotAvailable, message))
                    }
                    Some(found) => self.note_coordinator(found),
                };
                results.insert(key.clone(), result);
            }
            if !pending.is_empty() && !self.patience.backs_off(retries).await {
                break;
            }
        }
        Ok(results)
    }

    async fn find_coordinators(
        &mut self,
        kind: CoordinatorType,
        keys: &[&String],
    ) -> Result<BTreeMap<String, Coordinator>, ClientError> {
        // Before Kafka 3.0, a request has only one key (KIP-699).
        let takes_many = self.supports(wire::ApiKey::FindCoordinator as i16, 4);
        let mut requests = Vec::new();
        for keys in keys.chunks(if takes_many { KEYS_PER_REQUEST } else { 1 }) {
            let keys = keys.iter().map(|key| string(key)).collect();
            requests.push(FindCoordinatorRequest::default().with_key_type(kind as i8).with_coordinator_keys(keys));
        }
        let mut answers = BTreeMap::new();
        for found in self.call_all(&requests).await?.into_iter().flat_map(|response| response.coordinators) {
            answers.insert(found.key.to_string(), found);
        }
        Ok(answers)
    }

    /// Remembers the address of a coordinator, and returns its node id.
    fn note_coordinator(&mut self, found: &Coordinator) -> Result<i32, ClientError> {
        error::check(found.error_code, found.error_message.as_deref())?;
        self.brokers.insert(found.node_id.0, Address::advertised(&found.host, found.port)?);
        Ok(found.node_id.0)
    }

    /// Returns false if the coordinators' topic does not exist yet. Unlike FindCoordinator, does not create it.
    pub async fn has_coordinators(&mut self, kind: CoordinatorType) -> Result<bool, ClientError> {
        let topics = self.coordinator_metadata(kind).await?.topics;
        Ok(!topics.iter().any(|topic| topic.error_code == ErrorCode::UnknownTopicOrPartition.code()))
    }

    #[compiled_once]
    pub(crate) async fn coordinator_metadata(
        &mut self,
        kind: CoordinatorType,
    ) -> Result<MetadataResponse, ClientError> {
        let topic = MetadataRequestTopic::default().with_name(Some(topic_name(kind.topic())));
        self.metadata(&MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false))
            .await
    }
}

fn not_in_response() -> ClientError {
    ClientError::Connection("the response has no coordinator".into())
}
