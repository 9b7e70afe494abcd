//! Runs the test suites of third-party client libraries against the broker.

mod kgo;
mod librdkafka;
mod rust_rdkafka;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use checks::{Need, SystemPart};

use super::harness::{Harness, Target};
use super::{Entry, Phase, Tier};
use crate::compat::support::kills;
use crate::crash::node_failures::state;
use crate::kit::process::Process;
use crate::kit::{Kind, Layout, port};
use crate::raw::{Connection, admin};
use table::{Row, Verdict};

const SUITES: &[&dyn Suite] =
    &[&rust_rdkafka::RustRdkafka, &kgo::Kgo, &librdkafka::CLASSIC, &librdkafka::CONSUMER, &librdkafka::CLUSTER];

/// What librdkafka's tests need. They come from npm, and call Kafka's tools.
const LIBRDKAFKA: &[Need] = &[Need::Librdkafka, Need::Node, Need::Java];

/// The checks that also run on three nodes while one node is killed every 10 seconds.
const UNDER_KILLS: &[&str] =
    &["kgo TestTxnEtl", "kgo TestGroupETL", "librdkafka-cluster 0098", "librdkafka-cluster 0103"];
const KILLS_SUFFIX: &str = " under kills";
const UNDER_KILLS_LIMIT: Duration = Duration::from_secs(900);

/// A third-party test suite. Its version is pinned. It is built once, and the build is cached.
trait Suite: Sync {
    /// Returns the suite's name, as used in check names: `suite NAME ...`.
    fn name(&self) -> &'static str;

    /// Returns the text that lists the suite's tests and their expected outcomes. See [`table`] for the format.
    fn list(&self) -> &'static str;

    /// Returns the path of the file that holds the list of tests, for error messages.
    fn path(&self) -> &'static str;

    /// Returns what the suite is built and run with.
    fn needs(&self) -> &'static [Need];

    /// Returns all tests, as listed by the suite itself.
    fn tests(&self) -> Result<Vec<String>>;

    /// Returns the name of the check that runs this test: by default, the test's own name. Tests that run in the same
    /// process share a check.
    fn check(&self, test: &'static str) -> String {
        test.to_owned()
    }

    /// Returns true if the tests need a cluster of three brokers.
    fn needs_cluster(&self) -> bool {
        false
    }

    /// Returns the phase in which the tests run.
    fn phase(&self) -> Phase {
        Phase::Busy
    }

    /// Returns the broker configuration that a check needs, and a name for that configuration. Checks that get the same
    /// name share one broker.
    fn broker(&self, check: &str) -> (&'static str, Layout);

    /// Runs the tests of one check, and returns the outcome of each test that reported one.
    fn run(&self, check_run: &CheckRun<'_>) -> Result<BTreeMap<String, Outcome>>;
}

/// Outcome of a test.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Outcome {
    Passed,
    /// A skip does not count as a pass, because suites skip tests of features that the broker does not advertise.
    Skipped,
    Failed,
}

/// Parameters of one check.
struct CheckRun<'a> {
    check: &'a str,
    address: &'a str,
    /// Directory for the files that the check writes.
    folder: PathBuf,
    limit: Duration,
    /// Number of brokers.
    brokers: usize,
    /// True if brokers are killed during the check.
    under_kills: bool,
    /// The errors of a kill that have interrupted tests, and how often each did.
    interruptions: Mutex<BTreeMap<&'static str, usize>>,
}

/// Returns the checks of one part of `cargo x test --all`.
pub fn entries(part: SystemPart) -> Result<Vec<Entry>> {
    let part_of = |entry: &Entry| match entry.name.split(' ').collect::<Vec<_>>()[..] {
        [_, "librdkafka", test, ..] if test.starts_with(|c: char| c.is_ascii_digit()) => SystemPart::Librdkafka,
        [_, suite, ..] if suite.starts_with("librdkafka") => SystemPart::LibrdkafkaVariants,
        _ => SystemPart::Suites,
    };
    Ok(all_entries()?.into_iter().filter(|entry| part_of(entry) == part).collect())
}

