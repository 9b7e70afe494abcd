//! The rebalance history of a group. Only Ottla's coordinators record it.

use client::cluster::Cluster;
use client::protocol::string;
use host::task::compiled_once;
use kafka_protocol::messages::{ConsumerGroupDescribeRequest, DescribeGroupsRequest, GroupId};
use kafka_protocol::protocol::StrBytes;
use serde::Serialize;
use sorting::Collect as _;
use wire::messages::share_group_describe::ShareGroupDescribeRequest;
use wire::messages::streams_group_describe::StreamsGroupDescribeRequest;
use wire::own_fields::{self, GroupHistory, TaggedFields};
use wire::schema::Tags;

use super::describe::DescribedGroup;
use crate::error::{self, ToolError};
use crate::report::Table;
use crate::time::format_datetime;

/// An event in a group's rebalance history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GroupEvent {
    /// The time, in milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// A description of the event, including any reason that the client gave.
    pub reason: String,
    /// The id of the member that caused the event; empty if none did.
    pub member: String,
    /// The `client.id` of the member.
    pub client_id: String,
    /// The address of the member.
    pub host: String,
}

/// Returns the latest events of a group, oldest first; none if the coordinator is an Apache Kafka broker.
///
/// # Errors
/// The coordinator cannot be reached or has moved.
#[compiled_once]
pub async fn events(cluster: &mut Cluster, group: &DescribedGroup) -> Result<Vec<GroupEvent>, ToolError> {
    let (id, fields) = (GroupId(string(&group.group.name)), own_fields::request::<GroupHistory>());
    let described = match group.group.r#type.as_str() {
        "classic" => {
            let request = DescribeGroupsRequest::default().with_groups(vec![id]).with_unknown_tagged_fields(fields);
            let response = cluster.call_broker(group.coordinator, &request).await?;
            response.groups.into_iter().next().map(|it| (it.error_code, it.error_message, it.unknown_tagged_fields))
        }
        "consumer" => {
            let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![id]);
            let request = request.with_unknown_tagged_fields(fields);
            let response = cluster.call_broker(group.coordinator, &request).await?;
            response.groups.into_iter().next().map(|it| (it.error_code, it.error_message, it.unknown_tagged_fields))
        }
        "share" => {
            let request = ShareGroupDescribeRequest {
                group_ids: vec![id.to_string()],
                unknown_tags: tags(fields),
                ..Default::default()
            };
            let response = cluster.call_broker(group.coordinator, &request).await?;
            response.groups.into_iter().next().map(|it| entry(it.error_code, it.error_message, it.unknown_tags))
        }
        "streams" => {
            let request = StreamsGroupDescribeRequest {
                group_ids: vec![id.to_string()],
                unknown_tags: tags(fields),
                ..Default::default()
            };
            let response = cluster.call_broker(group.coordinator, &request).await?;
            response.groups.into_iter().next().map(|it| entry(it.error_code, it.error_message, it.unknown_tags))
        }
        _ => None,
    };
    let Some((code, message, fields)) = described else { return Ok(Vec::new()) };
    error::check(code, message.as_deref())?;
    let event = |event: own_fields::GroupEvent| GroupEvent {
        time_ms: event.timestamp.0,
        reason: event.text(),
        member: event.member_id,
        client_id: event.client_id,
        host: event.client_host,
    };
    Ok(own_fields::get::<GroupHistory>(&fields).unwrap_or_default().events.into_iter().map(event).collect())
}

fn tags(fields: TaggedFields) -> Tags {
    fields.into_iter().map(|(tag, value)| (tag.cast_unsigned(), value)).collect_map()
}

/// Converts the parts of a described group to the types of the codec crate.
fn entry(code: i16, message: Option<String>, tags: Tags) -> (i16, Option<StrBytes>, TaggedFields) {
    let fields = tags.into_iter().map(|(tag, value)| (tag.cast_signed(), value));
    (code, message.map(StrBytes::from_string), fields.collect_map())
}

/// Returns a table of events.
pub fn table(events: &[GroupEvent]) -> String {
    let mut table = Table::new(["TIME", "CLIENT", "HOST", "EVENT", "MEMBER"]);
    for event in events {
        let GroupEvent { reason, member, client_id, host, .. } = event.clone();
        table.row([format_datetime(event.time_ms), client_id, host, reason, member]);
    }
    table.to_string()
}
