//! Applications with default settings outlive any failure of one broker.
//!
//! `Defaults.java` and `defaults.py` are the applications. They exit if a client gives up, or if anything that was
//! acknowledged is lost or duplicated. These checks make one node fail, bring it back, and bound the clients' waits.

mod failure;
mod stage;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use checks::Need;

use self::failure::Failure;
use self::stage::Stage;
use super::super::harness::Harness;
use super::super::{Entry, Phase, Tier};
use super::program;
use crate::compat::deployment::migration::traffic::Traffic;
use crate::compat::libraries::clients::Installed;
use crate::kit::{Kind, Stopwatch};
use crate::pause;

/// How long a node hangs, or is cut off.
const SILENCE: Duration = Duration::from_secs(60);
/// The default `request.timeout.ms`.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a client may wait beyond its own timeout. `Harness::allow` would let a wait for a second timeout pass.
const MARGIN: Duration = Duration::from_secs(15);

pub fn entries() -> Vec<Entry> {
    let entry = |failure: Failure| {
        let mut needs = vec![Need::Java, Need::Python];
        if failure == Failure::LostDisk {
            needs.push(Need::FileSystems);
        }
        let name = format!("default clients and a node that {}", failure.text());
        Entry::isolated_with(name, failure, run).tier(Tier::All).needs(&needs).in_phase(Phase::Alone)
    };
    Failure::ALL.map(entry).into()
}

fn run(harness: &Harness, name: &str, failure: Failure) -> Result<String> {
    if harness.options.against == Kind::Kafka {
        return Ok("Apache Kafka has no schema registry".to_owned());
    }
    let dir = harness.folder(name)?;
    let (mut java, mut python) = (program::defaults()?, Installed::Python("defaults").command()?);
    let mut stage = Stage::start(&dir, failure)?;
    java.arg(stage.cluster.addresses()).arg(dir.join("state"));
    python.args([stage.cluster.addresses(), stage.registry_urls()]);
    let mut programs = [Traffic::of(java, &dir.join("java.log"))?, Traffic::of(python, &dir.join("python.log"))?];
    // The applications have created the internal topics.
    stage.place_leaders()?;
    longest_waits(&mut programs)?;

    let since = Stopwatch::start();
    failure.begin(&mut stage)?;
    stage.wait_until_victim_is_out()?;
    let waits = if failure.is_silent() {
        pause::until(since, SILENCE);
        failure.end(&mut stage)?;
        longest_waits(&mut programs)?
    } else {
        let waits = longest_waits(&mut programs)?;
        failure.end(&mut stage)?;
        waits
    };
    // The node leads again, so the applications verify its own replicas.
    stage.place_leaders()?;
    let return_waits = longest_waits(&mut programs)?;
    let verified = programs.into_iter().map(Traffic::finish).collect::<Result<Vec<_>>>()?.join(", ");
    stage.cluster.check_health()?;

    let summary = format!("waits: {waits}; at its return: {return_waits}; verified {verified}");
    check_waits(&waits, |client| own_timeout(failure, client)).context(summary.clone())?;
    check_waits(&return_waits, |_| Duration::ZERO).context(summary.clone())?;
    Ok(summary)
}

/// Waits until all applications work. Returns their longest waits since the previous call: `producer 0.3 s, ...`.
fn longest_waits(programs: &mut [Traffic]) -> Result<String> {
    Ok(programs.iter_mut().map(Traffic::end_step).collect::<Result<Vec<_>>>()?.join(", "))
}

/// Returns the timeout that a client must wait for. docs/reliability.md names the settings.
fn own_timeout(failure: Failure, client: &str) -> Duration {
    match (failure, client) {
        // Its `timeout` is unlimited.
        (Failure::Hang, "serializer") => SILENCE,
        // Before it tries the next URL, it pauses for up to 1, 2 and 4 s (`max.retries`).
        (Failure::Cut | Failure::Kill | Failure::EmptyDisks | Failure::Stop, "serializer") => Duration::from_secs(7),
        // `socket.timeout.ms`
        (Failure::Hang, "librdkafka transactions") => Duration::from_secs(60),
        // Its producer, its admin client and its next producer may each ask the hung node, one after another.
        (Failure::Hang, "Streams" | "Streams on other leaders") => 2 * REQUEST_TIMEOUT,
        (Failure::Hang | Failure::Cut, _) => REQUEST_TIMEOUT,
        _ => Duration::ZERO,
    }
}

fn check_waits(waits: &str, own_timeout: impl Fn(&str) -> Duration) -> Result<()> {
    for wait in waits.split(", ") {
        let (client, seconds) = wait.trim_end_matches(" s").rsplit_once(' ').context("a wait has no time")?;
        let limit = own_timeout(client) + MARGIN;
        ensure!(seconds.parse::<f64>()? <= limit.as_secs_f64(), "{client} waited {seconds} s, more than {limit:?}");
    }
    Ok(())
}
