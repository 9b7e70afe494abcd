//! The connection to a mirror's source.

use std::collections::BTreeMap;

use client::cluster::{Address, Cluster, Dialer};
use client::protocol::topic_name;
use client::{ClientError, leaders};
use host::clock::{Instant, monotonic};
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::protocol::Request;
pub use mirroring::fetcher::Obstacle;
use mirroring::{CLIENT_ID, Misfit, Tag};
use model::{ErrorCode, TopicName};
use sorting::{Collect as _, Order as _};

use crate::{Mirror, Result, TIMEOUT, secrets};

/// From this version on, Metadata tells the client's rights on topics (KIP-430).
const WITH_RIGHTS: i16 = 8;

/// The source's brokers and topics, from a Metadata response.
pub struct Listing {
    pub received_at: Instant,
    pub cluster_id: String,
    pub brokers: BTreeMap<i32, Address>,
    pub topics: BTreeMap<TopicName, MetadataResponseTopic>,
}

impl Listing {
    /// Returns the source's topic that the topic with this name and tag is a copy of.
    pub fn original(&self, name: &TopicName, tag: Tag<'_>) -> Result<&MetadataResponseTopic, Obstacle> {
        match self.topics.get(name).filter(|topic| topic.error_code != ErrorCode::UnknownTopicOrPartition.code()) {
            None => Err(Obstacle::Lasting(Misfit::TopicGone)),
            Some(topic) if topic.error_code != 0 => Err(Obstacle::of_code(topic.error_code)),
            Some(topic) if tag.is_replaced_by(topic.topic_id.into()) => Err(Obstacle::Lasting(Misfit::Recreated)),
            Some(topic) => Ok(topic),
        }
    }

    /// Returns the leader and its epoch for each partition of a topic.
    pub fn leaders(&self, name: &TopicName) -> impl Iterator<Item = (i32, i32)> {
        let partitions = self.topics.get(name).into_iter().flat_map(|topic| &topic.partitions);
        partitions.map(|it| (it.leader_id.0, it.leader_epoch))
    }
}

/// Returns a description of the evidence, if the source's answers from `since` on may come from a broker that is cut
/// off from the rest of its cluster.
pub async fn sign_of_split(source: &mut Cluster, since: Instant) -> Result<Option<String>> {
    Ok(source.sign_of_split(since).await?.map(|split| format!("the source may be split: {split}")))
}

impl Mirror {
    /// Returns the client in `slot`. If the slot is empty, connects to the source first.
    pub(crate) async fn source<'a>(&self, slot: &'a mut Option<Cluster>) -> Result<&'a mut Cluster> {
        if let Some(cluster) = slot {
            return Ok(cluster);
        }
        let addresses =
            Address::parse_list(&self.definition.settings.source).map_err(|it| ClientError::Invalid(it.to_string()))?;
        let client = secrets::open(&self.all.metadata.config(), &self.definition)?;
        let client_id = client.get("client.id").map_or(CLIENT_ID, String::as_str).to_owned();
        // Do not use Strimzi's environment variables. Otherwise whoever defines a mirror could have the node's own
        // secret sent to any server.
        let no_variables = config::Settings::new();
        for warning in channels::unused_oauth_settings(&client, &no_variables) {
            channels::warn_once(format!("mirror {}: {warning}", self.name));
        }
        let mut channel = host::task::may_block(|| channels::channel_of_client(client, &no_variables))
            .map_err(ClientError::Invalid)?;
        channel.cluster_id = Some(self.definition.source_cluster_id.clone()).filter(|id| !id.is_empty());
        let dialer = Dialer { client_id, ..Dialer::new(channel) };
        Ok(slot.insert(Cluster::start(addresses, dialer, TIMEOUT).await?))
    }

    /// Lists the given topics. Without `topics`, lists all topics, together with the login's rights on them. Fails if
    /// the answer comes from a different cluster than the mirror's source.
    pub(crate) async fn list(&self, source: &mut Cluster, topics: Option<Vec<TopicName>>) -> Result<Listing> {
        let named = |name: &TopicName| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let has_rights = topics.is_none() && source.supports(MetadataRequest::KEY, WITH_RIGHTS);
        let request = MetadataRequest::default()
            .with_include_topic_authorized_operations(has_rights)
            .with_topics(topics.map(|names| names.iter().map(named).collect()))
            .with_allow_auto_topic_creation(false);
        let response = source.current_metadata(&request).await?;
        let (cluster_id, expected) =
            (response.cluster_id.unwrap_or_default().to_string(), &self.definition.source_cluster_id);
        if !expected.is_empty() && cluster_id != *expected {
            return Err(ClientError::Invalid(format!(
                "the source's address leads to the cluster {cluster_id}, not to {expected}"
            )));
        }
        // In a cluster with ZooKeeper, a broker knows no metadata until its controller has contacted it.
        if response.brokers.is_empty() {
            return Err(ClientError::Connection("the source has no running broker".to_owned()));
        }
        let brokers = response.brokers.iter().filter_map(|broker| {
            Some((broker.node_id.0, Address { host: broker.host.to_string(), port: broker.port.try_into().ok()? }))
        });
        let topics = response.topics.into_iter().map(|mut topic| {
            topic.partitions.order_by_key(|partition| partition.partition_index);
            (leaders::name(&topic), topic)
        });
        Ok(Listing {
            received_at: monotonic(),
            cluster_id,
            brokers: brokers.collect_map(),
            topics: topics.collect_map(),
        })
    }
}
