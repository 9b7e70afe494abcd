//! Metadata v0 to v13: brokers and topics in the published metadata image. Creates missing topics if the request and
//! the configuration allow it.

use std::collections::BTreeSet;

use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse};
use metadata::{Image, Partition, Topic};
use model::acl::{AclOperation, ResourceType};
use model::{ErrorCode, NodeId, TopicId, TopicName};
use replicas::BrokerAddress;
use requests::FileSlice;
use requests::text::{ids, text, text_or_null, topic_name};
use sorting::Collect as _;
use wire::{Context, Handle, HandlerResponse, MetadataNull};

use crate::handlers::auto_topic_creation::auto_create;
use crate::node::Node;

impl Handle<MetadataRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: MetadataRequest,
    ) -> HandlerResponse<MetadataResponse, FileSlice> {
        if self.sends_producer_away(context) {
            return HandlerResponse::Close;
        }
        let null_name = request.topics.iter().flatten().any(|topic| topic.name.is_none());
        if (request.topics.is_none() && !context.may_be_null(MetadataNull::Topics))
            || (null_name && !context.may_be_null(MetadataNull::Name))
        {
            return HandlerResponse::Close;
        }
        let requested =
            request.topics.filter(|requested| !(requested.is_empty() && context.empty_list_is_all_topics()));
        let published = self.published();
        let (image, rights) = (&published.image, self.authorization(context));
        let mut topics = Vec::new();
        // Collect unauthorized topics separately. They come last in the response, with only the name or id that the
        // client sent.
        let mut denied = Vec::new();
        match requested {
            None => {
                let is_visible = |it: &&Topic| rights.lists(AclOperation::Describe, ResourceType::Topic, &it.name);
                topics.extend(image.topics().filter(is_visible).map(|topic| describe_topic(image, topic, context)));
            }
            Some(requested) => {
                let by_id: BTreeSet<TopicId> = requested
                    .iter()
                    .map(|topic| TopicId::from(topic.topic_id))
                    .filter(|id| !id.is_zero())
                    .collect_set();
                let invalid = !context.may_request_topics_by_id() && !by_id.is_empty();
                if invalid || (by_id.is_empty() && requested.iter().any(|topic| topic.name.is_none())) {
                    return self.reject_topics(&requested).into();
                }
                for id in &by_id {
                    topics.push(match image.topic_by_id(*id) {
                        Some(topic) if !rights.topic(AclOperation::Describe, &topic.name) => {
                            denied.push(error_topic(None, *id, ErrorCode::TopicAuthorizationFailed));
                            continue;
                        }
                        Some(topic) => describe_topic(image, topic, context),
                        None => error_topic(None, *id, ErrorCode::UnknownTopicId),
                    });
                }
                if by_id.is_empty() {
                    let names: BTreeSet<TopicName> =
                        requested.iter().flatten_name().map(|name| TopicName::from(name.to_string())).collect_set();
                    let (names, forbidden): (Vec<_>, Vec<_>) =
                        names.into_iter().partition(|name| rights.topic(AclOperation::Describe, name));
                    let error = ErrorCode::TopicAuthorizationFailed;
                    let forbidden = forbidden.iter().map(|name| error_topic(Some(name), TopicId::ZERO, error));
                    denied.extend(forbidden.map(|topic| topic.with_is_internal(false)));
                    let (known, mut missing): (Vec<_>, Vec<_>) =
                        names.into_iter().partition(|name| image.topic(name).is_some());
                    let existing = known.iter().filter_map(|name| image.topic(name));
                    topics.extend(existing.map(|topic| describe_topic(image, topic, context)));
                    // Both the broker (`auto.create.topics.enable`) and the client have to allow auto topic creation.
                    let create = request.allow_auto_topic_creation && self.config().topics.auto_create;
                    if create && !missing.is_empty() && !rights.cluster_or_resource(AclOperation::Create) {
                        missing.retain(|name| {
                            let may_create = rights.topic(AclOperation::Create, name);
                            if !may_create {
                                denied.push(error_topic(Some(name), TopicId::ZERO, error));
                            }
                            may_create
                        });
                    }
                    topics.extend(self.describe_missing(missing, create, context).await);
                }
            }
        }
        if request.include_topic_authorized_operations {
            for topic in &mut topics {
                let name = topic.name.as_ref().map_or("", |name| name.as_str());
                topic.topic_authorized_operations = rights.operations(ResourceType::Topic, name);
            }
        }
        topics.extend(denied);
        let mut response = MetadataResponse::default()
            .with_brokers(self.broker_list(context))
            .with_cluster_id(Some(text(self.metadata.cluster_id())))
            .with_controller_id(BrokerId(self.metadata.any_alive_broker().0))
            .with_topics(topics);
        if request.include_cluster_authorized_operations && context.may_request_cluster_operations() {
            response.cluster_authorized_operations = rights.cluster_operations();
        }
        response.into()
    }

    fn has_long_response(&self, context: &Context, request: &MetadataRequest) -> bool {
        let published = self.published();
        let image = &published.image;
        match &request.topics {
            Some(topics) if !(topics.is_empty() && context.empty_list_is_all_topics()) => {
                are_many(topics.iter().filter_map(|topic| match &topic.name {
                    Some(name) if topic.topic_id.is_nil() => image.topic(name),
                    _ => image.topic_by_id(topic.topic_id.into()),
                }))
            }
            _ => are_many(image.topics()),
        }
    }
}

