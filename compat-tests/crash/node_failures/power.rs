//! Rounds in which one node or all nodes lose power, and with it their unsynced data.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use seed::Dice;

use super::choice::Act;
use super::figures::ms;
use super::{Plan, TOPIC, UnderLoad, run_rounds, state, truncated};
use crate::crash::power::chance;
use crate::crash::power::disk::{Disk, FileSystem};
use crate::kit::{Cluster, Stopwatch};
use crate::pause;
use crate::raw::{Connection, admin};

/// Broker setting that flushes every record before it is acknowledged. Without this setting, a power cut of all nodes
/// may lose acknowledged records.
const SYNCED: (&str, &str) = ("log.flush.interval.messages", "1");
const KEY: &str = "retention.ms";

/// Runs three kinds of rounds. The first kind cuts the power of a follower that has just truncated its log. The second
/// cuts the power of one node, and the third cuts the power of all nodes. If `plan.act` is set, runs only that kind of
/// round.
///
/// # Errors
/// A record or offset is lost, duplicated or moved, or a partition does not become available again.
pub fn run_all(plan: &Plan, dir: &Path, rng: &mut Dice) -> Result<()> {
    let is_known = plan.act.is_none_or(|act| matches!(act, Act::Power | Act::Blackout));
    ensure!(is_known, "--act {} cannot be combined with --power", plan.act.map(Act::text).unwrap_or_default());
    let few = plan.rounds.div_ceil(5);
    if plan.act.is_none() {
        truncated::run_rounds(plan, &dir.join("truncated"), few.max(2), rng).context("with a truncated follower")?;
    }
    if plan.act.is_none_or(|act| act == Act::Power) {
        let one = Plan { act: Some(Act::Power), ..plan.clone() };
        run_rounds(&one, &dir.join("power"), rng).context("with power cuts of one node")?;
    }
    if plan.act.is_none_or(|act| act == Act::Blackout) {
        let mut all = Plan { act: Some(Act::Blackout), ..plan.clone() };
        all.rounds = if plan.act.is_some() { plan.rounds } else { few };
        all.keys.push((SYNCED.0.to_owned(), SYNCED.1.to_owned()));
        run_rounds(&all, &dir.join("blackout"), rng).context("with power cuts of all nodes")?;
    }
    Ok(())
}

/// Mounts a [`Disk`], which can simulate a power cut, over the log directory of each node.
///
/// # Errors
/// Mounting is not permitted.
pub fn disks(nodes: &Cluster, rng: &mut Dice) -> Result<BTreeMap<i32, Disk>> {
    let kinds = FileSystem::all();
    let kind = *kinds.get(rng.index(kinds.len())).context("no file system")?;
    nodes.ids().into_iter().map(|id| Ok((id, Disk::new(kind, &nodes.log_dir(id)?, rng)?))).collect()
}

/// Gives the test topic small segments, so that they roll often. By default, only rolled segments are flushed. Frequent
/// rolls therefore ensure that part of the log is already on disk when the power is cut.
///
/// # Errors
/// The request is rejected.
pub fn roll_often(connection: &mut Connection) -> Result<()> {
    admin::alter(connection, TOPIC, &[("internal.segment.bytes", "49152")])
}

