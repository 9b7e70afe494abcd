//! The records that were delivered to a share group, and that the group has not finished yet. Apache Kafka's brokers do
//! not report them.

use std::collections::BTreeSet;

use client::cluster::Cluster;
use client::leaders;
use host::task::compiled_once;
use kafka_protocol::messages::DescribeClusterRequest;
use model::TopicPartition;
use serde::Serialize;
use share_state::in_flight::{InFlightQuery, InFlightRange, InFlightReport};
use sorting::Collect as _;
use wire::own_fields;

use super::describe::DescribedGroup;
use crate::frame::error::ToolError;
use crate::frame::report::Table;

/// The unfinished deliveries of a share group.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct InFlight {
    /// The number of records that were delivered, but are not yet finished.
    pub records: i64,
    /// How many of `records` are being redelivered, or are waiting to be redelivered.
    pub redeliveries: i64,
    /// False if the numbers may be too low. That is the case if a leader has not reported, or if a partition has lag
    /// and no member fetches from it.
    pub is_complete: bool,
    /// Up to 100 offset ranges of the records in flight, those with the highest delivery count first.
    pub ranges: Vec<RecordsInFlight>,
}

/// Consecutive records in the same state.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecordsInFlight {
    /// The topic.
    pub topic: String,
    /// The partition number.
    pub partition: i32,
    /// The first offset.
    pub first_offset: i64,
    /// The last offset.
    pub last_offset: i64,
    /// The delivery state of the records.
    pub state: DeliveryState,
    /// How often they have been delivered.
    pub deliveries: i16,
    /// The id of the member that holds their lock, if one does.
    pub member: Option<String>,
}

/// The state of a record in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum DeliveryState {
    /// A member holds the lock on the record.
    Acquired,
    /// The record was delivered before, and is waiting to be redelivered.
    Available,
    /// The record will not be delivered again, and is waiting to be written to the dead-letter topic.
    Archiving,
}

impl From<InFlightRange> for RecordsInFlight {
    fn from(range: InFlightRange) -> Self {
        let InFlightRange { topic, partition, first_offset, last_offset, deliveries, member, is_archiving, .. } = range;
        let state = match member {
            Some(_) => DeliveryState::Acquired,
            None if is_archiving => DeliveryState::Archiving,
            None => DeliveryState::Available,
        };
        Self { topic, partition, first_offset, last_offset, state, deliveries, member }
    }
}

/// Asks the partition leaders for the records that a share group has in flight. Returns `None` for other types of
/// group.
///
/// # Errors
/// The leaders cannot be looked up.
#[compiled_once]
pub async fn in_flight(cluster: &mut Cluster, group: &DescribedGroup) -> Result<Option<InFlight>, ToolError> {
    if !group.group.is_share() {
        return Ok(None);
    }
    let names: BTreeSet<String> = group.offsets.iter().map(|offset| offset.topic.clone()).collect_set();
    let mut ids = BTreeSet::new();
    if !names.is_empty() {
        for topic in leaders::topics(cluster, &Vec::from_iter(names)).await? {
            // A partition without a leader has no locks.
            ids.extend(topic.partitions.iter().map(|partition| partition.leader_id.0).filter(|id| *id >= 0));
        }
    }
    let query = InFlightQuery { group: group.group.name.clone(), ..InFlightQuery::default() };
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(&query));
    let (mut all, mut is_complete) = (InFlightReport::default(), true);
    for (id, response) in cluster.call_each(Vec::from_iter(ids), &request, |response| response.error_code).await {
        let reason = match response.map(|response| own_fields::get(&response.unknown_tagged_fields)) {
            Ok(Some(report)) => {
                all.merge(report);
                continue;
            }
            Ok(None) => "its release does not report them".to_owned(),
            Err(error) => error.to_string(),
        };
        cluster.missing().add_entries(format!("the records in flight on broker {id}"), &reason);
        is_complete = false;
    }
    // A leader reports a share partition's records, including those that await redelivery, only if it has loaded the
    // share partition. It does so only when a member fetches. So if a partition has lag and no leader has reported it,
    // the result may be incomplete.
    let covered = all.partitions.collect_set();
    for offset in group.offsets.iter().filter(|offset| offset.lag != Some(0)) {
        is_complete &= covered.contains(&TopicPartition::new(offset.topic.as_str(), offset.partition).to_string());
    }
    let ranges = all.ranges.into_iter().map(RecordsInFlight::from).collect();
    Ok(Some(InFlight { records: all.records, redeliveries: all.redeliveries, is_complete, ranges }))
}

/// Returns the totals, and a table of the ranges.
pub fn text(in_flight: &InFlight) -> String {
    let bound = if in_flight.is_complete { "" } else { "at least " };
    let totals = format!("in flight: {bound}{}, redeliveries: {bound}{}\n", in_flight.records, in_flight.redeliveries);
    if in_flight.ranges.is_empty() {
        return totals;
    }
    let mut table = Table::new(["TOPIC", "PARTITION", "FIRST", "LAST", "STATE", "DELIVERIES", "MEMBER"]);
    for range in &in_flight.ranges {
        table.row([
            range.topic.clone(),
            range.partition.to_string(),
            range.first_offset.to_string(),
            range.last_offset.to_string(),
            format!("{:?}", range.state).to_lowercase(),
            range.deliveries.to_string(),
            range.member.clone().unwrap_or_default(),
        ]);
    }
    format!("{totals}{table}")
}