/// Returns true if the topics take about a millisecond or more to describe.
fn are_many<'a>(mut topics: impl Iterator<Item = &'a Topic>) -> bool {
    const MANY_PARTITIONS: usize = 1_000;
    let mut partitions = 0;
    topics.any(|topic| {
        partitions += topic.partitions.size();
        partitions > MANY_PARTITIONS
    })
}

/// Describes an existing topic.
fn describe_topic(image: &Image, topic: &Topic, context: &Context) -> MetadataResponseTopic {
    let partitions = topic.partitions.iter().map(|(index, partition)| {
        let has_leader = partition.leader != NodeId::NONE;
        let leader_is_reachable = has_leader && is_reachable(image, partition.leader, context);
        let error = if leader_is_reachable {
            0
        } else if has_leader && context.knows_listener_not_found() {
            ErrorCode::ListenerNotFound.code()
        } else {
            ErrorCode::LeaderNotAvailable.code()
        };
        let offline = partition.replicas.iter().filter(|replica| !is_online(image, partition, **replica, context));
        MetadataResponsePartition::default()
            .with_error_code(error)
            .with_partition_index(index.0)
            .with_leader_id(BrokerId(if leader_is_reachable { partition.leader.0 } else { -1 }))
            .with_leader_epoch(partition.leader_epoch.0)
            .with_replica_nodes(ids(&partition.replicas))
            .with_isr_nodes(ids(&partition.isr))
            .with_offline_replicas(offline.map(|id| BrokerId(id.0)).collect())
    });
    MetadataResponseTopic::default()
        .with_name(Some(topic_name(&topic.name)))
        .with_topic_id(topic.id.0)
        .with_is_internal(topic.name.is_internal())
        .with_partitions(partitions.collect())
}

/// Returns true if the broker is not fenced, and has an endpoint for the listener of this request.
pub fn is_reachable(image: &Image, broker: NodeId, context: &Context) -> bool {
    let listener = &*context.session().listener;
    image
        .brokers
        .get(&broker)
        .is_some_and(|broker| !broker.fenced && broker.end_points.iter().any(|endpoint| endpoint.name == listener))
}

/// Returns true if the replica's broker is reachable, and the replica's log directory is online (KIP-858).
pub fn is_online(image: &Image, partition: &Partition, replica: NodeId, context: &Context) -> bool {
    is_reachable(image, replica, context)
        && partition.directory(replica).is_none_or(|directory| image.has_online_dir(replica, directory))
}

trait Names<'a> {
    fn flatten_name(self) -> impl Iterator<Item = &'a kafka_protocol::messages::TopicName>;
}

impl<'a, I> Names<'a> for I
where
    I: Iterator<Item = &'a kafka_protocol::messages::metadata_request::MetadataRequestTopic>,
{
    fn flatten_name(self) -> impl Iterator<Item = &'a kafka_protocol::messages::TopicName> {
        self.filter_map(|topic| topic.name.as_ref())
    }
}

