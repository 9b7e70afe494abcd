//! The replication throttle for reassignments (KIP-73). It consists of a rate for each broker, and lists of throttled
//! replicas for each topic.

use std::collections::{BTreeMap, BTreeSet};

use model::ErrorCode;

use super::plan::Move;
use super::reassign::brokers;
use super::state;
use crate::cluster::Cluster;
use crate::configs::{self, Resource};
use crate::error::ToolError;
use crate::protocol::joined;

const RATES: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
const REPLICAS: [&str; 2] = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// Throttles the moves in `plan` to `rate` bytes per second on each broker. Also throttles the moves that are already
/// in progress.
///
/// # Errors
/// The client is not authorized to alter configurations, or a broker does not respond.
pub async fn set(cluster: &mut Cluster, plan: &[Move], rate: u64) -> Result<(), ToolError> {
    // The lists of throttled replicas are overwritten below, so include the moves in progress to keep them throttled.
    let partitions = state::read(cluster, None).await?;
    let in_progress = partitions.iter().filter(|it| it.is_reassigning()).map(|it| Move::new(it, it.target()));
    let is_planned =
        |it: &Move| plan.iter().any(|planned| (&planned.topic, planned.partition) == (&it.topic, it.partition));
    let in_progress: Vec<Move> = in_progress.filter(|it| !is_planned(it)).collect();
    let plan = [plan, &in_progress].concat();
    for (topic, [leaders, followers]) in replicas(&plan) {
        let changes = REPLICAS.map(str::to_owned).into_iter().zip([Some(joined(leaders)), Some(joined(followers))]);
        configs::alter(cluster, &Resource::topic(topic), &changes.collect::<Vec<_>>(), false).await?;
    }
    let involved: BTreeSet<i32> =
        plan.iter().flat_map(|planned| planned.from.iter().chain(&planned.to)).copied().collect();
    let changes = RATES.map(|key| (key.to_owned(), Some(rate.to_string())));
    for id in brokers(cluster).await?.into_keys().filter(|id| involved.contains(id)) {
        configs::alter(cluster, &Resource::broker(id), &changes, false).await?;
    }
    Ok(())
}

/// Removes the throttle from all brokers, and from the topics in `plan` (all topics if it is `None`).
///
/// # Errors
/// As for [`set`].
pub async fn remove(cluster: &mut Cluster, plan: Option<&[Move]>) -> Result<(), ToolError> {
    let topics: BTreeSet<String> = match plan {
        Some(plan) => plan.iter().map(|planned| planned.topic.clone()).collect(),
        None => state::read(cluster, None).await?.into_iter().map(|partition| partition.topic).collect(),
    };
    let topics: Vec<Resource> = topics.iter().map(|name| Resource::topic(name)).collect();
    let is_throttled: Vec<bool> = match configs::describe(cluster, &topics, Some(&REPLICAS)).await {
        Ok(described) => described.iter().map(|configs| configs.values().any(|it| !it.is_empty())).collect(),
        // `describe` fails as a whole if one topic was deleted in the meantime. Assume that all topics are throttled.
        Err(error) if is_unknown_topic(&error) => vec![true; topics.len()],
        Err(error) => return Err(error),
    };
    let changes = REPLICAS.map(|key| (key.to_owned(), None));
    for (topic, _) in topics.iter().zip(is_throttled).filter(|(_, is_throttled)| *is_throttled) {
        match configs::alter(cluster, topic, &changes, false).await {
            Err(error) if is_unknown_topic(&error) => {}
            result => result?,
        }
    }
    let changes = RATES.map(|key| (key.to_owned(), None));
    for id in brokers(cluster).await?.into_keys() {
        configs::alter(cluster, &Resource::broker(id), &changes, false).await?;
    }
    Ok(())
}

fn is_unknown_topic(error: &ToolError) -> bool {
    matches!(error, ToolError::Kafka { code, .. } if *code == ErrorCode::UnknownTopicOrPartition.code())
}

/// Returns each topic's `[leader, follower]` throttled replicas, as `PARTITION:BROKER`. The leader throttle covers all
/// current replicas, since any of them may lead; the follower throttle covers the new replicas.
fn replicas(plan: &[Move]) -> BTreeMap<&str, [Vec<String>; 2]> {
    let mut topics: BTreeMap<&str, [Vec<String>; 2]> = BTreeMap::new();
    for planned in plan {
        let replica = |id: &i32| format!("{}:{id}", planned.partition);
        let [leaders, followers] = topics.entry(&planned.topic).or_default();
        leaders.extend(planned.from.iter().map(replica));
        followers.extend(planned.to.iter().filter(|id| !planned.from.contains(id)).map(replica));
    }
    topics
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
    use kafka_protocol::messages::{ApiKey, IncrementalAlterConfigsResponse};

    use super::*;
    use crate::tests::{Respond, encode, mock, topic_configs};

    #[test]
    fn only_new_replicas_are_throttled_as_followers() {
        let plan =
            [Move { topic: "orders".to_owned(), partition: 3, from: vec![1, 2], to: vec![2, 4], ..Move::default() }];
        assert_eq!(replicas(&plan)["orders"].clone().map(joined), ["3:1,3:2", "3:4"]);
    }

    #[tokio::test]
    async fn the_throttle_is_removed_even_if_a_topic_was_deleted() {
        static ALTERED: AtomicUsize = AtomicUsize::new(0);
        let respond: Respond = |key, version| {
            let deleted = ErrorCode::UnknownTopicOrPartition;
            if key == ApiKey::DescribeConfigs {
                return encode(&topic_configs(deleted), version);
            }
            // Fail the first config change, which is for the deleted topic. The second is for the broker.
            let code = if ALTERED.fetch_add(1, Ordering::SeqCst) == 0 { deleted.code() } else { 0 };
            let result = AlterConfigsResourceResponse::default().with_error_code(code);
            encode(&IncrementalAlterConfigsResponse::default().with_responses(vec![result]), version)
        };
        let plan = [Move { topic: "orders".to_owned(), ..Move::default() }];
        remove(&mut mock(&[], respond).await, Some(plan.as_slice())).await.unwrap();
        assert_eq!(ALTERED.load(Ordering::SeqCst), 2);
    }
}
