//! The check `command line in trouble`: with a node frozen, and with partitions offline, every command that reads
//! prints what can be known within `--timeout`, and says what is missing.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::Entry;
use super::harness::Harness;
use crate::kit::broker::Kind;
use crate::kit::cluster::Cluster;
use crate::kit::properties::Layout;
use crate::kit::tools::Output;
use crate::kit::{Stopwatch, programs};
use crate::pause;
use crate::raw::transaction::Transactional;
use crate::raw::{Connection, admin};
use crate::wait::{self, not_yet};

/// The time limit for a state of the cluster.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The names of groups and transactional ids. Their hashes are consecutive, so each has a coordinator of its own.
const NAMES: [&str; 3] = ["id-a", "id-b", "id-c"];
/// The commands without `--dry-run` that do not just read a cluster.
const NOT_READING: [&str; 10] = [
    "mirror delete",
    "mirror pause",
    "mirror promote",
    "mirror resume",
    "produce",
    "partition verify",
    "check-config",
    "log dump",
    "log verify",
    "profile list",
];

/// What a command must say about its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// Nothing is missing.
    Complete,
    /// Values are missing, and the exit code is 0.
    Details,
    /// Something is missing, and the exit code is 1.
    Entries,
    /// Nothing is missing, and the exit code is 1.
    Failure,
}
use Expected::{Complete, Details, Entries, Failure};

/// Each command, a text that it must print, and what it must say if a node is frozen and if that node is down. `LIVE`
/// and `LOST` stand for names whose coordinator is a healthy node and the other one. `GOOD` and `BAD` are such nodes.
const COMMANDS: &[(&str, &str, [Expected; 2])] = &[
    ("acl list", "User:alice", [Complete; 2]),
    ("acl why User:alice Read topic:other", "allowed", [Complete; 2]),
    ("audit", "complete", [Complete; 2]),
    ("broker can-stop GOOD", "would be offline", [Failure; 2]),
    ("broker list", "rack-BAD", [Details, Complete]),
    ("client list", "User:ANONYMOUS", [Entries, Complete]),
    ("cluster features list", "metadata.version", [Complete; 2]),
    ("cluster health --max-disk-usage 100", "broker BAD", [Entries, Failure]),
    ("cluster id", "", [Complete; 2]),
    ("cluster quorum", "leader", [Complete; 2]),
    ("cluster traffic", "User:ANONYMOUS", [Entries, Complete]),
    ("config diff --topic spread", "retention.ms", [Complete; 2]),
    ("config get --broker GOOD --broker BAD node.id", "broker GOOD", [Entries; 2]),
    ("config list", "retention.ms", [Entries, Details]),
    ("consume spread --from earliest --until end", "record", [Entries; 2]),
    ("export", "retention.ms", [Complete; 2]),
    ("group describe", "LIVE", [Entries; 2]),
    ("group describe LIVE --events", "LIVE", [Details; 2]),
    ("group describe LOST LIVE", "LIVE", [Entries; 2]),
    ("group describe LOST", "", [Failure; 2]),
    ("group list --lag", "LIVE", [Entries; 2]),
    ("migrate check", "broker BAD", [Failure; 2]),
    ("mirror describe none", "no mirror none", [Failure; 2]),
    ("mirror list", "", [Complete; 2]),
    ("partition list", "spread", [Complete; 2]),
    ("quota list", "alice", [Complete; 2]),
    ("rule list", "", [Complete; 2]),
    ("schema check s /dev/stdin --type avro", "no schema registry", [Failure; 2]),
    ("schema config s", "no schema registry", [Failure; 2]),
    ("schema diff s", "no schema registry", [Failure; 2]),
    ("schema export", "no schema registry", [Failure; 2]),
    ("schema get s", "no schema registry", [Failure; 2]),
    ("schema list", "no schema registry", [Failure; 2]),
    // Tokens need a login, which is refused whatever the state of the cluster.
    ("token list", "DELEGATION_TOKEN", [Failure; 2]),
    ("topic describe spread --producers", "retention.ms", [Details; 2]),
    ("topic list", "spread", [Details; 2]),
    ("topic list --unused 1s", "", [Entries; 2]),
    ("txn blocking", "", [Entries; 2]),
    ("txn describe LOST LIVE", "LIVE", [Entries; 2]),
    ("txn hanging", "", [Entries; 2]),
    ("txn list", "LIVE", [Entries; 2]),
    ("txn producers spread", "spread", [Entries; 2]),
    ("user list", "alice", [Complete; 2]),
];