/// Returns the response entry for a topic with an error. The error does not always mean that the topic is missing: it
/// can be TOPIC_AUTHORIZATION_FAILED, for example.
fn error_topic(name: Option<&TopicName>, id: TopicId, error: ErrorCode) -> MetadataResponseTopic {
    MetadataResponseTopic::default()
        .with_error_code(error.code())
        .with_name(name.map(topic_name))
        .with_topic_id(id.0)
        .with_is_internal(name.is_some_and(TopicName::is_internal))
}

impl Node {
    /// Describes topics that are not in the image. If `create` is true, tries to create them first.
    async fn describe_missing(
        &self,
        names: Vec<TopicName>,
        create: bool,
        context: &Context,
    ) -> Vec<MetadataResponseTopic> {
        let to_create = names.iter().filter(|name| create && TopicName::check(name).is_ok());
        let to_create: Vec<_> = to_create.cloned().collect();
        let errors = auto_create(self, &to_create, Some(context)).await;
        let published = self.published();
        let described = names.iter().map(|name| match published.image.topic(name).filter(|_| create) {
            Some(topic) => describe_topic(&published.image, topic, context),
            None => {
                let error = match TopicName::check(name) {
                    Ok(()) => errors.get(name).copied().unwrap_or(ErrorCode::UnknownTopicOrPartition),
                    Err(_) => ErrorCode::InvalidTopicException,
                };
                error_topic(Some(name), TopicId::ZERO, error)
            }
        });
        described.collect()
    }

    fn reject_topics(
        &self,
        requested: &[kafka_protocol::messages::metadata_request::MetadataRequestTopic],
    ) -> MetadataResponse {
        let error = ErrorCode::InvalidRequest;
        let topics = requested.iter().map(|topic| {
            // Replace a null name with an empty one: responses before v12 do not allow a null name.
            let name = topic.name.as_ref().map_or_else(|| TopicName::from(""), |name| name.to_string().into());
            error_topic(Some(&name), topic.topic_id.into(), error)
        });
        MetadataResponse::default().with_topics(topics.collect()).with_controller_id(BrokerId(-1))
    }

    fn broker_list(&self, context: &Context) -> Vec<MetadataResponseBroker> {
        let registered = self.metadata.registered_brokers(&context.session().listener);
        let stopping = self.replicas.shutdown.has_begun().then_some(self.metadata.id());
        listed_brokers(registered, stopping)
            .into_iter()
            .map(|broker| {
                MetadataResponseBroker::default()
                    .with_node_id(BrokerId(broker.node.0))
                    .with_host(text(broker.host))
                    .with_port(broker.port)
                    .with_rack(text_or_null(broker.rack))
            })
            .collect()
    }
}

/// Returns the `registered` brokers that are not fenced. If there are none, and this broker is `stopping`, returns
/// this broker. librdkafka forgets every broker that a response omits, so after an empty list it may not find a single
/// node again when that has restarted.
fn listed_brokers(mut registered: Vec<(BrokerAddress, bool)>, stopping: Option<NodeId>) -> Vec<BrokerAddress> {
    let are_all_fenced = registered.iter().all(|(_, is_fenced)| *is_fenced);
    if are_all_fenced {
        registered.retain(|(broker, _)| Some(broker.node) == stopping);
    } else {
        registered.retain(|(_, is_fenced)| !is_fenced);
    }
    registered.into_iter().map(|(broker, _)| broker).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the ids that broker 1 lists, of the brokers 1 and 2.
    fn listed(fenced: [bool; 2], is_stopping: bool) -> Vec<i32> {
        let address = |id| BrokerAddress { node: NodeId(id), host: "localhost".into(), port: 9092, rack: None };
        let registered = vec![(address(1), fenced[0]), (address(2), fenced[1])];
        let brokers = listed_brokers(registered, is_stopping.then_some(NodeId(1)));
        brokers.iter().map(|broker| broker.node.0).collect()
    }

    #[test]
    fn the_last_broker_lists_itself_while_it_stops() {
        assert_eq!(listed([true, true], true), [1]);
        assert_eq!(listed([true, false], true), [2]);
        assert_eq!(listed([true, true], false), [0; 0]);
        assert_eq!(listed([false, false], false), [1, 2]);
    }
}
