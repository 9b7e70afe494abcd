//! Creates the topics of `ottla run`, and waits until all brokers agree on the cluster.

use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;

use anyhow::bail;
use client::{ChannelBuilder, Connection};
use host::clock::{Instant, monotonic};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, MetadataRequest, TopicName};
use kafka_protocol::protocol::StrBytes;

use crate::kafka_tools::failure;

const TIMEOUT_MS: u16 = 60_000;
const POLL: Duration = Duration::from_millis(2);

/// A value of `--topic`.
#[derive(Clone, Debug)]
pub struct Topic {
    name: String,
    /// -1 means `num.partitions`.
    partitions: i32,
}

impl FromStr for Topic {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((name, count)) = text.split_once(':') else {
            return Ok(Self { name: text.to_owned(), partitions: -1 });
        };
        let partitions = count.parse().ok().filter(|count| *count > 0);
        Ok(Self { name: name.to_owned(), partitions: partitions.ok_or("PARTITIONS must be a number from 1")? })
    }
}

/// Creates the topics once all brokers are known everywhere, so that each gets its share of the replicas.
pub(super) async fn create(brokers: &[SocketAddr], topics: &[Topic]) -> anyhow::Result<()> {
    let mut connections = Vec::new();
    for broker in brokers {
        let (host, plaintext, id) = (broker.ip().to_string(), ChannelBuilder::default(), "ottla-run".to_owned());
        connections.push(Connection::connect(&host, broker.port(), &plaintext, -1, id, deadline()).await?);
    }
    agree(&mut connections, 0).await?;
    let Some(first) = connections.first_mut().filter(|_| !topics.is_empty()) else { return Ok(()) };
    let new = topics.iter().map(|topic| {
        let name = TopicName(StrBytes::from_string(topic.name.clone()));
        CreatableTopic::default().with_name(name).with_num_partitions(topic.partitions).with_replication_factor(-1)
    });
    let request = CreateTopicsRequest::default().with_topics(new.collect()).with_timeout_ms(TIMEOUT_MS.into());
    if let Some(topic) = first.call(&request, deadline()).await?.topics.iter().find(|topic| topic.error_code != 0) {
        bail!("--topic {}: {}", topic.name.as_str(), failure(topic.error_code, topic.error_message.as_deref()));
    }
    agree(&mut connections, topics.len()).await
}

/// Waits until each broker knows all brokers, and this many topics with leaders.
async fn agree(connections: &mut [Connection], topics: usize) -> anyhow::Result<()> {
    let brokers = connections.len();
    for connection in connections {
        loop {
            let known = connection.call(&MetadataRequest::default().with_topics(None), deadline()).await?;
            let led = known.topics.iter().filter(|topic| topic.partitions.iter().all(|it| it.leader_id.0 >= 0));
            if known.brokers.len() == brokers && led.count() >= topics {
                break;
            }
            host::task::sleep(POLL).await;
        }
    }
    Ok(())
}

fn deadline() -> Instant {
    monotonic().plus_ms(TIMEOUT_MS.into())
}
