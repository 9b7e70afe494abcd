//! `cargo x cluster`: runs three nodes under load, kills and restarts one of them, and reports what happens.

mod load;
mod nodes;
mod view;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use checks::options::{Demo, Victim};

use crate::kit::{Scratch, Stopwatch};
use crate::pause;
use load::Load;
use nodes::{Node, Nodes};
use view::View;

const TOPIC: &str = "demo";
/// Time limit for each step.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Starts the cluster, kills a node under load and restarts it. Returns true if no record was lost and all replicas
/// are in sync again.
///
/// # Errors
/// The arguments are invalid, or the nodes' ports or directories cannot be used.
pub fn demo(options: &Demo) -> Result<bool> {
    let (count, port, victim) = (options.nodes, options.port, options.kill);
    ensure!(victim != Victim::Follower || count > 1, "--kill follower needs more than one node");
    let load_time = Duration::from_secs(options.seconds);
    let scratch = Scratch::new("cluster")?;
    let dir = options.dir.clone().unwrap_or_else(|| scratch.path().to_owned());
    let nodes = Nodes::new(&dir, count, port)?;
    say(&format!("{count} nodes for clients on {}; data and logs in {}", nodes.addresses().join(", "), dir.display()));
    let result = run(&nodes, victim, load_time);
    if let Err(error) = &result {
        scratch.keep();
        say(&format!("{error:#}\nthe logs are kept in {}", dir.display()));
    } else if options.stay {
        say("the cluster keeps running; Ctrl-C stops it");
        pause::until(Stopwatch::start(), Duration::MAX);
    }
    nodes.stop();
    Ok(result.is_ok())
}

fn run(nodes: &Nodes, victim: Victim, load_time: Duration) -> Result<()> {
    let started = Stopwatch::start();
    nodes.start_all()?;
    let view = View::new(nodes.addresses());
    view.wait_alive(nodes.count(), || nodes.still_run())?;
    let ready = started.elapsed().as_millis();
    say(&format!("all are ready after {ready} ms; node {} is the active controller", view.controller()?));
    view.create(TOPIC, nodes.count())?;
    let state = view.wait(TOPIC, |state| state.isr.len() == nodes.count())?;
    say(&format!("topic {TOPIC}: node {} leads, the ISR is {}", state.leader, list(&state.isr)));

    let load = Load::start(Arc::new(view), TOPIC)?;
    // Wait for a first acknowledgement: the followers of a new partition may need a moment to find the leader.
    load.resumed(Duration::ZERO)?;
    pause::until(Stopwatch::start(), load_time);
    let acked = load.acknowledged()?;
    let (median, p99) = load.latencies()?;
    say(&format!(
        "one producer, acks=all, one record at a time: {acked} records in {} s, latency p50 {median} us, p99 {p99} us",
        load_time.as_secs()
    ));

    let state = load.view().state(TOPIC)?;
    let victim = match victim {
        Victim::Leader => state.leader,
        Victim::Controller => load.view().controller()?,
        Victim::Follower => {
            let other = state.isr.iter().find(|id| **id != state.leader);
            *other.context("there is no follower in sync")?
        }
    };
    let victim: &Node = nodes.get(victim)?;
    say(&format!("node {} gets SIGKILL", victim.id()));
    let killed_at = load.now();
    let running = nodes.count() - 1;
    victim.kill();
    let has_majority = running > nodes.count() / 2;
    if has_majority {
        let state = load.view().wait(TOPIC, |state| {
            state.leader != victim.id() && state.leader >= 0 && !state.isr.contains(&victim.id())
        })?;
        let failover_time = load.now().saturating_sub(killed_at);
        let resumed = load.resumed(killed_at)?;
        say(&format!(
            "  records are acknowledged again {} ms after the kill; the longest wait was {} ms",
            resumed.after.as_millis(),
            resumed.longest.as_millis()
        ));
        say(&format!(
            "  node {} leads, the ISR is {}, {} ms after the kill; node {} is the active controller",
            state.leader,
            list(&state.isr),
            failover_time.as_millis(),
            load.view().controller()?
        ));
        pause::until(Stopwatch::start(), load_time);
    }

    let since_restart = Stopwatch::start();
    victim.start()?;
    say(&format!("node {} restarts", victim.id()));
    let state = load.view().wait(TOPIC, |state| state.isr.len() == nodes.count())?;
    say(&format!("  in sync again after {} ms: {}", since_restart.elapsed().as_millis(), list(&state.isr)));
    pause::until(Stopwatch::start(), Duration::from_secs(1));
    let totals = load.finish()?;
    say(&format!(
        "{} records acknowledged, {} consumed in order: none lost, none duplicated",
        totals.acknowledged, totals.consumed
    ));
    Ok(())
}

fn list(ids: &[i32]) -> String {
    let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
    ids.join(", ")
}

#[expect(clippy::print_stdout, reason = "the output is for the person at the terminal")]
fn say(text: &str) {
    println!("{text}");
}