pub fn entries() -> Vec<Entry> {
    vec![Entry::isolated("command line in trouble", run).needs(&[]).bounding_time()]
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    ensure_all_commands_are_listed()?;
    let settings = [
        // The frozen node is never fenced, so it keeps its partitions and its groups.
        ("broker.session.timeout.ms", "3600000"),
        ("offsets.topic.num.partitions", "3"),
        ("offsets.topic.replication.factor", "1"),
        ("transaction.state.log.num.partitions", "3"),
        ("transaction.state.log.replication.factor", "1"),
        ("transaction.state.log.min.isr", "1"),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ];
    let layout = settings.iter().fold(Layout::default(), |layout, (key, value)| layout.with(key, value));
    let mut cluster = Cluster::start(Kind::Ottla, &harness.folder(name)?, &layout)?;
    let all = cluster.addresses();
    fill(&cluster)?;

    // The worst node to lose is the active controller, and the first of the bootstrap addresses.
    let bad = until(&all, "cluster quorum", |quorum| quorum["leader"].as_i64())?;
    let groups = until(&all, "group describe", |described| described["groups"].as_array().cloned())?;
    let transactions = until(&all, "txn list", |listed| listed["transactions"].as_array().cloned())?;
    let bad_id = i32::try_from(bad)?;
    let addresses = format!("{},{all}", cluster.broker(bad_id)?.address());
    let mut walk = Walk { addresses, bad, groups, transactions, timeout: harness.allow(Duration::from_secs(2)) };

    cluster.broker(bad_id)?.process().pause();
    until(&walk.addresses, "cluster quorum", |quorum| quorum["leader"].as_i64().filter(|leader| *leader != bad))?;
    let frozen = walk.all(0).context("with a frozen node");
    cluster.broker(bad_id)?.process().resume();
    let frozen = frozen?;

    let caught_up = |node: &Value| node["id"] == bad && node["lag"] == 0;
    until(&all, "cluster quorum", |quorum| quorum["nodes"].as_array()?.iter().any(caught_up).then_some(()))?;
    cluster.stop(bad_id)?;
    cluster.wait_for_brokers()?;
    walk.timeout /= 2;
    let offline = walk.all(1).context("with partitions offline")?;
    let health = ottla(&walk.addresses, "cluster health", b"")?.stdout;
    let first = format!("broker {bad}: is down (fenced): 3 partitions have no leader, 1 topic is under-replicated;");
    ensure!(health.starts_with(&first) && !health.contains("topic copied"), "the cause should come first: {health}");
    cluster.end(false)?;
    let (count, frozen, offline) = (COMMANDS.len(), frozen.as_millis(), offline.as_millis());
    Ok(format!("{count} commands took at most {frozen} ms with a node frozen, {offline} ms with partitions offline"))
}

/// Fails if a new command is missing from [`COMMANDS`]. Commands that change something have `--dry-run`.
fn ensure_all_commands_are_listed() -> Result<()> {
    let schemas: Value = serde_json::from_str(include_str!("../../../docs/json-schemas.json"))?;
    for command in schemas["commands"].as_object().context("no commands")?.keys() {
        let is_listed =
            COMMANDS.iter().any(|(line, ..)| line.starts_with(command)) || NOT_READING.contains(&&**command);
        let help: Vec<&str> = command.split(' ').chain(["--help"]).collect();
        ensure!(is_listed || programs::ottla(&help, b"")?.stdout.contains("--dry-run"), "`{command}` is not checked");
    }
    Ok(())
}

/// Gives each node a partition with a record, a group and a transactional id.
fn fill(cluster: &Cluster) -> Result<()> {
    let mut lines = [
        "topic create spread -p 3 -r 1 --config retention.ms=1d",
        "topic create copied -p 1 -r 3",
        "acl add --allow-principal User:alice --operation Read --topic other",
        "quota set --user alice producer_byte_rate=1000000",
        "user set alice --password secret",
    ]
    .map(str::to_owned)
    .to_vec();
    lines.extend((0..3).map(|partition| format!("produce spread -p {partition}")));
    lines.extend(NAMES.map(|group| format!("group seek {group} spread --to-earliest")));
    for line in lines {
        let output = ottla(&cluster.addresses(), &line, b"record\n")?;
        ensure!(output.status == 0, "`{line}` failed: {}{}", output.stdout, output.stderr);
    }
    let mut connections: Vec<_> = cluster.running().map(|it| Connection::open(&it.address())).collect::<Result<_>>()?;
    for id in NAMES {
        let since = Stopwatch::start();
        admin::wait_for_transaction_coordinator(&mut connections[0], id)?;
        let init = Transactional::init(id, 60_000);
        while !connections.iter_mut().any(|it| it.call(4, &init).is_ok_and(|response| response.error_code == 0)) {
            ensure!(since.left_of(TIMEOUT).is_some(), "no coordinator accepts {id}");
            pause::short();
        }
    }
    Ok(())
}