impl UnderLoad<'_> {
    /// Cuts the power of one node. Some rounds first restart a random node. In some rounds the power returns
    /// immediately.
    pub fn power_round(&mut self) -> Result<String> {
        let mut summary = String::new();
        if self.rng.below(3) == 0 {
            let ids = self.nodes.ids();
            let restarted = *ids.get(self.rng.index(ids.len())).context("no nodes")?;
            self.nodes.stop(restarted)?;
            self.restart(restarted)?;
            summary = format!("{restarted} was restarted; ");
        }
        let target = self.choose()?;
        let id = target.id;
        let event = format!("power cut of {id} ({})", target.role);
        pause::until(Stopwatch::start(), Duration::from_millis(self.rng.below(300)));
        let at = self.run.now();
        self.timelines.iter().for_each(|timeline| timeline.discard_before(at));
        for _ in 0..self.rng.below(16) {
            chance::write(&self.nodes.log_dir(id)?, &mut self.rng);
        }
        self.nodes.cut_power(id, self.disks.get(&id).context("no disk")?)?;
        summary += &format!("{event}:");
        // In a third of the rounds, restart the node immediately. It may then still be a leader or an ISR member,
        // although it has lost records.
        if self.rng.below(3) == 0 {
            summary += " back at once;";
        } else {
            let removed = self.wait_without(id, at, &event)?;
            summary += &self.measure_outage("power cut", &target, at)?;
            summary += &format!(" in no ISR after {} ms;", ms(removed));
        }
        self.restore(id)?;
        let from = self.run.now();
        let (_, longest_gap) = self.restart(id)?;
        // `restart` waits for the node to be in every ISR. That is not enough after a brief outage, in which the node
        // may never have left the ISRs. So call `wait_in_sync`, which also waits until every client gets responses.
        self.wait_in_sync().with_context(|| format!("after the {event}"))?;
        let back = self.run.now().saturating_sub(from);
        self.figures.add("back in every ISR after a power cut", back);
        self.figures.add("longest response gap while one comes back", longest_gap);
        Ok(summary
            + &format!(
                " back in every ISR {} ms after its start, longest response gap then {} ms",
                ms(back),
                ms(longest_gap)
            ))
    }

    /// Cuts the power of all nodes. Committed metadata and every acknowledged record must survive.
    pub fn blackout_round(&mut self) -> Result<String> {
        self.wait_in_sync()?;
        let topic = format!("made-{}", self.rng.next_u64());
        let value = (1_000_000_000 + self.rng.below(1 << 40)).to_string();
        let controller = state::active_controller(&mut self.connect_except(0)?)?;
        let mut connection = Connection::open(&self.nodes.server(controller)?.node.address())?;
        state::create(&mut connection, &topic, 1)?;
        admin::alter(&mut connection, &topic, &[(KEY, &value)])?;
        let ids = self.nodes.ids();
        let mut still_powered = ids.clone();
        let mut summary = "power cut of all nodes".to_owned();
        if self.rng.below(2) == 0 {
            // Cut the power of the active controller first. When the other nodes lose power, they may be electing a
            // leader, or may already have written records that the old controller lacks.
            still_powered.retain(|id| *id != controller);
            self.nodes.cut_power(controller, self.disks.get(&controller).context("no disk")?)?;
            let later = Duration::from_millis(self.rng.below(1500));
            pause::until(Stopwatch::start(), later);
            summary += &format!(", starting with the active controller {} ms before the others", ms(later));
        }
        for id in &still_powered {
            self.nodes.process(*id)?.pause();
        }
        for id in &still_powered {
            self.nodes.cut_power(*id, self.disks.get(id).context("no disk")?)?;
        }
        let from = self.run.now();
        for id in &ids {
            self.restore(*id)?;
            self.nodes.spawn(*id)?;
        }
        self.wait_in_sync().context("after restarting all nodes")?;
        let back = self.run.now().saturating_sub(from);
        self.figures.add("all available after all nodes lost power", back);
        let mut connection = self.connect_except(0)?;
        ensure!(admin::existing_topics(&mut connection, &[&topic])? == 1, "the created topic {topic} is missing");
        let found = admin::config(&mut connection, &topic, KEY)?;
        ensure!(found == value, "{KEY} of {topic} was set to {value} and is {found}");
        admin::delete(&mut connection, &topic)?;
        Ok(format!("{summary}: all partitions available {} ms after the nodes were restarted", ms(back)))
    }

    fn restore(&mut self, id: i32) -> Result<()> {
        self.disks.get_mut(&id).context("no disk")?.restore(&mut self.rng)
    }
}
