//! Rounds in which a node is paused, or two of three nodes are killed.

use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::figures::ms;
use super::timeline::RequestKind;
use super::{TOPIC, UnderLoad};
use crate::crash::verify;
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::Connection;

/// How long to watch the clients after two nodes are killed. No produce or commit may be acknowledged in that time.
const OBSERVATION: Duration = Duration::from_secs(3);

impl UnderLoad<'_> {
    /// Pauses a node (SIGSTOP) until the others have removed it from every ISR, and resumes it.
    pub fn pause_round(&mut self) -> Result<String> {
        let target = self.choose()?;
        let id = target.id;
        let event = format!("SIGSTOP of {id} ({})", target.role);
        let at = self.run.now();
        self.timelines.iter().for_each(|timeline| timeline.discard_before(at));
        self.nodes.process(id)?.pause();
        let removed = self.wait_without(id, at, &event)?;
        let mut summary = format!("{event}:");
        summary += &self.measure_outage("SIGSTOP", &target, at)?;
        summary += &format!(" in no ISR after {} ms;", ms(removed));
        let from = self.run.now();
        self.nodes.process(id)?.resume();
        let back = self.wait_back_in_sync(id, from)?;
        let gap = self.longest_gap(from);
        self.figures.add("back in every ISR after SIGCONT", back);
        self.figures.add("longest response gap after SIGCONT", gap);
        Ok(summary
            + &format!(" back in every ISR {} ms after SIGCONT, longest response gap then {} ms", ms(back), ms(gap)))
    }

    /// Kills two nodes. Fewer than `min.insync.replicas` replicas remain, so writes must not be acknowledged. Committed
    /// records must stay readable, and all clients must continue after the restart.
    pub fn two_round(&mut self) -> Result<String> {
        let target = self.choose_leader()?;
        let alive = target.id;
        let others: Vec<i32> = self.nodes.ids().into_iter().filter(|id| *id != alive).collect();
        for id in &others {
            self.nodes.kill(*id)?;
        }
        let at = self.run.now();
        let acknowledged: Vec<u64> = self.progress.iter().map(|it| it.load(Ordering::Acquire)).collect();
        pause::until(Stopwatch::start(), OBSERVATION);
        for timeline in self.timelines.iter().filter(|timeline| timeline.kind != RequestKind::Read) {
            let delay = timeline.first_response(at);
            let (what, topic, partition) = (timeline.kind.text(), timeline.topic, timeline.partition);
            ensure!(
                delay.is_none(),
                "a {what} request for {topic}-{partition} succeeded {delay:?} after two of three nodes were killed"
            );
        }
        let mut connection = Connection::open(&self.nodes.server(alive)?.node.address())?;
        let mut read = 0;
        for (partition, acknowledged) in (0..).zip(acknowledged) {
            if target.leads(TOPIC, partition) {
                let found = verify::read(&mut connection, TOPIC, partition)
                    .with_context(|| format!("cannot read {TOPIC}-{partition} from surviving node {alive}"))?;
                ensure!(
                    found.len() as u64 >= acknowledged,
                    "{TOPIC}-{partition} on node {alive} has {} readable records, but {acknowledged} were acknowledged",
                    found.len()
                );
                read += found.len();
            }
        }
        self.nodes.check_health()?;
        let from = self.run.now();
        for id in others {
            self.nodes.spawn(id)?;
        }
        self.wait_in_sync().context("after restarting the two killed nodes")?;
        let back = self.run.now().saturating_sub(from);
        self.figures.add("all available after two came back", back);
        let event = format!("SIGKILL of all but {alive} ({})", target.role);
        Ok(format!(
            "{event}: nothing acknowledged, {read} records read; all available {} ms after both were restarted",
            ms(back)
        ))
    }
}
