//! Spring, Flink and Quix Streams applications that copy a topic and deliberately fail at random. The copy must have
//! every record exactly once, in order, and health must not warn about the application's group.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use super::super::harness::{Harness, Target};
use super::{health, output, program};
use crate::kit::process::Process;
use crate::kit::stopwatch::now_ms;
use crate::raw::{Connection, admin};

const RECORDS: usize = 2000;
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the command that runs an application. The caller adds the bootstrap servers and the input and output topics.
pub type Program = fn() -> Result<Command>;

pub const APPLICATIONS: &[(&str, Program)] =
    &[("Spring", program::spring), ("Flink", program::flink), ("Quix Streams", program::quix)];

pub fn run(harness: &Harness, name: &str, (application, program): (&'static str, Program)) -> Result<String> {
    let dir = harness.folder(name)?;
    // Each application gets its own broker, so that any warning about a group is about this application.
    harness.with_broker(application, health::layout(harness), |target| copy(harness, target, &dir, program()?))?;
    Ok(String::new())
}

fn copy(harness: &Harness, target: &Target, dir: &Path, mut command: Command) -> Result<()> {
    let id = now_ms();
    let (from, to) = (format!("original-{id}"), format!("copy-{id}"));
    let mut connection = Connection::open(&target.address)?;
    for topic in [&from, &to] {
        admin::create(&mut connection, topic, 1)?;
    }
    output::write_numbers(&target.address, &from, 1, RECORDS)?;
    command.args([&target.address, &from, &to]).current_dir(dir);
    let application = Process::start(command, &dir.join("output"))?;
    output::wait_for(&target.address, &to, RECORDS, || {
        application.ensure_running()?;
        health::ensure_no_warning(harness, &target.address)
    })?;
    health::ensure_no_warning_while_idle(harness, &target.address)?;
    application.terminate(STOP_TIMEOUT)?;
    output::check_numbers(&target.address, &to, 1, RECORDS)?;
    target.ensure_running()
}
