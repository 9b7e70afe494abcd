//! The reasons not to stop that the brokers report themselves, and that do not depend on their partitions.

use std::collections::{BTreeMap, BTreeSet};

use client::protocol::joined;
use wire::own_fields::NodeTroubles;

use super::Obstacle;

/// `troubles` has an entry for each broker that has responded.
pub fn obstacles(troubles: &BTreeMap<i32, NodeTroubles>, stopping: &BTreeSet<i32>) -> Vec<Obstacle> {
    let mut obstacles = Vec::new();
    obstacles.extend(missing_keys(troubles, stopping));
    obstacles.extend(lost_schemas(troubles, stopping));
    obstacles
}

/// Halts a rolling restart once a broker has restarted and failed to load the keys that verify OAuth tokens. The next
/// broker would probably fail in the same way. A broker that already lacks the keys may stop, because correcting its
/// settings may need a restart.
fn missing_keys(troubles: &BTreeMap<i32, NodeTroubles>, stopping: &BTreeSet<i32>) -> Option<Obstacle> {
    let stops_broker_with_keys = troubles.iter().any(|(id, it)| stopping.contains(id) && !it.lacks_oauth_keys);
    if !stops_broker_with_keys {
        return None;
    }
    let (id, _) = troubles.iter().find(|(id, it)| !stopping.contains(id) && it.lacks_oauth_keys)?;
    let message = "has no OAuth keys, and a broker that restarts may get none either; fix it first";
    Some(Obstacle::new(format!("broker {id}"), message))
}

/// Returns an obstacle if the stop would lose the registry's schemas. If the topic `_schemas` was emptied, the schemas
/// survive only in the memory of some brokers, and at least one of those brokers must keep running.
fn lost_schemas(troubles: &BTreeMap<i32, NodeTroubles>, stopping: &BTreeSet<i32>) -> Option<Obstacle> {
    let keepers = Vec::from_iter(troubles.iter().filter(|(_, it)| it.keeps_lost_schemas).map(|(id, _)| *id));
    if keepers.is_empty() || keepers.iter().any(|id| !stopping.contains(id)) {
        return None;
    }
    let noun = if keepers.len() == 1 { "broker" } else { "brokers" };
    let message = format!(
        "was emptied, and its schemas are only in the memory of {noun} {}; `ottla cluster health` says how to store them again",
        joined(&keepers)
    );
    Some(Obstacle::new("topic _schemas", message))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Brokers 1 to 3 respond, and those in `affected` report `trouble`. Returns the subjects of the obstacles.
    fn subjects(trouble: &NodeTroubles, affected: &[i32], stopping: &[i32]) -> Vec<String> {
        let of = |id| if affected.contains(&id) { trouble.clone() } else { NodeTroubles::default() };
        let troubles = BTreeMap::from([1, 2, 3].map(|id| (id, of(id))));
        let found = obstacles(&troubles, &stopping.iter().copied().collect());
        found.into_iter().map(|obstacle| obstacle.subject).collect()
    }

    #[test]
    fn no_broker_with_oauth_keys_stops_beside_one_without() {
        let trouble = NodeTroubles { lacks_oauth_keys: true, ..Default::default() };
        assert_eq!(subjects(&trouble, &[1], &[2]), ["broker 1"]);
        assert_eq!(subjects(&trouble, &[1], &[1]), [""; 0]);
        assert_eq!(subjects(&trouble, &[1, 2], &[2]), [""; 0]);
        assert_eq!(subjects(&trouble, &[1], &[4]), [""; 0], "node 4 is a controller, or is down");
    }

    #[test]
    fn the_last_brokers_with_lost_schemas_do_not_stop() {
        let trouble = NodeTroubles { keeps_lost_schemas: true, ..Default::default() };
        assert_eq!(subjects(&trouble, &[1, 2], &[1, 3]), [""; 0]);
        assert_eq!(subjects(&trouble, &[1, 2], &[1, 2]), ["topic _schemas"]);
        assert_eq!(subjects(&trouble, &[], &[1, 2, 3]), [""; 0]);
    }
}
