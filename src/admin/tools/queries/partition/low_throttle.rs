//! Finds throttles that are too low for what producers write to the partitions that move.
//!
//! A leader never throttles an in-sync follower, but what it sends to one still counts against the throttle (KIP-73).
//! So a new replica catches up only if the throttle exceeds the producers' rate times the number of all followers, old
//! and new. For example, with 10 MiB/s of writes, two old followers and a new one, it must exceed 30 MiB/s.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use host::task::compiled_once;
use model::acl::AclOperation;
use planning::plan::{Move, key};

use super::state::{self, PartitionState};
use super::throttle;
use crate::frame::connect::command_line;
use crate::queries::rights;
use crate::queries::traffic::{self, Traffic, TrafficScope, format_rate};

/// Bytes per second on each broker, as `[leader, follower]`.
type ByBroker = BTreeMap<i32, [i64; 2]>;

/// A throttle under which moves may never end.
#[derive(Debug)]
pub struct LowThrottle {
    /// What is wrong.
    pub message: String,
    /// The command that sets a throttle which is enough.
    pub advice: String,
}

/// Returns a warning if `rate` is too low for `plan` together with the moves in progress. Returns none if the necessary
/// data cannot be read.
pub async fn of_plan(cluster: &mut Cluster, plan: &[Move], rate: u64) -> Option<String> {
    let moves = throttle::copies(plan, &state::read(cluster, None).await.ok()?);
    if moves.is_empty() {
        return None;
    }
    let traffic = traffic::read(cluster, TrafficScope::All).await.ok()?;
    let used = used(&moves, &traffic);
    let message = shortfall(&used, &|_, _| rate.try_into().ok())?;
    Some(format!("{message}; `--throttle {}` is enough", enough(&used)))
}

/// Checks whether the throttle is too low, if one of `partitions` is being moved. Finds nothing if the necessary data
/// cannot be read.
#[compiled_once]
pub async fn low_throttle(cluster: &mut Cluster, partitions: &[PartitionState]) -> Option<LowThrottle> {
    if throttle::copies(&[], partitions).is_empty() {
        return None;
    }
    // `ottla cluster health` needs only Describe, so the client may lack DescribeConfigs. Check that first, or every
    // broker would log a denial.
    rights::on_cluster(cluster, AclOperation::DescribeConfigs).await.ok()?;
    let all = state::read(cluster, None).await.ok()?;
    let throttled = throttle::throttled(cluster, &all).await.ok()?;
    let is_copy_throttled = throttled.iter().any(|it| it.added().next().is_some());
    if !is_copy_throttled {
        return None;
    }
    let traffic = traffic::read(cluster, TrafficScope::All).await.ok()?;
    let responsive = Vec::from_iter(traffic.brokers.keys().copied());
    let limits = throttle::limits(cluster, &responsive).await.ok()?;
    let message = shortfall(&used(&throttled, &traffic), &|id, side| limits.get(&id)?[side])?;
    // The command that we suggest throttles all moves in progress. Partitions that other tools have throttled stay
    // throttled too, and count against the same rate. So the suggested rate must be enough for both sets of partitions.
    let mut moves = throttle::copies(&[], &all);
    moves.extend(throttled.into_iter().filter(|it| it.added().next().is_none()));
    let command = command_line(cluster, &format!("partition move --throttle {}", enough(&used(&moves, &traffic))));
    Some(LowThrottle { message, advice: format!("run `{command}`") })
}

/// Returns how much of each broker's throttle is used up by replicating new records.
fn used(moves: &[Move], traffic: &Traffic) -> ByBroker {
    let mut used = ByBroker::new();
    for planned in moves {
        let Some(measured) = traffic.partitions.get(&key(planned)) else { continue };
        // The average lags behind a load that has just risen.
        let written = measured.on_leader.bytes_in.max(measured.recent_bytes_in);
        let followers = planned.from.len() + planned.added().count() - 1;
        used.entry(measured.leader).or_default()[0] += written * followers as i64;
        for id in planned.added() {
            used.entry(id).or_default()[1] += written;
        }
        // A partition stays throttled until all moves have finished, even if its own move is done. By then it may have
        // a new leader, whose throttle its replication uses up. So if the move makes one of the old replicas the
        // leader, count the partition's traffic on that broker too.
        if let Some(next) = planned.to.first().filter(|id| **id != measured.leader && planned.from.contains(id)) {
            used.entry(*next).or_default()[0] += written * (planned.to.len() as i64 - 1);
        }
    }
    used
}

