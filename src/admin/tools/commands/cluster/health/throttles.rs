//! Finds a throttle that has outlived its moves, because the command that set it was interrupted or did not wait.
//! Such a throttle does no harm until a follower falls behind. Then it can keep that follower out of the ISR for good.

use std::time::Duration;

use client::cluster::Cluster;

use super::redundancy::Topic;
use crate::frame::connect::command_line;
use crate::frame::report::first_few;
use crate::queries::configs::{self, Resource};
use crate::queries::partition::{state, throttle};
use crate::queries::problem::Severity::Risk;
use crate::queries::problem::{Problem, problem};

/// A throttle is reported only if it is still unused after this many further looks, `LOOK_INTERVAL` apart. An ordinary
/// move also has a throttle that is briefly unused: it is set before the move starts, and removed after the move ends.
const LOOKS: usize = 3;

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Returns a warning if Ottla has set a throttle, and no partition is being moved for a few seconds.
pub async fn unused(cluster: &mut Cluster, topics: &[Topic<'_>]) -> Option<Problem> {
    let marked = topics.iter().filter(|(_, configs)| throttle::is_marked(configs));
    let mut names = Vec::from_iter(marked.filter_map(|(partitions, _)| Some(partitions.first()?.topic.clone())));
    for look in 0..=LOOKS {
        if look > 0 {
            host::task::sleep(LOOK_INTERVAL).await;
            names = still_throttled(cluster, names).await?;
        }
        if names.is_empty() || !state::reassignments(cluster).await.ok()?.is_empty() {
            return None;
        }
    }
    let message = format!(
        "no partition is being moved, but the throttle of an earlier move is still set on {}, and can keep a replica \
         that falls behind out of sync",
        first_few(names)
    );
    let advice = format!("run `{}` to remove it", command_line(cluster, "partition move --wait"));
    Some(problem(Risk, "reassignments", message, advice))
}

/// Returns those of the topics `names` that have the throttle of a move, or `None` if that cannot be read.
async fn still_throttled(cluster: &mut Cluster, names: Vec<String>) -> Option<Vec<String>> {
    let resources: Vec<Resource> = names.iter().map(|name| Resource::topic(name)).collect();
    let described = configs::of_topics(cluster, "the throttles", &resources, Some(&throttle::REPLICAS)).await.ok()?;
    let topics = names.into_iter().zip(described).filter_map(|(name, lists)| Some((name, configs::values(lists?))));
    Some(topics.filter(|(_, lists)| throttle::is_marked(lists)).map(|(name, _)| name).collect())
}

#[cfg(test)]
mod tests {
    use client::mock::{Respond, encode, mock};
    use kafka_protocol::messages::ListPartitionReassignmentsResponse;
    use model::ErrorCode;
    use wire::ApiKey;

    use super::*;
    use crate::queries::configs::Configs;
    use crate::queries::partition::state::PartitionState;
    use crate::tests::topic_configs;

    #[tokio::test]
    async fn a_throttle_that_is_removed_a_moment_later_is_not_reported() {
        let respond: Respond = |key, version| {
            if key == ApiKey::DescribeConfigs {
                return encode(&topic_configs(ErrorCode::None), version);
            }
            encode(&ListPartitionReassignmentsResponse::default(), version)
        };
        let partitions = [PartitionState { topic: "orders".to_owned(), ..PartitionState::default() }];
        let lists = Configs::from([(throttle::REPLICAS[0].to_owned(), "2147483647:2147483647,0:1".to_owned())]);
        let mut cluster = mock(&[], respond).await;
        assert!(unused(&mut cluster, &[(&partitions[..], lists)]).await.is_none());
    }
}