fn ottla(addresses: &str, line: &str, input: &[u8]) -> Result<Output> {
    programs::ottla(&line.split_whitespace().chain(["-b", addresses]).collect::<Vec<_>>(), input)
}

/// Repeats a command until it succeeds, and `find` finds something in its JSON.
fn until<T>(addresses: &str, line: &str, find: impl Fn(&Value) -> Option<T>) -> Result<T> {
    wait::until(TIMEOUT, || {
        let output = ottla(addresses, &format!("{line} --json --timeout 10s"), b"")?;
        let found = serde_json::from_str(&output.stdout).ok().filter(|_| output.status == 0).and_then(|it| find(&it));
        found.ok_or_else(|| not_yet(format!("`{line}` still prints {}{}", output.stdout, output.stderr)))
    })
}

/// A walk over all commands.
struct Walk {
    addresses: String,
    /// The node in trouble.
    bad: i64,
    groups: Vec<Value>,
    transactions: Vec<Value>,
    timeout: Duration,
}

impl Walk {
    /// Runs all commands side by side, as text and as JSON. Returns the longest time.
    fn all(&self, state: usize) -> Result<Duration> {
        let results: Vec<Result<Duration>> = std::thread::scope(|scope| {
            let runs = COMMANDS.iter().flat_map(|command| [(command, false), (command, true)]);
            let runs = runs.map(|((line, text, expected), is_json)| {
                scope.spawn(move || self.one(line, text, expected[state], is_json))
            });
            runs.collect::<Vec<_>>().into_iter().map(|run| run.join().ok().context("a thread panicked")?).collect()
        });
        let errors: Vec<String> = results.iter().filter_map(|it| Some(format!("{:#}", it.as_ref().err()?))).collect();
        ensure!(errors.is_empty(), "{}", errors.join("\n"));
        Ok(results.into_iter().flatten().max().unwrap_or_default())
    }

    fn one(&self, line: &str, text: &str, expected: Expected, is_json: bool) -> Result<Duration> {
        let (entries, key) =
            if line.starts_with("txn") { (&self.transactions, "transactional_id") } else { (&self.groups, "name") };
        let find = |is_lost| entries.iter().find(|it| (it["coordinator"] == self.bad) == is_lost);
        let (live, lost) = find(false).zip(find(true)).context("each node should be a coordinator")?;
        let fill_in = |text: &str| {
            let text = text.replace("GOOD", &live["coordinator"].to_string()).replace("BAD", &self.bad.to_string());
            let name = |entry: &Value| entry[key].as_str().unwrap_or_default().to_owned();
            text.replace("LIVE", &name(live)).replace("LOST", &name(lost))
        };
        let json = if is_json { "--json" } else { "" };
        let line = format!("{} --timeout {}ms {json}", fill_in(line), self.timeout.as_millis());
        let since = Stopwatch::start();
        let Output { status, stdout, stderr } = ottla(&self.addresses, &line, br#"{"type":"int"}"#)?;
        let took = since.elapsed();

        // `consume` has no JSON object to add a field to.
        let is_marked = match is_json && !line.starts_with("consume") {
            true => serde_json::from_str::<Value>(&stdout)?["missing"][0]["reason"].is_string(),
            false => stderr.lines().any(|line| line.starts_with("missing: ")),
        };
        let found = match (status, is_marked) {
            (0, false) => Complete,
            (0, true) => Details,
            (_, true) => Entries,
            (_, false) => Failure,
        };
        let all = format!("{stdout}{stderr}");
        let shown = if found == Failure { &all } else { &stdout };
        ensure!(found == expected && shown.contains(&fill_in(text)), "`{line}`: {found:?}, not {expected:?}: {all}");
        ensure!(!all.contains("does not exist"), "`{line}` takes what it cannot reach for absent: {all}");
        ensure!(!all.contains("total lag: 2") && !all.contains("\"total_lag\":2"), "`{line}` has a partial sum: {all}");
        ensure!(took < self.timeout, "`{line}` took {took:?}");
        Ok(took)
    }
}
