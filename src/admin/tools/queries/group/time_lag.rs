//! The lag in seconds. Ottla's coordinators estimate it; those of Apache Kafka do not.

use std::collections::BTreeMap;

use client::admin::groups::ListedGroup;
use client::cluster::Cluster;
use kafka_protocol::messages::DescribeClusterRequest;
use model::TopicPartition;
use wire::own_fields::{self, TimeLagQuery, TimeLagReport, TopicTimeLag};

use super::lag::Amount;
use super::offsets::Progress;

/// Adds the lag in seconds to the rows of the groups.
pub(super) async fn add(cluster: &mut Cluster, groups: &mut [(&ListedGroup, Progress)]) {
    let mut queries = BTreeMap::<i32, TimeLagQuery>::new();
    let mut all = BTreeMap::new();
    for (group, progress) in groups {
        for row in progress.rows.values_mut() {
            if row.unread.complete() == Some(0) {
                row.lag_seconds = Some(Amount::default());
            }
        }
        // Coordinators watch committed offsets, which a share group does not have.
        if !group.is_share() && progress.rows.values().any(|row| row.unread.value > 0) {
            queries.entry(group.coordinator).or_default().groups.push(group.name.clone());
            all.insert(group.name.clone(), progress);
        }
    }
    let request = |query| DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(query));
    let requests = Vec::from_iter(queries.values().map(request));
    for (id, response) in cluster.call_brokers(queries.keys().copied().zip(&requests).collect()).await {
        let what = format!("the lag in seconds of the groups of broker {id}");
        match response.map(|response| own_fields::get::<TimeLagReport>(&response.unknown_tagged_fields)) {
            Ok(Some(report)) => report.lags.iter().for_each(|lag| add_topic(lag, &mut all)),
            Ok(None) => cluster.missing().add_detail(what, &"it runs Apache Kafka, or an earlier release of Ottla"),
            Err(error) => cluster.missing().add_detail(what, &error),
        }
    }
}

fn add_topic(lag: &TopicTimeLag, all: &mut BTreeMap<String, &mut Progress>) {
    let Some(progress) = all.get_mut(&lag.group) else { return };
    for estimate in &lag.partitions {
        let partition = TopicPartition::new(lag.topic.as_str(), estimate.partition);
        let Some(row) = progress.rows.get_mut(&partition) else { continue };
        if row.unread.value > 0 {
            // The estimate is up to ten seconds old. If the group was rewound since then, it is further behind.
            let is_rewound = row.committed_offset < Some(estimate.committed.0);
            let is_lower_bound = estimate.is_lower_bound || is_rewound;
            row.lag_seconds = Some(Amount { value: estimate.lag_ms / 1_000, is_lower_bound });
        }
    }
}
