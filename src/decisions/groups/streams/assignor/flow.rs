//! Computes a maximum flow of minimum cost, by the primal-dual method. Among paths of equal cost, it prefers the edges
//! that were added first.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

pub(super) type Cost = i64;
pub(super) type Node = usize;
/// The index of an edge. The indexes of an edge and of its reverse edge differ only in the lowest bit.
pub(super) type EdgeId = usize;

pub(super) const SOURCE: Node = 0;
pub(super) const SINK: Node = 1;

pub(super) struct Network {
    edges: Vec<Edge>,
    outgoing: Vec<Vec<EdgeId>>,
}

struct Edge {
    to: Node,
    room: usize,
    /// The cost per unit of flow. It is never negative while the edge has room.
    cost: Cost,
}

impl Network {
    pub(super) fn new() -> Self {
        Self { edges: Vec::new(), outgoing: vec![Vec::new(); 2] }
    }

    pub(super) fn add_node(&mut self) -> Node {
        self.outgoing.push(Vec::new());
        self.outgoing.len() - 1
    }

    pub(super) fn add_edge(&mut self, from: Node, to: Node, room: usize, cost: Cost) -> EdgeId {
        let id = self.edges.len();
        self.edges.extend([Edge { to, room, cost }, Edge { to: from, room: 0, cost: -cost }]);
        if room > 0 {
            self.outgoing[from].push(id);
            self.outgoing[to].push(id ^ 1);
        }
        id
    }

    pub(super) fn flow(&self, edge: EdgeId) -> usize {
        self.edges[edge ^ 1].room
    }

    /// Sends as much as fits from the source to the sink.
    pub(super) fn fill(&mut self) {
        while self.make_cheapest_paths_free() {
            while self.fill_free_paths() {}
        }
    }

    /// Adjusts the edge costs by each node's distance from the source (Dijkstra), so that the cheapest paths to the
    /// sink become *free*: their cost is 0. Returns false if no path is left.
    fn make_cheapest_paths_free(&mut self) -> bool {
        let mut distances = vec![Cost::MAX; self.outgoing.len()];
        distances[SOURCE] = 0;
        let mut queue = BinaryHeap::from([(Reverse(0), SOURCE)]);
        while let Some((Reverse(distance), node)) = queue.pop()
            && distance < distances[SINK]
        {
            if distance > distances[node] {
                continue;
            }
            for &id in &self.outgoing[node] {
                let Edge { to, room, cost } = self.edges[id];
                if room > 0 && distance + cost < distances[to] {
                    distances[to] = distance + cost;
                    queue.push((Reverse(distance + cost), to));
                }
            }
        }
        let limit = distances[SINK];
        if limit == Cost::MAX {
            return false;
        }
        for [forward, back] in self.edges.as_chunks_mut().0 {
            forward.cost += distances[back.to].min(limit) - distances[forward.to].min(limit);
            back.cost = -forward.cost;
        }
        true
    }

    /// Returns the depth of each node: the smallest number of free edges that lead to it from the source.
    fn depths(&self) -> Vec<usize> {
        let mut depths = vec![usize::MAX; self.outgoing.len()];
        depths[SOURCE] = 0;
        let mut queue = VecDeque::from([SOURCE]);
        while let Some(node) = queue.pop_front() {
            for &id in &self.outgoing[node] {
                let Edge { to, room, cost } = self.edges[id];
                if room > 0 && cost == 0 && to != SINK && depths[to] == usize::MAX {
                    depths[to] = depths[node] + 1;
                    queue.push_back(to);
                }
            }
        }
        depths
    }

    /// Sends as much flow as fits along the paths of cost 0. As in Dinic's algorithm, it uses only paths on which each
    /// edge leads one step further from the source. Returns false if there was no such path.
    fn fill_free_paths(&mut self) -> bool {
        let depths = self.depths();
        let mut tried = vec![0; self.outgoing.len()];
        let (mut path, mut node, mut has_sent) = (Vec::<EdgeId>::new(), SOURCE, false);
        loop {
            if node == SINK {
                let amount = path.iter().map(|id| self.edges[*id].room).min().unwrap_or(0);
                for id in path.drain(..) {
                    self.edges[id].room -= amount;
                    self.edges[id ^ 1].room += amount;
                }
                (node, has_sent) = (SOURCE, true);
            } else if let Some(&id) = self.outgoing[node].get(tried[node]) {
                let Edge { to, room, cost } = self.edges[id];
                if room > 0 && cost == 0 && (to == SINK || depths[to] == depths[node] + 1) {
                    path.push(id);
                    node = to;
                } else {
                    tried[node] += 1;
                }
            } else {
                let Some(dead_end) = path.pop() else { return has_sent };
                node = self.edges[dead_end ^ 1].to;
                tried[node] += 1;
            }
        }
    }
}
