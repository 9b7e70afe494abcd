//! What must hold after every step of every node.

pub mod commits;
mod copies;
mod metadata;
pub mod origin;
pub mod records;
mod replicas;
mod segments;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use self::commits::Commits;
use self::metadata::Metadata;
pub use self::replicas::{Replicas, State};
use crate::cleanup::Cleanup;
use crate::journal::Journal;
use crate::node::Node;

pub struct Invariants {
    pub metadata: Metadata,
    pub replicas: Replicas,
    /// Clients check their responses against these.
    pub commits: Arc<Mutex<Commits>>,
    /// The steps of each node at its last check.
    steps: BTreeMap<i32, u64>,
}

impl Invariants {
    /// `cleanup` is that of the checked topic.
    pub fn new(journal: Arc<Journal>, cleanup: Cleanup) -> Self {
        let commits = Arc::new(Mutex::new(Commits::new(cleanup)));
        let replicas = Replicas::new(journal.clone(), commits.clone(), cleanup);
        Self { metadata: Metadata::new(journal), replicas, commits, steps: BTreeMap::new() }
    }

    /// Checks the nodes that have taken a step since the last call.
    pub fn check(&mut self, nodes: &[Node]) {
        for node in nodes {
            let steps = node.machine.steps();
            if self.steps.insert(node.id, steps) != Some(steps)
                && let Some(probe) = node.probe()
            {
                self.metadata.check(node, probe);
                self.replicas.check(node, nodes);
            }
        }
    }

    /// Reads all logs again from their start: what was right when it was committed may have changed since.
    pub fn check_files(&mut self, nodes: &[Node]) {
        self.metadata.check_logs(nodes);
        self.replicas.forget();
        nodes.iter().for_each(|node| self.replicas.check(node, nodes));
    }
}
