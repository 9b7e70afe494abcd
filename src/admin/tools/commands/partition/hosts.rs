//! Finds out which brokers can take a new replica.

use std::path::Path;

use client::admin::log_dirs::{self, Query};
use client::cluster::Cluster;
use kafka_protocol::messages::DescribeLogDirsResponse;
use model::ErrorCode;
use planning::hosts::{Closed, Hosts};

use crate::frame::error::ToolError;
use crate::frame::report::note;
use crate::queries::configs::{self, Resource};
use crate::queries::partition::state::PartitionState;

/// The broker config that keeps new replicas out of log directories (KIP-1066).
pub const CORDONED: &str = "cordoned.log.dirs";

/// Asks each broker that is not fenced. One that does not respond counts as down.
pub async fn read(cluster: &mut Cluster, partitions: &[PartitionState]) -> Result<Hosts, ToolError> {
    let mut hosts = Hosts::default();
    for broker in crate::queries::broker::registered(cluster, partitions).await? {
        hosts.racks.insert(broker.broker_id.0, broker.rack.map(|rack| rack.to_string()));
        hosts.closed.extend(broker.is_fenced.then_some((broker.broker_id.0, Closed::Down)));
    }
    let running = Vec::from_iter(hosts.open());
    for (id, dirs) in log_dirs::describe(cluster, &running, &Query::of(&[])).await {
        match async { is_cordoned(cluster, id, &dirs?.response).await }.await {
            Ok(is_cordoned) => hosts.closed.extend(is_cordoned.then_some((id, Closed::Cordoned))),
            // Moving replicas does not require the right to read configs, so go on. The controller still enforces a
            // cordon.
            Err(error) if error.is(ErrorCode::ClusterAuthorizationFailed) => {
                note(format!("cannot tell whether broker {id} is cordoned: {error}"));
            }
            Err(error) if error.is_transient() => {
                note(format!("broker {id} counts as down: {error}"));
                hosts.closed.insert(id, Closed::Down);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(hosts)
}

/// Returns true if all of a broker's working log directories are cordoned.
pub async fn is_cordoned(cluster: &mut Cluster, id: i32, dirs: &DescribeLogDirsResponse) -> Result<bool, ToolError> {
    let described = configs::describe(cluster, &[Resource::broker(id)], Some(&[CORDONED])).await?;
    Ok(covers_all(described.first().and_then(|it| it.get(CORDONED)).map_or("", String::as_str), dirs))
}

fn covers_all(cordoned: &str, dirs: &DescribeLogDirsResponse) -> bool {
    // A broker reports absolute paths, but its settings may have relative ones.
    let entries = cordoned.split(',').map(|entry| entry.trim().trim_start_matches("./"));
    let entries = Vec::from_iter(entries.filter(|entry| !entry.is_empty()));
    let is_covered = |dir: &str| entries.iter().any(|entry| *entry == "*" || Path::new(dir).ends_with(entry));
    !entries.is_empty() && dirs.results.iter().all(|dir| dir.error_code != 0 || is_covered(&dir.log_dir))
}

#[cfg(test)]
mod tests {
    use client::protocol::string;
    use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;

    use super::*;

    #[test]
    fn a_broker_without_a_usable_log_directory_takes_no_replicas() {
        let dir = |(name, code)| DescribeLogDirsResult::default().with_log_dir(string(name)).with_error_code(code);
        let dirs = [("/a", 0), ("/data/b", 0), ("/failed", 56)].map(dir);
        let dirs = DescribeLogDirsResponse::default().with_results(dirs.into());
        let covered = ["", "/a,/b", "/a, /data/b/", "a,./data/b", "*"].map(|cordoned| covers_all(cordoned, &dirs));
        assert_eq!(covered, [false, false, true, true, true]);
    }
}