fn all_entries() -> Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for (number, suite) in (0..).zip(SUITES) {
        // Fetching and building a suite takes minutes, so each seed's slice has checks of only one.
        let sliced = if seed::get() % SUITES.len() as u64 == number { Tier::Slice } else { Tier::All };
        let entry = |name: &str, run| Entry::shared(format!("suite {} {name}", suite.name()), run).needs(suite.needs());
        entries.push(entry("has a complete list", list_is_complete).tier(sliced));
        let mut checks: BTreeMap<String, Tier> = BTreeMap::new();
        for row in rows(*suite)?.iter().filter(|row| can_run(row)) {
            // A test that is known to fail may hang until its time limit, and a racy one may fail by bad luck.
            let tier = checks.entry(suite.check(row.test)).or_insert(sliced);
            *tier = if row.verdict == Verdict::Pass { *tier } else { Tier::All };
        }
        entries.extend(checks.iter().map(|(check, tier)| entry(check, run).tier(*tier).in_phase(suite.phase())));
    }
    entries.push(librdkafka::certificates::entry().tier(Tier::All).needs(LIBRDKAFKA));
    entries.extend(librdkafka::logins::entries().map(|entry| entry.tier(Tier::All).needs(LIBRDKAFKA)));
    for check in UNDER_KILLS {
        let name = format!("suite {check}{KILLS_SUFFIX}");
        let needs = find(&name)?.0.needs();
        entries.push(Entry::isolated(name, run_under_kills).tier(Tier::All).needs(needs));
    }
    Ok(entries)
}

fn can_run(row: &Row) -> bool {
    !matches!(row.verdict, Verdict::KafkaFails | Verdict::NoBroker)
}

/// Returns the port of a suite's SASL listener. The port is cached, because several checks share the broker.
fn login_port(suite: &'static str) -> u16 {
    static PORTS: Mutex<BTreeMap<&str, u16>> = Mutex::new(BTreeMap::new());
    let mut ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    *ports.entry(suite).or_insert_with(|| port::free().unwrap_or(0))
}

fn rows(suite: &dyn Suite) -> Result<Vec<Row>> {
    table::read(suite.list()).with_context(|| suite.path())
}

/// Splits a name of the form `suite SUITE CHECK` into the suite and the check.
fn find(name: &str) -> Result<(&'static dyn Suite, &str)> {
    let mut words = name.splitn(3, ' ').skip(1);
    let (suite, check) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let suite = SUITES.iter().find(|it| it.name() == suite).with_context(|| format!("no suite {suite}"))?;
    Ok((*suite, check))
}

/// Checks that [`Suite::list`] names exactly the tests that the suite has. Otherwise, tests added by a new version of
/// the suite could go unnoticed.
fn list_is_complete(_: &Harness, name: &str) -> Result<String> {
    let (suite, _) = find(name)?;
    let rows = rows(suite)?;
    let tests = suite.tests()?;
    let unlisted: Vec<&String> = tests.iter().filter(|test| rows.iter().all(|row| row.test != test.as_str())).collect();
    let gone: Vec<&str> = rows.iter().map(|row| row.test).filter(|test| tests.iter().all(|it| it != test)).collect();
    if !unlisted.is_empty() || !gone.is_empty() {
        bail!("{}: not listed: {unlisted:?}; not in the suite: {gone:?}", suite.path());
    }
    let count = |verdict| rows.iter().filter(|row| row.verdict == verdict).count();
    Ok(format!(
        "{} tests should pass, {} do not pass yet, {} fail against Apache Kafka, {} need no broker",
        count(Verdict::Pass) + count(Verdict::Racy) + count(Verdict::Long),
        count(Verdict::NotYet),
        count(Verdict::KafkaFails),
        count(Verdict::NoBroker)
    ))
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    let (suite, check_name) = find(name)?;
    let rows: Vec<Row> = rows(suite)?.into_iter().filter(|row| suite.check(row.test) == check_name).collect();
    let (layout_name, layout) = suite.broker(check_name);
    let limit = rows.iter().filter(|row| can_run(row)).map(|row| row.limit).sum();
    let folder = harness.folder(name)?;
    let check = |target: &Target| {
        let brokers = if suite.needs_cluster() { 3 } else { 1 };
        let mut check_run = CheckRun {
            check: check_name,
            address: &target.address,
            folder,
            limit,
            brokers,
            under_kills: false,
            interruptions: Mutex::default(),
        };
        let against = harness.options.against;
        let faults = |outcomes: &BTreeMap<String, Outcome>| -> Vec<String> {
            rows.iter()
                .filter_map(|row| unexpected_outcome(row, outcomes.get(row.test), against, suite.path()))
                .collect()
        };
        let mut failures = faults(&suite.run(&check_run)?);
        let racy = rows.iter().any(Row::is_racy);
        let retry = racy && !failures.is_empty();
        if retry {
            delete_topics(&target.address, &rows)?;
            check_run.folder = harness.folder(name)?;
            failures = faults(&suite.run(&check_run)?);
        }
        failures.extend(target.ensure_running().err().map(|error| format!("{error:#}")));
        if !failures.is_empty() {
            bail!("{}\n{}", failures.join("\n"), check_run.last_output());
        }
        let not_yet = rows.iter().filter(|row| against == Kind::Ottla && row.verdict == Verdict::NotYet);
        let not_yet = not_yet.map(|row| format!("not yet: {} ({})", row.test, row.reason));
        let remarks: Vec<String> = retry.then(|| "passed on a retry".to_owned()).into_iter().chain(not_yet).collect();
        Ok(remarks.join(", "))
    };
    match suite.needs_cluster() {
        true => harness.with_cluster(layout_name, &layout, check),
        false => harness.with_broker(layout_name, layout, check),
    }
}

