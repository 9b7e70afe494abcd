//! FindCoordinator v0 to v6: the coordinators of groups, transactional ids and share partitions (KIP-699). Creates
//! their internal topic on first use.

use std::borrow::Cow;

use coordinator_runtime::{CoordinatorShard, leader_for};
use host::troubles::Trouble;
use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};
use model::acl::AclOperation;
use model::{ErrorCode, TopicName};
use replicas::BrokerAddress;
use requests::FileSlice;
use requests::text::text;
use share_state::SharePartitionKey;
use wire::{Context, Handle, HandlerResponse};

use crate::groups::GroupShard;
use crate::handlers::auto_topic_creation::auto_create_one;
use crate::node::Node;
use crate::share::ShareShard;
use crate::transactions::TransactionShard;

/// `FindCoordinatorRequest.CoordinatorType`.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;

impl Handle<FindCoordinatorRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: FindCoordinatorRequest,
    ) -> HandlerResponse<FindCoordinatorResponse, FileSlice> {
        if !(GROUP..=SHARE).contains(&request.key_type) {
            return reject_type(context, &request).into();
        }
        let mut tried_creation = false;
        if !context.finds_many_coordinators() {
            let response = FindCoordinatorResponse::default();
            return match self.coordinator(context, request.key_type, &request.key, &mut tried_creation).await {
                Ok(broker) if self.sends_away(context, &broker, request.key_type, &request.key) => {
                    return HandlerResponse::Close;
                }
                Ok(broker) => response
                    .with_node_id(BrokerId(broker.node.0))
                    .with_host(text(broker.host))
                    .with_port(broker.port)
                    .with_error_message(Some(text("NONE"))),
                Err(error) => response
                    .with_error_code(error.code())
                    .with_error_message(Some(text(error.to_string())))
                    .with_node_id(BrokerId(-1))
                    .with_port(-1),
            }
            .into();
        }
        let mut coordinators = Vec::with_capacity(request.coordinator_keys.len());
        for key in request.coordinator_keys {
            let coordinator = match self.coordinator(context, request.key_type, &key, &mut tried_creation).await {
                Ok(broker) if self.sends_away(context, &broker, request.key_type, &key) => {
                    return HandlerResponse::Close;
                }
                Ok(broker) => Coordinator::default()
                    .with_node_id(BrokerId(broker.node.0))
                    .with_host(text(broker.host))
                    .with_port(broker.port)
                    .with_error_message(Some(text(""))),
                Err(error) => Coordinator::default()
                    .with_error_code(error.code())
                    .with_node_id(BrokerId(-1))
                    .with_port(-1)
                    .with_error_message(Some(text(""))),
            };
            coordinators.push(coordinator.with_key(key));
        }
        FindCoordinatorResponse::default().with_coordinators(coordinators).into()
    }
}

/// The response to an unknown coordinator type.
fn reject_type(context: &Context, request: &FindCoordinatorRequest) -> FindCoordinatorResponse {
    let error = ErrorCode::InvalidRequest.code();
    let message = Some(text(format!("there is no coordinator of type {}", request.key_type)));
    if !context.finds_many_coordinators() {
        let response = FindCoordinatorResponse::default().with_error_code(error).with_error_message(message);
        return response.with_node_id(BrokerId(-1)).with_port(-1);
    }
    let rejected = request.coordinator_keys.iter().map(|key| {
        let rejected = Coordinator::default().with_key(key.clone()).with_error_code(error);
        rejected.with_error_message(message.clone()).with_node_id(BrokerId(-1)).with_port(-1)
    });
    FindCoordinatorResponse::default().with_coordinators(rejected.collect())
}

impl Node {
    /// Returns true if the connection should be closed, because this broker is the key's coordinator, and is cut off.
    fn sends_away(&self, context: &Context, coordinator: &BrokerAddress, key_type: i8, key: &str) -> bool {
        let partition = match key_type {
            GROUP => self.groups.led_partition_of(key).ok(),
            TRANSACTION => self.transactions.led_partition_of(key).ok(),
            _ => None,
        };
        self.sends_coordinated_client_away(context, coordinator.node, partition.as_deref())
    }

    /// Returns the coordinator of a key. All keys of a request share `tried_creation`, so that the request makes at
    /// most one attempt to create the internal topic.
    async fn coordinator(
        &self,
        context: &Context,
        key_type: i8,
        key: &str,
        tried_creation: &mut bool,
    ) -> Result<BrokerAddress, ErrorCode> {
        let rights = self.authorization(context);
        match key_type {
            GROUP if !rights.group(AclOperation::Describe, key) => return Err(ErrorCode::GroupAuthorizationFailed),
            TRANSACTION if !rights.transactional_id(AclOperation::Describe, key) => {
                return Err(ErrorCode::TransactionalIdAuthorizationFailed);
            }
            SHARE if context.knows_share_coordinators() && !rights.cluster(AclOperation::ClusterAction) => {
                return Err(ErrorCode::ClusterAuthorizationFailed);
            }
            _ => {}
        }
        let (topic, key) = match key_type {
            GROUP => (GroupShard::TOPIC, Cow::from(key)),
            TRANSACTION => (TransactionShard::TOPIC, key.into()),
            SHARE if context.knows_share_coordinators() => {
                (ShareShard::TOPIC, SharePartitionKey::parse(key).ok_or(ErrorCode::InvalidRequest)?.to_string().into())
            }
            _ => return Err(ErrorCode::InvalidRequest),
        };
        if self.published().image.topic(topic).is_none()
            && !std::mem::replace(tried_creation, true)
            && let Err(error) = auto_create_one(self, &TopicName::from(topic)).await
        {
            Trouble::InternalTopic.recurs(topic, error, std::time::Duration::from_secs(5));
            tracing::warn!(%error, "cannot create {topic}; responding with COORDINATOR_NOT_AVAILABLE");
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        let leader = leader_for(&self.published().image, topic, &key);
        let alive = self.metadata.alive_brokers(&context.session().listener).into_iter();
        let mut matching = alive.filter(|broker| Some(broker.node) == leader);
        matching.next().ok_or(ErrorCode::CoordinatorNotAvailable)
    }
}
