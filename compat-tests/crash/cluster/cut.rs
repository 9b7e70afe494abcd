//! A round with a network partition: two nodes are cut off from each other, or one node from all others.

use anyhow::{Context, Result};

use super::Cluster;
use super::figures::ms;

impl Cluster<'_> {
    /// Cuts the network, waits until every client gets responses despite the cut, and restores the network.
    pub fn cut_round(&mut self) -> Result<String> {
        let target = self.choose()?;
        let (id, is_alone) = (target.id, self.rng.below(2) == 0);
        let others: Vec<i32> = self.nodes.ids().into_iter().filter(|other| *other != id).collect();
        let other = others.get(self.rng.index(others.len())).copied().context("no other node")?;
        let network = self.nodes.network().context("the nodes have no proxy network")?;
        let at = self.run.now();
        self.timelines.iter().for_each(|timeline| timeline.discard_before(at));
        let event = match is_alone {
            true => format!("{id} ({}) is isolated", target.role),
            false => format!("{id} ({}) and {other} are separated", target.role),
        };
        for cut in others.iter().filter(|it| is_alone || **it == other) {
            network.cut(id, *cut);
        }
        let signal = if is_alone { "an isolated node" } else { "two separated nodes" };
        let removed = if is_alone { Some(self.wait_without(id, at, &event)?) } else { None };
        self.wait_for_responses(at, &event)?;
        let mut summary = format!("{event}:");
        summary += &self.measure_outage(signal, &target, at)?;
        summary += &removed.map(|removed| format!(" it left all ISRs after {} ms;", ms(removed))).unwrap_or_default();
        let from = self.run.now();
        network.heal();
        self.wait_until("all replicas are in sync", 0, |all| all.values().all(|it| it.in_sync.len() == 3))
            .with_context(|| format!("{event}, and the network is restored"))?;
        let back = self.run.now().saturating_sub(from);
        self.wait_for_responses(self.run.now(), "the network is restored")?;
        let again = self.longest_gap(from);
        self.figures.add(format!("in every ISR again after {signal}"), back);
        self.figures.add(format!("longest response gap after {signal}"), again);
        self.nodes.check_health()?;
        Ok(summary
            + &format!(
                " all replicas were in sync {} ms after the cut ended; the longest response gap since was {} ms",
                ms(back),
                ms(again)
            ))
    }
}
