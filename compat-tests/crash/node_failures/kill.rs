//! A round in which a node is killed or shut down, loses its leaderships, and is restarted.

use std::time::Duration;

use anyhow::{Context, Result};

use super::UnderLoad;
use super::choice::{Act, Target};
use super::figures::ms;
use super::timeline::RequestKind;
use crate::crash::torn;
use crate::kit::{Kind, Stopwatch};
use crate::pause;
use crate::raw::split_batches;

/// The name of the figure that says how long the client with the longest wait waited after a kill.
pub const FAILOVER: &str = "SIGKILL longest wait of any client";

impl UnderLoad<'_> {
    /// Chooses a node, stops it with SIGKILL or SIGTERM, and restarts it. Returns a description of the effects.
    pub fn kill_round(&mut self, act: Act) -> Result<String> {
        let target = self.choose()?;
        self.kill_chosen(&target, act)
    }

    /// Like [`UnderLoad::kill_round`], but sends the signal to node `id`.
    pub fn kill_node(&mut self, id: i32, act: Act) -> Result<String> {
        let target = self.choose_node(id)?;
        self.kill_chosen(&target, act)
    }

    fn kill_chosen(&mut self, target: &Target, act: Act) -> Result<String> {
        let id = target.id;
        let signal = if act == Act::Term { "SIGTERM" } else { "SIGKILL" };
        let event = format!("{signal} of {id} ({})", target.role);
        pause::until(Stopwatch::start(), Duration::from_millis(self.rng.below(300)));
        let at = self.run.now();
        self.timelines.iter().for_each(|timeline| timeline.discard_before(at));
        match act {
            Act::Term => self.nodes.stop(id)?,
            _ => self.nodes.kill(id)?,
        }
        let time_to_exit = self.run.now().saturating_sub(at);
        let time_to_leave_isrs = self.wait_without(id, at, &event)?;
        let mut summary = format!("{event}:");
        if act == Act::Term {
            summary += &format!(" exited after {} ms;", ms(time_to_exit));
            self.figures.add("time from SIGTERM to exit", time_to_exit);
        }
        summary += &self.measure_outage(signal, target, at)?;
        summary += &format!(" in no ISR after {} ms;", ms(time_to_leave_isrs));
        if act == Act::Torn {
            summary += &self.damage_logs(id)?;
        }
        let (time_to_rejoin, longest_gap) = self.restart(id)?;
        self.figures.add(format!("back in every ISR after {signal}"), time_to_rejoin);
        self.figures.add("longest response gap while a node rejoins", longest_gap);
        Ok(summary
            + &format!(
                " back in every ISR {} ms after its start, longest response gap meanwhile {} ms",
                ms(time_to_rejoin),
                ms(longest_gap)
            ))
    }

    /// Waits until every client gets responses again and the failed node `id` has left every ISR. Returns the time
    /// since `at`.
    pub fn wait_without(&self, id: i32, at: Duration, event: &str) -> Result<Duration> {
        self.wait_for_responses(at, event)?;
        self.wait_until("the node is in no ISR", id, |all| all.values().all(|it| !it.in_sync.contains(&id)))
            .with_context(|| event.to_owned())?;
        Ok(self.run.now().saturating_sub(at))
    }

    /// Measures how long clients had to wait after a node failed, separately for the partitions that it led and those
    /// that it followed. Returns the longest waits for each kind of request, formatted as `<led>/<followed> ms`.
    pub fn measure_outage(&mut self, signal: &str, target: &Target, at: Duration) -> Result<String> {
        pause::until(Stopwatch::start(), Duration::from_millis(200 + self.rng.below(800)));
        let until = self.run.now();
        let (mut summary, mut longest) = (String::new(), Duration::ZERO);
        for kind in [RequestKind::Produce, RequestKind::Commit, RequestKind::Read] {
            let mut worst = [Duration::ZERO; 2];
            for timeline in self.timelines.iter().filter(|timeline| timeline.kind == kind) {
                let led = target.leads(timeline.topic, timeline.partition);
                let gap = timeline.longest_gap(at, until);
                // During a controlled shutdown, a node still responds for a while, so measure the outage as the longest
                // gap between responses.
                let took = match signal {
                    "SIGTERM" => gap,
                    _ => timeline.first_response(at).unwrap_or(gap),
                };
                let role = if led { "led" } else { "followed" };
                self.figures.add(format!("{signal} {} {role}", kind.text()), took);
                self.figures.add(format!("{signal} {} longest response gap", kind.text()), gap);
                if let Some(worst) = worst.get_mut(usize::from(!led)) {
                    *worst = took.max(*worst);
                }
            }
            summary += &format!(" {} {}/{} ms,", kind.text(), ms(worst[0]), ms(worst[1]));
            longest = longest.max(worst[0]).max(worst[1]);
        }
        if signal == "SIGKILL" {
            self.figures.add(FAILOVER, longest);
        }
        Ok(summary)
    }

    /// Restarts a node. Returns the time until it is in every ISR, and the longest time that any client went without a
    /// response meanwhile.
    pub fn restart(&mut self, id: i32) -> Result<(Duration, Duration)> {
        let from = self.run.now();
        self.nodes.spawn(id)?;
        let server = self.nodes.server(id)?;
        if server.kind == Kind::Kafka {
            // On a busy machine, the start of a JVM alone can exceed the time limit for rejoining.
            server.node.wait_until_ready(self.nodes.process(id)?)?;
        }
        let time_to_rejoin = self.wait_back_in_sync(id, from)?;
        self.nodes.server(id)?.node.wait_until_ready(self.nodes.process(id)?)?;
        Ok((time_to_rejoin, self.longest_gap(from)))
    }

    /// Waits until a node is in every ISR again. Returns the time since `from`.
    pub fn wait_back_in_sync(&self, id: i32, from: Duration) -> Result<Duration> {
        self.wait_until("the node is in every ISR again", id, |all| all.values().all(|it| it.in_sync.contains(&id)))
            .with_context(|| format!("after node {id} came back"))?;
        let time_to_rejoin = self.run.now().saturating_sub(from);
        self.nodes.check_health()?;
        Ok(time_to_rejoin)
    }

    /// Returns the longest time that any client has gone without a response since `from`.
    pub fn longest_gap(&self, from: Duration) -> Duration {
        let to = self.run.now();
        self.timelines.iter().map(|timeline| timeline.longest_gap(from, to)).max().unwrap_or_default()
    }

    /// Damages the logs of a stopped node as a power failure would. The other replicas still have all the records.
    fn damage_logs(&mut self, id: i32) -> Result<String> {
        let log_dir = self.nodes.log_dir(id)?;
        let mut summary = String::new();
        for (topic, partitions) in super::TOPICS {
            let folder = log_dir.join(format!("{topic}-{}", self.rng.below(*partitions as u64)));
            let damage = match self.rng.below(2) {
                0 => torn::tail(&folder, &mut self.rng)?.to_owned(),
                _ => self.truncate_log(&folder)?,
            };
            summary += &format!(" {damage} at the end of {topic},");
        }
        Ok(summary)
    }

    /// Cuts up to 20 batches off the end of a log, usually leaving a partial batch. Returns a description.
    fn truncate_log(&mut self, folder: &std::path::Path) -> Result<String> {
        let path = crate::kit::segments::segments(folder)?.pop_last().context("no segment")?.1;
        let bytes = std::fs::read(&path)?;
        let batch_sizes: Vec<usize> = split_batches(&bytes).map(|batch| batch.bytes.len()).collect();
        let lost_batches = self.rng.index(batch_sizes.len().min(20) + 1);
        let lost_bytes: usize = batch_sizes.iter().rev().take(lost_batches).sum();
        let lost_bytes = lost_bytes.saturating_sub(self.rng.index(50)).min(bytes.len());
        std::fs::File::options().write(true).open(&path)?.set_len((bytes.len() - lost_bytes) as u64)?;
        Ok(format!("{lost_bytes} bytes cut off"))
    }
}
