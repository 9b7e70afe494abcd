//! The requests with which tools and dashboards ask one node about all its topics.

use std::path::Path;

use anyhow::{Result, ensure};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    CreateTopicsRequest, DescribeConfigsRequest, DescribeConfigsResponse, DescribeLogDirsRequest, MetadataRequest,
};
use kafka_protocol::protocol::{Request, StrBytes};

use super::contender::{self, Contender, Running};
use super::plan::Plan;
use super::settling::{self, Meter};
use super::sheet::{NOT_MORE, Sheet, Unit};
use crate::kit::{Layout, Stopwatch};
use crate::raw::{Connection, admin, connection};

const TOPICS: usize = 4500;
const CREATED_AT_ONCE: usize = 500;
const TOPIC_RESOURCE: i8 = 2;

/// # Errors
/// A broker fails, or leaves a topic out of a response.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    let topics = Vec::from_iter((0..TOPICS).map(|number| format!("topic-{number}")));
    let one_key = describe_configs(&topics, Some(vec!["retention.ms".into()]));
    let all_keys = describe_configs(&topics, None);
    let with_configs = |it: DescribeConfigsResponse| it.results.iter().filter(|it| !it.configs.is_empty()).count();
    let metadata = MetadataRequest::default().with_topics(None);
    let log_dirs = DescribeLogDirsRequest::default().with_topics(None);
    contender::on_new_nodes(dir, &Layout::default(), contenders, |node| {
        create(node, &topics)?;
        measure(node, "Metadata", (12, &metadata), |it| it.topics.len(), plan, sheet)?;
        measure(node, "DescribeConfigs for one key", (4, &one_key), with_configs, plan, sheet)?;
        measure(node, "DescribeConfigs for all keys", (4, &all_keys), with_configs, plan, sheet)?;
        measure(
            node,
            "DescribeLogDirs",
            (4, &log_dirs),
            |it| it.results.iter().flat_map(|dir| &dir.topics).count(),
            plan,
            sheet,
        )
    })
}

/// Creates topics with one partition each, and waits until they are served.
fn create(node: &Running, topics: &[String]) -> Result<()> {
    let mut connection = Connection::open(&node.address())?;
    let template = CreatableTopic::default().with_num_partitions(1).with_replication_factor(1);
    for some in topics.chunks(CREATED_AT_ONCE) {
        let new = some.iter().map(|topic| template.clone().with_name(admin::name(topic)));
        let request = CreateTopicsRequest::default().with_topics(new.collect()).with_timeout_ms(30_000);
        let created = connection.call(5, &request)?.topics;
        let refused = created.iter().find(|topic| topic.error_code != 0);
        ensure!(refused.is_none(), "CreateTopics returned {refused:?}");
        for topic in some {
            admin::wait_served(&mut connection, topic, 1)?;
        }
    }
    rustix::fs::sync();
    Ok(())
}

fn describe_configs(topics: &[String], keys: Option<Vec<StrBytes>>) -> DescribeConfigsRequest {
    let template = DescribeConfigsResource::default().with_resource_type(TOPIC_RESOURCE).with_configuration_keys(keys);
    let resources = topics.iter().map(|topic| template.clone().with_resource_name(admin::name(topic).0));
    DescribeConfigsRequest::default().with_resources(resources.collect())
}

/// Repeats a request, one at a time. Only the first response is decoded, so that the client adds little to the time.
/// `count_topics` returns the number of topics that it describes.
fn measure<R: Request>(
    node: &Running,
    name: &str,
    (version, request): (i16, &R),
    count_topics: impl Fn(R::Response) -> usize,
    plan: &Plan,
    sheet: &mut Sheet,
) -> Result<()> {
    let mut frame = connection::frame(0, version, request)?;
    let mut connection = Connection::open(&node.address())?;
    let described = count_topics(connection.call(version, request)?);
    ensure!(described >= TOPICS, "{name} has described only {described} topics");
    let title = format!("{TOPICS} topics: {name}");
    let mut response = Vec::new();
    settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
        let meter = Meter::start([&node.process])?;
        let watch = Stopwatch::start();
        let mut requests = 0.0;
        while watch.left_of(plan.short_window()).is_some() {
            connection.send(&mut frame)?;
            connection.receive_into(&mut response)?;
            requests += 1.0;
        }
        let usage = meter.read(requests)?;
        sheet.add(&title, Unit::Milliseconds, NOT_MORE, node.site.name, 1000.0 / usage.rate());
        sheet.add(&format!("{title}, CPU"), Unit::Milliseconds, NOT_MORE, node.site.name, 1000.0 * usage.cost());
        Ok(usage)
    })
}
