//! All nodes are stopped cleanly, and one of the brokers stays down.

use seed::Dice;

use crate::calm::{self, LIMIT_MS};
use crate::cluster::{Cluster, Violated};
use crate::dice::Draw;
use crate::plan::TOPIC;
use crate::rare::Rare;

/// The time in which the other nodes must have started and elected the leaders. It includes the wait for a last leader.
const ELECTION_MS: u64 = model::LAST_LEADER_WAIT_MS as u64 + 30_000;

/// Stops all nodes at once, during a storm. All but `absent` are back within seconds.
pub fn begin(cluster: &mut Cluster, absent: i32, dice: &mut Dice) {
    let now_ms = cluster.journal.now_ms();
    for node in &mut cluster.nodes {
        node.stop();
        if node.id != absent {
            node.down_until_ms = node.down_until_ms.max(now_ms + dice.within(3_000..=8_000));
        }
    }
}

/// Stops a healthy cluster, in a drawn order, and checks that it serves again without one broker. Then starts that broker.
pub fn rehearse(cluster: &mut Cluster, dice: &mut Dice) -> Result<(), Violated> {
    let nodes = cluster.shape.nodes();
    let order = dice.some(nodes.len(), &nodes);
    let longest_gap_ms = dice.pick(&[1, 500, 4_000, 4_000]);
    // The broker that stops last is the one that partitions wait for.
    let last_broker = order.iter().rev().find(|id| cluster.shape.brokers.contains(id));
    let absent = match last_broker {
        Some(last) if !dice.one_in(3) => *last,
        _ => dice.pick(&cluster.shape.brokers),
    };
    cluster.journal.tell("fault", format_args!("the nodes stop in the order {order:?}, and {absent} stays down"));
    cluster.journal.count(Rare::FullStop);
    for id in &order {
        cluster.node(*id).stop();
        cluster.node(*id).down_until_ms = u64::MAX;
        cluster.run_to(cluster.journal.now_ms() + dice.below(longest_gap_ms))?;
    }
    cluster.wait("a node does not stop", LIMIT_MS, running_node)?;

    let now_ms = cluster.journal.now_ms();
    for id in nodes.iter().filter(|id| **id != absent) {
        cluster.node(*id).down_until_ms = now_ms + dice.below(3_000);
    }
    cluster.wait("a partition waits for a broker that it does not need", ELECTION_MS, unled_partition)?;

    // Let the new leaders take writes, so that the logs diverge.
    cluster.node(absent).down_until_ms = cluster.journal.now_ms() + dice.below(3_000);
    calm::heal(cluster)
}

fn running_node(cluster: &Cluster) -> Option<String> {
    let node = cluster.nodes.iter().find(|node| node.machine.is_running())?;
    Some(format!("node {} runs", node.id))
}

/// Names a partition of the checked topic or of the group coordinators that no running broker leads.
fn unled_partition(cluster: &Cluster) -> Option<String> {
    let image = cluster.invariants.metadata.newest();
    for topic in [TOPIC, "__consumer_offsets"].into_iter().filter_map(|name| image.topic(name)) {
        for (index, partition) in &topic.partitions {
            let leader = cluster.nodes.iter().find(|node| node.id == partition.leader.0 && node.serves());
            if leader.is_none() {
                return Some(format!("{}-{index} is {partition:?}", topic.name));
            }
        }
    }
    None
}
