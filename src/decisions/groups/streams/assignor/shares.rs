//! Divides tasks among hosts, which are processes or the members of one process.
//!
//! Each host gets its share, rounded up or down, of each kind of tasks, of the stateful ones, of the stateless ones, and
//! of all. Of the divisions that come closest to this, the cheapest is a flow of minimum cost:
//!
//! ```text
//! source -> task -> a host's tasks of that kind -> its stateful or stateless tasks -> all its tasks -> sink
//! ```

use std::collections::{BTreeMap, VecDeque};
use std::iter::repeat_n;

use super::flow::{Cost, EdgeId, Network, Node, SINK, SOURCE};

/// The cost of a task beyond a host's share. It outweighs all moves.
const IMBALANCE: Cost = 1 << 32;

/// Tasks that are taken to cause equal work: those of a subtopology.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind {
    pub is_stateful: bool,
    pub number: usize,
}

/// Where a task may go. Hosts are known by their positions.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Wish {
    pub kind: Kind,
    /// The number of different hosts that it needs.
    pub copies: usize,
    pub choices: Vec<(usize, Cost)>,
    /// The cost of any other host, if it may go there. Only for a single copy.
    pub elsewhere: Option<Cost>,
}

impl Wish {
    /// A task that has its host, and counts towards that host's shares.
    pub(super) fn settled(kind: Kind, host: usize) -> Self {
        Self { kind, copies: 1, choices: vec![(host, 0)], elsewhere: None }
    }
}

/// The nodes for one kind of tasks.
struct Row {
    hosts: Vec<Node>,
    /// Leads to each of `hosts`, by `exits`.
    anywhere: Node,
    exits: Vec<EdgeId>,
}

/// Returns the hosts for each wish. The shares of the hosts are proportional to `weights`.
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
        // No host is chosen more often than there are tasks, so dealing in turn gives none a task twice.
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

/// Adds a node for each host, which passes the host's share of `count` tasks on to its node in `next`.
fn add_shares(network: &mut Network, count: usize, weights: &[usize], next: &[Node]) -> Vec<Node> {
    let total: usize = weights.iter().sum();
    let mut nodes = Vec::new();
    for (weight, &next) in weights.iter().zip(next) {
        let (node, least, most) = (network.add_node(), count * weight / total, (count * weight).div_ceil(total));
        // Rounding up has a cost, so that all hosts get their least first.
        network.add_edge(node, next, least, 0);
        network.add_edge(node, next, most - least, IMBALANCE);
        network.add_edge(node, next, count - most, 2 * IMBALANCE);
        nodes.push(node);
    }
    nodes
}

/// Adds `count` tasks with the same wish. Returns the host and the edge of each choice.
fn add_wish(network: &mut Network, row: &Row, wish: &Wish, count: usize) -> Vec<(usize, EdgeId)> {
    let node = network.add_node();
    network.add_edge(SOURCE, node, count * wish.copies, 0);
    if let Some(cost) = wish.elsewhere {
        network.add_edge(node, row.anywhere, count, cost);
    }
    wish.choices.iter().map(|&(host, cost)| (host, network.add_edge(node, row.hosts[host], count, cost))).collect()
}
