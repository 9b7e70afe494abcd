//! Divides tasks among hosts, which are processes or the members of one process.
//!
//! Each host should get its fair share of the tasks, rounded up or down. This applies at three levels: to the tasks of
//! each kind (normally a subtopology), to the stateful and the stateless tasks separately, and to all tasks together.
//! Among the divisions that come closest to this, we choose the cheapest. It is found as a flow of minimum cost through
//! this network:
//!
//! ```text
//! source -> task -> a host's tasks of that kind -> its stateful or stateless tasks -> all its tasks -> sink
//! ```

use std::collections::{BTreeMap, VecDeque};
use std::iter::repeat_n;

use super::flow::{Cost, EdgeId, Network, Node, SINK, SOURCE};

/// The cost of giving a host a task beyond its share. It outweighs the cost of all moves together.
const IMBALANCE: Cost = 1 << 32;

/// A class of tasks that are assumed to cause equal work. Normally these are the tasks of one subtopology.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind {
    pub is_stateful: bool,
    pub number: usize,
}

/// The hosts that may get a task, with their costs. Hosts are identified by their positions.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Wish {
    pub kind: Kind,
    /// The number of different hosts that the task needs.
    pub copies: usize,
    pub choices: Vec<(usize, Cost)>,
    /// The cost of placing the task on a host that is not in `choices`; `None` if the task may not go to such a host.
    /// Set this only if `copies` is 1.
    pub elsewhere: Option<Cost>,
}

impl Wish {
    /// Describes a task that is already placed on `host` (a process or a member) and cannot move. Such a task is passed
    /// to `divide` only so that it counts towards that host's share of the tasks.
    pub(super) fn settled(kind: Kind, host: usize) -> Self {
        Self { kind, copies: 1, choices: vec![(host, 0)], elsewhere: None }
    }
}

/// The nodes for one kind of tasks.
struct Row {
    hosts: Vec<Node>,
    /// The node of the flow network for tasks that may go to any host (a process or a member). The edges in `exits`
    /// lead from this node to each of `hosts`.
    anywhere: Node,
    exits: Vec<EdgeId>,
}

/// Returns the hosts for each task in `wishes`. The shares of the hosts are proportional to `weights`.
pub(super) fn divide(wishes: &[Wish], weights: &[usize]) -> Vec<Vec<usize>> {
    if weights.len() == 1 {
        return vec![vec![0]; wishes.len()];
    }
    let mut network = Network::new();
    let rows = add_rows(&mut network, wishes, weights);
    // Equal wishes share a node.
    let mut alike = BTreeMap::<&Wish, Vec<usize>>::new();
    for (at, wish) in wishes.iter().enumerate() {
        alike.entry(wish).or_default().push(at);
    }
    let mut edges = Vec::new();
    for (wish, tasks) in &alike {
        edges.push(add_wish(&mut network, &rows[&wish.kind], wish, tasks.len()));
    }
    network.fill();

    let mut vacancies = BTreeMap::<Kind, VecDeque<usize>>::new();
    for (kind, row) in &rows {
        let hosts = row.exits.iter().enumerate().flat_map(|(host, edge)| repeat_n(host, network.flow(*edge)));
        vacancies.insert(*kind, hosts.collect());
    }
    let mut hosts = vec![Vec::new(); wishes.len()];
    for ((wish, tasks), edges) in alike.iter().zip(edges) {
        let mut chosen = edges.into_iter().flat_map(|(host, edge)| repeat_n(host, network.flow(edge)));
        // Hand out the chosen hosts to the tasks round-robin. `chosen` repeats a host once for each task that it gets,
        // and those repeats are consecutive. A host is repeated at most as often as there are tasks, so it never gets
        // the same task twice.
        for task in repeat_n(tasks, wish.copies).flatten() {
            hosts[*task].extend(chosen.next().or_else(|| vacancies.get_mut(&wish.kind)?.pop_front()));
        }
    }
    debug_assert!(wishes.iter().zip(&hosts).all(|(wish, hosts)| hosts.len() == wish.copies), "a copy has no host");
    hosts
}

fn add_rows(network: &mut Network, wishes: &[Wish], weights: &[usize]) -> BTreeMap<Kind, Row> {
    let (mut of_kind, mut of_class) = (BTreeMap::<Kind, usize>::new(), [0; 2]);
    for wish in wishes {
        *of_kind.entry(wish.kind).or_default() += wish.copies;
        of_class[usize::from(wish.kind.is_stateful)] += wish.copies;
    }
    let totals = add_shares(network, of_class.iter().sum(), weights, &vec![SINK; weights.len()]);
    let classes = of_class.map(|count| add_shares(network, count, weights, &totals));
    let mut rows = BTreeMap::new();
    for (kind, count) in of_kind {
        let hosts = add_shares(network, count, weights, &classes[usize::from(kind.is_stateful)]);
        let anywhere = network.add_node();
        let exits = hosts.iter().map(|host| network.add_edge(anywhere, *host, count, 0)).collect();
        rows.insert(kind, Row { hosts, anywhere, exits });
    }
    rows
}

/// Adds a node to the flow network for each host, with edges to that host's node in `next`. The edges put a price on
/// uneven shares of the `count` tasks: a host's fair share, rounded down, passes at no cost, and any further task is
/// expensive.
fn add_shares(network: &mut Network, count: usize, weights: &[usize], next: &[Node]) -> Vec<Node> {
    let total: usize = weights.iter().sum();
    let mut nodes = Vec::new();
    for (weight, &next) in weights.iter().zip(next) {
        let (node, least, most) = (network.add_node(), count * weight / total, (count * weight).div_ceil(total));
        // Give the rounded-up share a cost, so that all hosts reach their rounded-down share first.
        network.add_edge(node, next, least, 0);
        network.add_edge(node, next, most - least, IMBALANCE);
        network.add_edge(node, next, count - most, 2 * IMBALANCE);
        nodes.push(node);
    }
    nodes
}

/// Adds a node to the flow network for `count` tasks that all have the same possible hosts and costs (`wish`). Returns
/// each host in `wish.choices`, with the edge that leads to it.
fn add_wish(network: &mut Network, row: &Row, wish: &Wish, count: usize) -> Vec<(usize, EdgeId)> {
    let node = network.add_node();
    network.add_edge(SOURCE, node, count * wish.copies, 0);
    if let Some(cost) = wish.elsewhere {
        network.add_edge(node, row.anywhere, count, cost);
    }
    wish.choices.iter().map(|&(host, cost)| (host, network.add_edge(node, row.hosts[host], count, cost))).collect()
}