/// Describes the busiest broker whose limit is not at least a tenth above what new records use.
fn shortfall(used: &ByBroker, limit_of: &dyn Fn(i32, usize) -> Option<i64>) -> Option<String> {
    let mut worst = None;
    for (id, sides) in used {
        for (side, rate) in sides.iter().enumerate() {
            let Some(limit) = limit_of(*id, side) else { continue };
            if limit < rate + rate / 10 {
                worst = worst.max(Some((*rate, limit, *id)));
            }
        }
    }
    let (rate, limit, id) = worst?;
    Some(format!(
        "with a throttle of {} the moves may never end: replicating new records alone takes {} on broker {id}",
        format_rate(limit),
        format_rate(rate)
    ))
}

/// Returns a value for `--throttle` that leaves at least a third for catching up.
fn enough(used: &ByBroker) -> String {
    let most = used.values().flatten().max().copied().unwrap_or_default();
    format!("{}MiB", (most + most / 2).unsigned_abs().div_ceil(1 << 20))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use client::mock::{Respond, encode, mock};
    use kafka_protocol::messages::DescribeClusterResponse;
    use model::ErrorCode;
    use wire::ApiKey;

    use super::*;
    use crate::queries::traffic::PartitionTraffic;

    const MIB: i64 = 1 << 20;

    /// Each partition gets 1 MiB/s.
    fn used_by(moves: &[(&[i32], &[i32])]) -> ByBroker {
        let mut traffic = Traffic::default();
        let mut plan = Vec::new();
        for (partition, (from, to)) in (0..).zip(moves) {
            let measured = PartitionTraffic { leader: from[0], recent_bytes_in: MIB, ..Default::default() };
            traffic.partitions.insert((String::new(), partition), measured);
            plan.push(Move { partition, from: from.to_vec(), to: to.to_vec(), ..Move::default() });
        }
        used(&plan, &traffic)
    }

    #[test]
    fn twice_the_producers_rate_is_too_low_for_three_replicas() {
        let used = used_by(&[(&[1, 2, 3], &[1, 2, 4])]);
        let warning = shortfall(&used, &|_, _| Some(2 * MIB)).unwrap();
        assert!(warning.ends_with("takes 3.0 MiB/s on broker 1"), "{warning}");
        assert_eq!(enough(&used), "5MiB");
        assert_eq!(shortfall(&used, &|_, _| Some(5 * MIB)), None);
        assert_eq!(shortfall(&used, &|_, _| None), None);
    }

    #[test]
    fn moves_add_up_on_their_target_and_on_their_next_leader() {
        let used = used_by(&[(&[1, 3], &[3, 4]), (&[2, 3], &[3, 4]), (&[3], &[4])]);
        assert_eq!([used[&3], used[&4]], [[3 * MIB, 0], [0, 3 * MIB]]);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_login_with_only_describe_causes_no_denial() {
        static WAS_DENIED: AtomicBool = AtomicBool::new(false);
        let respond: Respond = |key, version| {
            if key == ApiKey::DescribeConfigs {
                WAS_DENIED.store(true, Ordering::Relaxed);
                return encode(&crate::tests::topic_configs(ErrorCode::TopicAuthorizationFailed), version);
            }
            let operations = 1 << AclOperation::Describe.code();
            encode(&DescribeClusterResponse::default().with_cluster_authorized_operations(operations), version)
        };
        let moving = [PartitionState { replicas: vec![1, 2], adding: vec![2], ..Default::default() }];
        assert_eq!(throttle::copies(&[], &moving).len(), 1);
        assert!(low_throttle(&mut mock(&[1], respond).await, &moving).await.is_none());
        assert!(!WAS_DENIED.load(Ordering::Relaxed));
    }
}
