//! `cargo x soak`: three nodes under churn for a long time. Their memory, descriptors and files must level off.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use checks::options::Soak;
use checks::{Need, Tally, need};

use crate::kit::cluster::IDS;
use crate::kit::{Broker, Cluster, Kind, Layout, Scratch, Stopwatch, metrics, paths};

/// This node is killed again and again, so only the others show what adds up.
const KILLED: i32 = IDS[2];
const ROUNDS_BETWEEN_KILLS: u32 = 50;
/// A round mostly waits. A node's histories, quota sensors and fetch sessions take thousands of a client's rounds to reach
/// their limits, and until then they cannot be told from a leak.
const CLIENTS: u32 = 12;
/// The run is judged in this many parts.
const PARTS: usize = 8;

/// Returns true if everything has levelled off.
///
/// # Errors
/// A node or a client fails, or records are missing.
#[expect(clippy::print_stdout, reason = "the table is for the person at the terminal")]
pub fn soak(options: &Soak) -> Result<bool> {
    need::require(&[Need::Kcat])?;
    let scratch = Scratch::new("soak")?;
    let samples = run(scratch.path(), Duration::from_mins(options.minutes)).with_context(|| {
        scratch.keep();
        format!("the logs are in {}", scratch.path().display())
    })?;
    let mut tally = Tally::default();
    for (name, samples) in samples {
        let medians = medians(samples).context("the run has too few rounds")?;
        let is_level = has_levelled_off(&medians);
        println!("{name}: {medians:?}{}", if is_level { "" } else { " STILL RISING" });
        tally += Tally::one(is_level);
    }
    println!("{tally}");
    Ok(tally.is_green())
}

/// Returns each figure after each round.
fn run(dir: &Path, length: Duration) -> Result<BTreeMap<String, Vec<u64>>> {
    let mut layout = Layout::default().with("ottla.metrics.listener", "0");
    for (key, value) in include_str!("soak/server.properties").lines().filter_map(|line| line.split_once('=')) {
        layout = layout.with(key, value);
    }
    let mut cluster = Cluster::start(Kind::Ottla, dir, &layout)?;
    let mut samples = BTreeMap::<_, Vec<_>>::new();
    let watch = Stopwatch::start();
    for number in (1..).take_while(|_| watch.left_of(length).is_some()) {
        round(&cluster.addresses(), number)?;
        for id in IDS.into_iter().filter(|id| *id != KILLED) {
            for (name, value) in figures(cluster.broker(id)?)? {
                samples.entry(format!("{name} of node {id}")).or_default().push(value);
            }
        }
        if number % ROUNDS_BETWEEN_KILLS == 0 {
            eprintln!("round {number}, after {:.0?}", watch.elapsed());
            cluster.kill(KILLED)?;
            cluster.start_again(KILLED)?;
        }
    }
    Ok(samples)
}

/// Runs a round with all clients at once.
fn round(addresses: &str, number: u32) -> Result<()> {
    std::thread::scope(|scope| {
        let start = |client| scope.spawn(move || round_of_client(addresses, number, client));
        let clients: Vec<_> = (0..CLIENTS).map(start).collect();
        clients.into_iter().try_for_each(|client| client.join().map_err(|_| anyhow!("a client has panicked"))?)
    })
}

fn round_of_client(addresses: &str, number: u32, client: u32) -> Result<()> {
    let mut bash = Command::new("bash");
    bash.args(["-c", include_str!("soak/round.sh"), "round.sh", &number.to_string(), &client.to_string()]);
    let output = bash.env("OTTLA", paths::ottla()?).env("KAFKA_BOOTSTRAP_SERVERS", addresses).output()?;
    let text = [output.stdout, output.stderr].concat();
    ensure!(output.status.success(), "round {number} has failed:\n{}", String::from_utf8_lossy(&text));
    Ok(())
}

fn figures(broker: &Broker) -> Result<[(&'static str, u64); 5]> {
    let process = broker.process();
    let page = metrics::scrape(&metrics::address(&broker.node().log(Kind::Ottla))?)?;
    Ok([
        ("heap in KiB", process.status_kib("RssAnon:")?),
        ("resident memory in KiB", process.status_kib("VmRSS:")?),
        ("descriptors", std::fs::read_dir(format!("/proc/{}/fd", process.pid()))?.count() as u64),
        ("files", broker.node().log_dirs().iter().map(|dir| files_in(dir)).sum()),
        ("lines of metrics", page.lines().count() as u64),
    ])
}

/// Folders may be deleted while they are counted.
fn files_in(dir: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    entries.flatten().map(|entry| 1 + files_in(&entry.path())).sum()
}

fn medians(mut samples: Vec<u64>) -> Option<[u64; PARTS]> {
    let length = samples.len() / PARTS;
    let mut medians = [0; PARTS];
    for (at, median) in medians.iter_mut().enumerate() {
        let part = &mut samples[at * length..(at + 1) * length];
        part.sort_unstable();
        *median = *part.get(length / 2)?;
    }
    Some(medians)
}

/// The first half of a run may rise, while histories and caches fill.
fn has_levelled_off(medians: &[u64; PARTS]) -> bool {
    let highest_before = medians[..=PARTS / 2].iter().max().unwrap_or(&0);
    medians[PARTS - 1] <= highest_before + highest_before / 20
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_may_rise_only_in_the_first_half() {
        let is_level = |figure: fn(u64) -> u64| has_levelled_off(&medians((0..800).map(figure).collect()).unwrap());
        assert!(is_level(|round| 1000 + round.min(400)));
        assert!(!is_level(|round| 1000 + round / 4));
    }
}
