//! The failures that a round of the cluster crash test can inject, and the selection of the affected node.

use anyhow::{Context, Result};

use super::state::{self, Partitions};
use super::{TIMEOUT, UnderLoad};

/// Failure that is injected in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    /// SIGKILL of one node.
    Kill,
    /// SIGTERM of one node.
    Term,
    /// SIGSTOP of one node for longer than its broker session timeout.
    Pause,
    /// SIGKILL of one node. The tails of its logs are truncated or corrupted before it restarts.
    Torn,
    /// SIGKILL of two nodes.
    Two,
    /// The network between two nodes, or between one node and all others, is cut.
    Cut,
    /// The disk of a node is full.
    Full,
    /// One node loses power.
    Power,
    /// All nodes lose power at once.
    Blackout,
}

impl Act {
    /// Failures that are injected in turn, unless `--act` selects one.
    pub const TURNS: [Self; 6] = [Self::Kill, Self::Term, Self::Pause, Self::Kill, Self::Torn, Self::Two];

    pub fn text(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Term => "term",
            Self::Pause => "pause",
            Self::Torn => "torn",
            Self::Two => "two",
            Self::Cut => "cut",
            Self::Full => "full",
            Self::Power => "power",
            Self::Blackout => "blackout",
        }
    }

    /// # Errors
    /// `text` is not a valid value for `--act`.
    pub fn read(text: &str) -> Result<Self> {
        Self::TURNS
            .into_iter()
            .chain([Self::Cut, Self::Full, Self::Power, Self::Blackout])
            .find(|act| act.text() == text)
            .with_context(|| format!("invalid value for --act: {text}"))
    }
}

/// The node that is affected in a round.
#[derive(Clone, Debug)]
pub struct Target {
    pub id: i32,
    /// The node's role in the cluster, for the output.
    pub role: String,
    pub partitions: Partitions,
}

impl Target {
    pub fn leads(&self, topic: &str, partition: i32) -> bool {
        self.partitions.get(&(topic.to_owned(), partition)).is_some_and(|it| it.leader == self.id)
    }
}

impl UnderLoad<'_> {
    /// Waits until all replicas are in sync. Then makes a random choice among four options: the active controller, the
    /// node that leads the most partitions, the node that leads the fewest, or any node. Half of the time, a preferred
    /// leader election precedes the choice.
    pub fn choose(&mut self) -> Result<Target> {
        if self.rng.below(2) == 0 {
            self.elect_preferred_leaders()?;
        }
        let choice = self.rng.below(4);
        self.choose_by(choice)
    }

    /// Elects the preferred leaders, as `auto.leader.rebalance.enable` does after a few minutes. Without this
    /// election, a restarted node would lead no partition.
    fn elect_preferred_leaders(&mut self) -> Result<()> {
        self.wait_in_sync()?;
        let from = self.run.now();
        let mut connection = self.connect_except(0)?;
        let elect = || state::after_preferred_election(&mut connection);
        state::wait_until(TIMEOUT, "the preferred leaders lead", elect, |all| {
            all.values().all(|it| it.replicas.first() == Some(&it.leader))
        })?;
        self.wait_for_responses(self.run.now(), "the preferred leaders lead")?;
        let longest = self.longest_gap(from);
        self.figures.add("longest response gap when preferred leaders come back", longest);
        Ok(())
    }

    /// Selects the node that leads the most partitions.
    pub fn choose_leader(&mut self) -> Result<Target> {
        self.choose_by(1)
    }

    /// Selects the node `id`.
    pub fn choose_node(&self, id: i32) -> Result<Target> {
        let partitions = self.wait_in_sync()?;
        let controller = state::active_controller(&mut self.connect_except(0)?)?;
        Ok(described(id, controller, partitions))
    }

    fn choose_by(&mut self, choice: u64) -> Result<Target> {
        let partitions = self.wait_in_sync()?;
        let controller = state::active_controller(&mut self.connect_except(0)?)?;
        let ids = self.nodes.ids();
        let leads = |id: &i32| leads(*id, &partitions);
        let id = match choice {
            0 if ids.contains(&controller) => Some(controller),
            1 => ids.iter().copied().max_by_key(leads),
            2 => ids.iter().copied().min_by_key(leads),
            _ => ids.get(self.rng.index(ids.len())).copied(),
        };
        Ok(described(id.context("the cluster has no nodes")?, controller, partitions))
    }
}

fn leads(id: i32, partitions: &Partitions) -> usize {
    partitions.values().filter(|it| it.leader == id).count()
}

fn described(id: i32, controller: i32, partitions: Partitions) -> Target {
    let role = if id == controller { "active controller" } else { "broker" };
    Target { id, role: format!("{role}, leads {} of {}", leads(id, &partitions), partitions.len()), partitions }
}
