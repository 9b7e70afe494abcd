//! Checks a topic on the broker while a client creates, changes and deletes it (scenario `admin`).

use anyhow::{Context, Result};
use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::protocol::StrBytes;

use super::program::Program;
use crate::raw::{Connection, admin};
use crate::wait::{self, ready_if};

/// Time limit for a change to appear. Apache Kafka responds from a metadata image that may be slightly stale.
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);

/// Config source: set on the topic itself (`ConfigEntry.ConfigSource.DYNAMIC_TOPIC_CONFIG`).
const SET_ON_TOPIC: i8 = 1;

/// Number of partitions, and `retention.ms` if it is set on the topic. `None` if the topic does not exist.
type State = Option<(usize, Option<String>)>;

/// Checks the topic each time the program prints `ready`, and after the program has ended.
///
/// # Errors
/// The topic's state does not reflect the program's changes within `TIMEOUT`.
pub fn check(program: &mut Program, address: &str, topic: &str) -> Result<()> {
    let mut connection = Connection::open(address)?;
    let states = [Some((3, Some("3600000".to_owned()))), Some((5, Some("7200000".to_owned())))];
    for (expected, nth) in states.into_iter().zip(1..) {
        program.ready(nth)?;
        wait_for(&mut connection, topic, &expected)?;
        program.resume()?;
    }
    program.end()?;
    wait_for(&mut connection, topic, &None)
}

fn wait_for(connection: &mut Connection, topic: &str, expected: &State) -> Result<()> {
    wait::until(TIMEOUT, || {
        let seen = describe(connection, topic)?;
        ready_if!(seen == *expected, "the broker returns {seen:?} for {topic}, not {expected:?}")
    })
}

fn describe(connection: &mut Connection, topic: &str) -> Result<State> {
    let requested = MetadataRequestTopic::default().with_name(Some(admin::name(topic)));
    let request = MetadataRequest::default().with_topics(Some(vec![requested])).with_allow_auto_topic_creation(false);
    let response = connection.call(9, &request)?;
    let found = response.topics.first().context("no topic in the response")?;
    if found.error_code != 0 {
        return Ok(None);
    }
    let resource = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(StrBytes::from_string(topic.to_owned()))
        .with_configuration_keys(Some(vec![StrBytes::from_static_str("retention.ms")]));
    let response = connection.call(2, &DescribeConfigsRequest::default().with_resources(vec![resource]))?;
    let entries = response.results.into_iter().flat_map(|result| result.configs);
    let retention = entries.filter(|it| it.config_source == SET_ON_TOPIC).find_map(|it| it.value);
    Ok(Some((found.partitions.len(), retention.map(|value| value.to_string()))))
}
