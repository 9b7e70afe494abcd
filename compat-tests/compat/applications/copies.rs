//! Spring, Flink and Quix Streams applications that copy a topic and deliberately fail at random. The copy must have
//! every record exactly once, in order.

use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use super::super::harness::Harness;
use super::{output, program};
use crate::kit::process::Process;
use crate::kit::stopwatch::now_ms;
use crate::raw::{Connection, admin};

const RECORDS: usize = 2000;
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the command that runs an application. The caller adds the bootstrap servers and the input and output topics.
pub type Program = fn() -> Result<Command>;

pub const APPLICATIONS: &[(&str, Program)] =
    &[("Spring", program::spring), ("Flink", program::flink), ("Quix Streams", program::quix)];

pub fn run(harness: &Harness, name: &str, command: Program) -> Result<String> {
    let (target, dir, id) = (harness.judged()?, harness.folder(name)?, now_ms());
    let (from, to) = (format!("original-{id}"), format!("copy-{id}"));
    let mut connection = Connection::open(&target.address)?;
    for topic in [&from, &to] {
        admin::create(&mut connection, topic, 1)?;
    }
    output::write_numbers(&target.address, &from, 1, RECORDS)?;
    let mut command = command()?;
    command.args([&target.address, &from, &to]).current_dir(&dir);
    let application = Process::start(command, &dir.join("output"))?;
    output::wait_for(&target.address, &to, RECORDS, || application.ensure_running())?;
    application.terminate(STOP_TIMEOUT)?;
    output::check_numbers(&target.address, &to, 1, RECORDS)?;
    target.ensure_running()?;
    Ok(String::new())
}
