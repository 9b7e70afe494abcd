//! The lag of this broker's follower replicas (`FetcherLagMetrics`).
//!
//! A follower that is throttled or stuck does not hear of new records, so it cannot tell its own lag. At each scrape,
//! we therefore ask the leaders for their end offsets. We ask only about partitions whose replica on this broker is
//! outside the ISR. A follower in the ISR has all committed records, so its lag is reported as 0.

use std::sync::Arc;
use std::time::Duration;

use client::Pool;
use model::{NodeId, TopicPartition};
use replicas::ReplicaManager;
use sorting::Collect as _;
use telemetry::{Page, metrics};

use super::groups::end_offsets;

const TIMEOUT: Duration = Duration::from_secs(1);

pub struct Follower {
    id: TopicPartition,
    leader: NodeId,
    /// `None` if the leader has not answered.
    lag: Option<i64>,
}

pub async fn collect(replicas: &ReplicaManager, pool: &Arc<Pool>) -> Vec<Follower> {
    let me = replicas.metadata.id();
    let published = replicas.metadata.published();
    let mut followers = Vec::new();
    let mut lagging = Vec::new();
    for partition in replicas.partitions.all() {
        let topic = published.image.topic_by_id(partition.topic_id);
        let Some(registered) = topic.and_then(|topic| topic.partitions.get(&partition.id.partition)) else { continue };
        match registered.leader {
            leader if leader == me || leader == NodeId::NONE => {}
            leader if registered.isr.contains(&me) => {
                followers.push(Follower { id: partition.id.clone(), leader, lag: Some(0) })
            }
            leader => lagging.push((partition, leader)),
        }
    }
    let key = |id: &TopicPartition| (id.topic.clone(), id.partition);
    let asked = lagging.iter().map(|(partition, _)| key(&partition.id)).collect_set();
    let ends = end_offsets(replicas, pool, asked, TIMEOUT).await;
    for (partition, leader) in lagging {
        let lag = ends.get(&key(&partition.id)).map(|end| (end.0 - partition.log().end_offset().0).max(0));
        followers.push(Follower { id: partition.id.clone(), leader, lag });
    }
    followers
}

pub fn write(page: &mut Page, followers: &[Follower]) {
    let client_id = page.label("clientId");
    let max_lag = match followers.iter().filter_map(|follower| follower.lag).max().unwrap_or(0) {
        0 if followers.iter().any(|follower| follower.lag.is_none()) => f64::NAN,
        lag => lag as f64,
    };
    page.family(&metrics::MAX_LAG).add(&[(client_id, "Replica")], max_lag);
    let mut family = page.family(&metrics::FOLLOWER_LAG);
    for Follower { id, leader, lag } in followers {
        let Some(lag) = lag else { continue };
        let fetcher = format!("ReplicaFetcherThread-0-{leader}");
        family
            .add(&[(client_id, &fetcher), ("topic", &id.topic), ("partition", &id.partition.to_string())], *lag as f64);
    }
}
