//! A round with a network partition: two nodes are cut off from each other, or one node from all others.

use anyhow::{Context, Result};

use super::UnderLoad;
use super::figures::ms;

impl UnderLoad<'_> {
    /// Cuts the network, waits until every client gets responses despite the cut, and restores the network.
    pub fn cut_round(&mut self) -> Result<String> {
        let target = self.choose()?;
        let (id, is_isolated) = (target.id, self.rng.below(2) == 0);
        let others: Vec<i32> = self.nodes.ids().into_iter().filter(|other| *other != id).collect();
        let other = others.get(self.rng.index(others.len())).copied().context("no other node")?;
        let network = self.nodes.network().context("the nodes have no proxy network")?;
        let at = self.run.now();
        self.timelines.iter().for_each(|timeline| timeline.discard_before(at));
        let event = match is_isolated {
            true => format!("{id} ({}) is isolated", target.role),
            false => format!("{id} ({}) and {other} are separated", target.role),
        };
        for peer in others.iter().filter(|it| is_isolated || **it == other) {
            network.cut(id, *peer);
        }
        let fault = if is_isolated { "an isolated node" } else { "two separated nodes" };
        let isr_exit_time = if is_isolated { Some(self.wait_without(id, at, &event)?) } else { None };
        self.wait_for_responses(at, &event)?;
        let mut summary = format!("{event}:");
        summary += &self.measure_outage(fault, &target, at)?;
        summary += &isr_exit_time.map(|time| format!(" it left all ISRs after {} ms;", ms(time))).unwrap_or_default();
        let healed_at = self.run.now();
        network.heal();
        // A node that was cut off still shows the full ISRs of before, so no single node decides.
        for not_asked in 1..=3 {
            self.wait_until("all replicas are in sync", not_asked, |all| all.values().all(|it| it.in_sync.len() == 3))
                .with_context(|| format!("{event}, and the network is restored"))?;
        }
        let resync_time = self.run.now().saturating_sub(healed_at);
        self.wait_for_responses(self.run.now(), "the network is restored")?;
        let longest_gap = self.longest_gap(healed_at);
        self.figures.add(format!("in every ISR again after {fault}"), resync_time);
        self.figures.add(format!("longest response gap after {fault}"), longest_gap);
        self.nodes.check_health()?;
        Ok(summary
            + &format!(
                " all replicas were in sync {} ms after the cut ended; the longest response gap afterwards was {} ms",
                ms(resync_time),
                ms(longest_gap)
            ))
    }
}
