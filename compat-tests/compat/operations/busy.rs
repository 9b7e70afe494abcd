//! Runs every command that reads on a busy cluster. Each must give the true answer, or say what it lacks.
//!
//! [`table`] has the commands, and [`seen`] the rules for their answers. [`recipes`] runs the manual on that cluster.

mod commands;
mod expected;
mod recipes;
mod seen;
mod table;

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};

use super::harness::Harness;
use super::{Entry, Tier};
use crate::kit::Cluster;
use crate::kit::busy::contents::LONE_NODE;
use crate::kit::busy::{BusyCluster, Login, NODES, Site, Truth, wait_until_in_sync};
use crate::wait::{self, ready_if};
use seen::{Seen, Situation, Verdict};
use table::Row;

/// The number of commands that run at a time. Many of them only wait while a node is down.
const THREADS: usize = 4;
/// How long a command may go on lacking something while all nodes run. Leaders can move on a loaded machine.
const PATIENCE: Duration = Duration::from_secs(90);
/// The number of restarts in the long form.
const RESTARTS: usize = 12;

pub fn entries() -> Vec<Entry> {
    vec![
        Entry::shared("busy cluster has a row for each command", |_, _| commands::check()).tier(Tier::Test).needs(&[]),
        Entry::isolated("busy cluster with a node down", with_a_node_down).tier(Tier::Ci).needs(&[]),
        Entry::isolated("busy cluster during restarts", during_restarts).tier(Tier::All).needs(&[]),
        Entry::isolated("busy cluster runs the recipes of the manual", recipes::run)
            .tier(Tier::All)
            .needs(&recipes::needs()),
    ]
}

fn with_a_node_down(harness: &Harness, name: &str) -> Result<String> {
    let mut busy = BusyCluster::start(&harness.folder(name)?)?;
    let rows = table::rows();
    let calm = ask_all(&busy.site, &rows, Situation::Calm);
    busy.nodes.stop(LONE_NODE)?;
    busy.nodes.wait_for_brokers()?;
    busy.site.wait_for_transfers(1)?;
    let down = ask_all(&busy.site, &rows, Situation::NodeDown);
    busy.end()?;
    report(&[calm, down].concat())
}

fn during_restarts(harness: &Harness, name: &str) -> Result<String> {
    let mut busy = BusyCluster::start(&harness.folder(name)?)?;
    let rows = table::rows();
    let is_over = AtomicBool::new(false);
    let mut outcomes = std::thread::scope(|scope| {
        let asker = scope.spawn(|| {
            let mut outcomes = Vec::new();
            while !is_over.load(Ordering::Acquire) {
                outcomes.extend(ask_all(&busy.site, &rows, Situation::Restarting));
            }
            outcomes
        });
        let restarted = restart_in_turn(&mut busy.nodes, &busy.site);
        is_over.store(true, Ordering::Release);
        let outcomes = asker.join().map_err(|_| anyhow!("a row has panicked"))?;
        restarted.map(|()| outcomes)
    })?;
    outcomes.extend(ask_all(&busy.site, &rows, Situation::Calm));
    busy.end()?;
    report(&outcomes)
}

/// Restarts one node after another, with SIGKILL and SIGTERM in turn.
fn restart_in_turn(nodes: &mut Cluster, site: &Site) -> Result<()> {
    for (round, id) in NODES.into_iter().cycle().take(RESTARTS).enumerate() {
        if round % 2 == 0 {
            nodes.kill(id)?;
        } else {
            nodes.stop(id)?;
        }
        site.wait_for_transfers(5)?;
        nodes.spawn(id)?;
        wait_until_in_sync(nodes)?;
        site.wait_for_transfers(5)?;
    }
    Ok(())
}

/// The verdict on one run of a command, or a description of its fault.
type Outcome = Result<Verdict, String>;

/// Runs each row with each login.
fn ask_all(site: &Site, rows: &[Row], situation: Situation) -> Vec<Outcome> {
    let mut questions = Vec::from_iter(rows.iter().flat_map(|row| Login::ALL.map(|login| (row, login))));
    if situation == Situation::NodeDown {
        // This saves time in the gate. In these rows, the narrow login has all the rights that it needs.
        questions.retain(|(row, login)| *login == Login::Super || !row.is_open_to_narrow);
    }
    let next = AtomicUsize::new(0);
    let work = || {
        let mut outcomes = Vec::new();
        while let Some((row, login)) = questions.get(next.fetch_add(1, Ordering::Relaxed)) {
            let outcome = ask(site, row, *login, situation);
            outcomes.push(outcome.map_err(|error| format!("`{}` as {login:?}, {situation:?}: {error:#}", row.line)));
        }
        outcomes
    };
    std::thread::scope(|scope| {
        let workers = Vec::from_iter((0..THREADS).map(|_| scope.spawn(work)));
        let panicked = || vec![Err("a row has panicked".to_owned())];
        workers.into_iter().flat_map(|worker| worker.join().unwrap_or_else(|_| panicked())).collect()
    })
}

/// Runs a command until its answer is as complete as the situation allows. A false answer fails at once.
fn ask(site: &Site, row: &Row, login: Login, situation: Situation) -> Result<Verdict> {
    static FOLDERS: AtomicUsize = AtomicUsize::new(0);
    wait::until_every(PATIENCE, Duration::from_secs(1), || {
        let new_folder = format!("{{dir}}/new-{}", FOLDERS.fetch_add(1, Ordering::Relaxed));
        let mut line = format!("{} --json", row.line.replace("{new}", &new_folder));
        if situation != Situation::Calm {
            line += " --timeout 2s";
        }
        let before = site.progress();
        let output = site.run(login, &line)?;
        let truth = Truth { before, after: site.progress() };
        let shown = seen::shorten(&output);
        let judged = Seen::new(output, truth, login, situation, site.filled_ms).and_then(|seen| seen.judge(row.check));
        let verdict = judged.map_err(|error| anyhow!("{error:#}\n    {shown}"))?;
        let is_enough = match (situation, login, &verdict) {
            (Situation::Calm, _, Verdict::Complete) => true,
            (Situation::Calm, Login::Narrow, Verdict::Denied | Verdict::Partial(_)) => !row.is_open_to_narrow,
            (Situation::Calm, ..) => false,
            (Situation::NodeDown | Situation::Restarting, ..) => true,
        };
        ready_if!(is_enough, "the answer stays {verdict:?}\n    {shown}")?;
        Ok(verdict)
    })
}

fn report(outcomes: &[Outcome]) -> Result<String> {
    let faults = Vec::from_iter(outcomes.iter().filter_map(|outcome| outcome.clone().err()));
    ensure!(faults.is_empty(), "{} of {} answers are wrong:\n{}", faults.len(), outcomes.len(), faults.join("\n"));
    let complete = outcomes.iter().filter(|outcome| **outcome == Ok(Verdict::Complete)).count();
    Ok(format!("{complete} answers were complete, and {} said what they lack", outcomes.len() - complete))
}
