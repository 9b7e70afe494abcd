//! kcat's consumers (librdkafka) in a group: two share the partitions, one leaves, and no record is read twice.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

use super::super::Entry;
use super::super::harness::Harness;
use super::{TIMEOUT, layout, until};
use crate::kit::process::Process;
use crate::kit::programs::kcat;
use crate::raw::{Connection, admin};

const PARTITIONS: i32 = 4;
const STRATEGIES: &[&str] = &["range", "roundrobin", "cooperative-sticky"];

pub fn entries() -> Vec<Entry> {
    STRATEGIES.iter().map(|strategy| Entry::shared_with(format!("groups kcat {strategy}"), *strategy, share)).collect()
}

fn share(harness: &Harness, name: &str, strategy: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    harness.with_broker("groups", layout(), |target| {
        let topic = format!("kcat-{strategy}");
        admin::create(&mut Connection::open(&target.address)?, &topic, PARTITIONS)?;
        let member = |name| Member::start(name, &target.address, &folder, &topic, strategy);
        let mut written = Written::default();
        let first = member("first")?;
        written.produce(&target.address, &topic)?;
        wait_until_read(&[&first], &written)?;
        let second = member("second")?;
        let both = [&first, &second];
        // Keep producing until both members read new records, which shows that each has been assigned partitions.
        until(
            "both members read records",
            || {
                let (first_before, second_before) = (first.read()?.len(), second.read()?.len());
                written.produce(&target.address, &topic)?;
                wait_until_read(&both, &written)?;
                Ok(first.read()?.len() > first_before && second.read()?.len() > second_before)
            },
            || format!("{} records read by the second member", second.read().map_or(0, |read| read.len())),
        )?;
        first.stop()?;
        written.produce(&target.address, &topic)?;
        wait_until_read(&both, &written)?;
        second.stop()?;
        let third = member("third")?;
        written.produce(&target.address, &topic)?;
        wait_until_read(&[&first, &second, &third], &written)?;
        third.stop()?;
        let all: Vec<String> = [first, second, third].iter().map(Member::read).collect::<Result<Vec<_>>>()?.concat();
        ensure!(all.len() == written.values.len(), "read {} records, but wrote {}", all.len(), written.values.len());
        Ok(format!("read {} records, each exactly once", all.len()))
    })
}

/// Waits until every record has been read by one of these members.
fn wait_until_read(members: &[&Member], written: &Written) -> Result<()> {
    let read = || members.iter().map(|member| member.read()).collect::<Result<Vec<_>>>().map(|all| all.concat());
    let all = || Ok(read()?.into_iter().collect::<BTreeSet<_>>() == written.values);
    until("all data is read", all, || format!("{} of {}", read().map_or(0, |it| it.len()), written.values.len()))
}

/// The values produced so far.
#[derive(Default)]
struct Written {
    values: BTreeSet<String>,
}

impl Written {
    /// Produces a few records to each partition.
    fn produce(&mut self, address: &str, topic: &str) -> Result<()> {
        for partition in 0..PARTITIONS {
            let mut input = String::new();
            for _ in 0..5 {
                let value = format!("value {}", self.values.len());
                writeln!(input, "{value}")?;
                self.values.insert(value);
            }
            kcat(address, &["-P", "-t", topic, "-p", &partition.to_string()], input.as_bytes())?.ok()?;
        }
        Ok(())
    }
}

struct Member {
    process: Process,
    output: PathBuf,
}

impl Member {
    fn start(name: &str, address: &str, folder: &Path, topic: &str, strategy: &str) -> Result<Self> {
        let mut kcat = Command::new("kcat");
        kcat.args(["-b", address, "-G", topic, "-u", "-f", "%s\\n"]);
        for setting in [
            "session.timeout.ms=6000",
            "heartbeat.interval.ms=300",
            "auto.offset.reset=earliest",
            &format!("partition.assignment.strategy={strategy}"),
        ] {
            kcat.args(["-X", setting]);
        }
        kcat.arg(topic);
        let output = folder.join(format!("{name}.txt"));
        Ok(Self { process: Process::start(kcat, &output)?, output })
    }

    fn stop(&self) -> Result<()> {
        self.process.terminate(TIMEOUT).map(drop)
    }

    /// Returns the values read so far. Skips kcat's own messages, which are in the same file.
    fn read(&self) -> Result<Vec<String>> {
        let output = std::fs::read_to_string(&self.output)?;
        // Ignore the text after the last newline: kcat may still be writing that line.
        let whole = output.rsplit_once('\n').map_or("", |(whole, _)| whole);
        Ok(whole.lines().filter(|line| line.starts_with("value ")).map(str::to_owned).collect())
    }
}