/// Runs a check of [`UNDER_KILLS`]. All its tests must pass.
fn run_under_kills(harness: &Harness, name: &str) -> Result<String> {
    let (suite, check) = find(name.trim_end_matches(KILLS_SUFFIX))?;
    let folder = harness.folder(name)?;
    let mut nodes = kills::start(harness.options.against, &folder.join("nodes"))?;
    let address = nodes.addresses();
    let check_run = CheckRun {
        check,
        address: &address,
        folder,
        limit: UNDER_KILLS_LIMIT,
        brokers: 3,
        under_kills: true,
        interruptions: Mutex::default(),
    };
    let (outcomes, kills) = kills::during(&mut nodes, || suite.run(&check_run))?;
    let tests = rows(suite)?.into_iter().filter(|row| suite.check(row.test) == check);
    let failed: Vec<&str> =
        tests.map(|row| row.test).filter(|test| outcomes.get(*test) != Some(&Outcome::Passed)).collect();
    if !failed.is_empty() {
        bail!("these tests did not pass: {failed:?}\n{}", check_run.last_output());
    }
    let errors = check_run.interruptions.into_inner().unwrap_or_else(PoisonError::into_inner);
    Ok(format!("brokers were killed {kills} times; tests were run again after {errors:?}"))
}

/// Deletes the topics whose names contain the name of a test, so that a second try does not find topics left by the
/// first.
fn delete_topics(address: &str, rows: &[Row]) -> Result<()> {
    let mut connection = Connection::open(address)?;
    let names: Vec<&str> = rows.iter().filter_map(|row| row.test.split_once('_')).map(|(_, name)| name).collect();
    let topics: BTreeSet<String> = state::partitions(&mut connection)?.into_keys().map(|(topic, _)| topic).collect();
    let leftovers = topics.iter().filter(|topic| names.iter().any(|name| topic.contains(name)));
    leftovers.into_iter().try_for_each(|topic| admin::delete(&mut connection, topic))
}

/// Returns an error message if a test's outcome is not the one that its `row` expects.
fn unexpected_outcome(row: &Row, outcome: Option<&Outcome>, against: Kind, path: &str) -> Option<String> {
    let must_pass = match row.verdict {
        Verdict::Pass | Verdict::Racy | Verdict::Long => true,
        Verdict::NotYet => against == Kind::Kafka,
        Verdict::KafkaFails | Verdict::NoBroker => return None,
    };
    let test = row.test;
    match outcome {
        Some(Outcome::Passed) if must_pass => None,
        Some(Outcome::Passed) => Some(format!("{test} passes now: change its verdict to pass ({path})")),
        _ if !must_pass => None,
        Some(Outcome::Skipped) => Some(format!("{test} was skipped, which does not count as passed")),
        Some(Outcome::Failed) => Some(format!("{test} failed")),
        None => Some(format!("{test} reported no result within {:?}", row.limit)),
    }
}

impl CheckRun<'_> {
    /// Runs a program until it ends or reaches the time limit, and returns its output. The working directory defaults
    /// to the check's folder.
    fn finish(&self, mut command: Command) -> Result<String> {
        if command.get_current_dir().is_none() {
            command.current_dir(&self.folder);
        }
        let process = Process::start(command, &self.log())?;
        process.wait(self.limit);
        process.kill();
        Ok(String::from_utf8_lossy(&std::fs::read(self.log())?).into_owned())
    }

    fn log(&self) -> PathBuf {
        self.folder.join("output")
    }

    /// Returns the last lines of the program's output, and the path of the full log.
    fn last_output(&self) -> String {
        let text = std::fs::read(self.log()).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<&str> = text.lines().collect();
        let end = lines.get(lines.len().saturating_sub(30)..).unwrap_or_default().join("\n");
        format!("{end}\n(full output: {})", self.log().display())
    }
}
