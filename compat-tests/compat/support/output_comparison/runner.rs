//! Runs the commands of a script against one broker or cluster, and normalizes their outputs for the comparison.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::mpsc::Receiver;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use regex::Regex;

use super::super::harness::Target;
use crate::kit::{Cluster, Output, Tools, programs, stopwatch};
use crate::raw::Connection;
use crate::raw::record::{BatchOptions, Codec, NewRecord};
use crate::raw::transaction::TransactionalProducer;
use crate::schema;
use crate::wait::{self, ready_if};

/// Kafka's tools: the name used in scripts, the main class, and the option for the broker's address.
const TOOLS: &[(&str, &str, &str)] = &[
    ("topics", "org.apache.kafka.tools.TopicCommand", "--bootstrap-server"),
    ("configs", "org.apache.kafka.tools.ConfigCommand", "--bootstrap-server"),
    ("offsets", "org.apache.kafka.tools.GetOffsetShell", "--bootstrap-server"),
    ("delete-records", "org.apache.kafka.tools.DeleteRecordsCommand", "--bootstrap-server"),
    ("log-dirs", "org.apache.kafka.tools.LogDirsCommand", "--bootstrap-server"),
    ("api-versions", "org.apache.kafka.tools.BrokerApiVersionsCommand", "--bootstrap-server"),
    ("perf", "org.apache.kafka.tools.ProducerPerformance", "--bootstrap-server"),
    ("verifiable", "org.apache.kafka.tools.VerifiableProducer", "--bootstrap-server"),
    ("consume", "org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server"),
    ("transactions", "org.apache.kafka.tools.TransactionsCommand", "--bootstrap-server"),
    ("groups", "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", "--bootstrap-server"),
    ("share-groups", "org.apache.kafka.tools.consumer.group.ShareGroupCommand", "--bootstrap-server"),
    ("share-consume", "org.apache.kafka.tools.consumer.ConsoleShareConsumer", "--bootstrap-server"),
    ("streams-groups", "org.apache.kafka.tools.streams.StreamsGroupCommand", "--bootstrap-server"),
    ("all-groups", "org.apache.kafka.tools.GroupsCommand", "--bootstrap-server"),
    ("reassign", "org.apache.kafka.tools.reassign.ReassignPartitionsCommand", "--bootstrap-server"),
    ("acls", "org.apache.kafka.tools.AclCommand", "--bootstrap-server"),
    ("elect", "org.apache.kafka.tools.LeaderElectionCommand", "--bootstrap-server"),
    ("quorum", "org.apache.kafka.tools.MetadataQuorumCommand", "--bootstrap-server"),
    ("features", "org.apache.kafka.tools.FeatureCommand", "--bootstrap-server"),
    // If the third field is empty, the script passes the address option itself, with `{brokers}` or `{controllers}` as
    // its value.
    ("cluster", "org.apache.kafka.tools.ClusterTool", ""),
    ("reassign-by", "org.apache.kafka.tools.reassign.ReassignPartitionsCommand", ""),
    ("elect-by", "org.apache.kafka.tools.LeaderElectionCommand", ""),
    ("quorum-by", "org.apache.kafka.tools.MetadataQuorumCommand", ""),
    ("features-by", "org.apache.kafka.tools.FeatureCommand", ""),
    ("configs-by", "org.apache.kafka.tools.ConfigCommand", ""),
    ("consumer-perf", "org.apache.kafka.tools.ConsumerPerformance", "--bootstrap-server"),
];

/// Patterns for values that differ in every run (times, durations, random ids), each with its replacement.
const VOLATILE: &[(&str, &str)] = &[
    (r"adminclient-\d+", "adminclient"),
    (r"TopicId: [A-Za-z0-9_-]{22}", "TopicId: ID"),
    (r"\b1[78][0-9]{11}\b", "TIME"),
    (r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d[.,]\d+", "TIME"),
    // The progress that ProducerPerformance prints every five seconds.
    (r"(?m)^\d+ records sent, .* ms max latency\.\n", ""),
    (r"(records sent, ).*", "$1 FIGURES"),
    (
        r"(?m)^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d:\d+, .*?, ([0-9.]+), [0-9.]+, (\d+), [0-9.]+, .*",
        "TIME: $1 MB, $2 records",
    ),
    (r#""(avg_throughput|target_throughput)":[-0-9.E]+"#, "FIGURES"),
    (r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}", "UUID"),
];

/// Expected differences in the output of group commands: client-generated member ids, and column padding. The padding
/// depends on the lengths of ids and ports.
/// Only Ottla's coordinators know the lag in seconds, which is the sixth column of `ottla group describe`.
const GROUP_DIFFERENCES: &[(&str, &str)] = &[
    (r"(?m)(^| )[A-Za-z0-9_-]{22}( |$)", "${1}UUID${2}"),
    (r" +", " "),
    (r"(?m)^(\S+ \d+ [-\d]+ [-\d]+ [-\d]+) (at least )?[-\d]+ (\S+)$", "${1} SECONDS ${3}"),
    (r"(?m)^(missing: the )?lag in seconds.*\n", ""),
];

/// Expected differences in the output of transaction commands: durations, and padding.
const TRANSACTION_DIFFERENCES: &[(&str, &str)] = &[(r" +", " "), (r"([a-z] \t\d+ \tTIME \t)\d+", "${1}DURATION")];

/// Expected differences between clusters: the state of the quorum (leader, epochs, offsets, lag), the order of broker
/// addresses, generated group ids, and padding.
const CLUSTER_DIFFERENCES: &[(&str, &str)] = &[
    (r"(?m)^(LeaderId|LeaderEpoch|HighWatermark|MaxFollowerLag|MaxFollowerLagTimeMs): +\d+", "$1: NUMBER"),
    (r"(?m)^\d+(\s+\S+)\s+\d+\s+\d+\s+\S+\s+\S+\s+(Leader|Follower|Observer)", "NODE$1 $2"),
    (r"Epoch: \d+", "Epoch: NUMBER"),
    // The id of the active controller.
    (r"Local controller \d+", "Local controller NUMBER"),
    (r"ADDRESS-\d,ADDRESS-\d,ADDRESS-\d", "BROKERS"),
    (r"console-consumer-\d+", "console-consumer-NUMBER"),
    (r" +", " "),
];

const HOUR_MS: i64 = 3_600_000;
/// Time limit of the `await` and `ended` commands. It is long enough for a session to time out.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs script commands against one broker or cluster, and tracks the console consumers that they start.
pub struct ScriptRunner<'a> {
    tools: &'a Tools,
    target: &'a Target,
    dir: PathBuf,
    members: Mutex<BTreeMap<String, Receiver<Output>>>,
}

impl<'a> ScriptRunner<'a> {
    pub fn new(tools: &'a Tools, target: &'a Target, dir: PathBuf) -> Self {
        Self { tools, target, dir, members: Mutex::default() }
    }

    /// Runs a command, and returns its normalized output. Output lines that match a pattern in `ignored` are dropped.
    ///
    /// # Errors
    /// The command cannot be run, or the broker has exited.
    pub fn output(&self, script_line: &str, ignored: &[Regex]) -> Result<String> {
        // Fail early if the broker has exited, because the tools would retry for minutes.
        self.target.ensure_running()?;
        let output = self.run(script_line).with_context(|| format!("`{script_line}`"))?;
        let text = format!("exit {}\n{}{}", output.status, output.stdout, output.stderr);
        let mut text = text.replace(&self.dir.display().to_string(), "FOLDER");
        for (value, replacement) in &self.target.local {
            text = text.replace(value.as_str(), replacement);
        }
        let is_cluster = self.target.cluster.is_some();
        let is_any = |commands: &[&str]| commands.iter().any(|command| script_line.contains(command));
        let is_group_command = is_any(&["groups ", "--group", "ottla group "]);
        let is_transactions = is_any(&["transactions ", "ottla txn "]);
        let is_acls = script_line.starts_with("acls ");
        let [everywhere, in_groups, in_transactions, in_clusters] = volatile()?;
        let more = in_groups.iter().filter(|_| is_group_command).chain(in_clusters.iter().filter(|_| is_cluster));
        let more = more.chain(in_transactions.iter().filter(|_| is_transactions));
        for (pattern, replacement) in everywhere.iter().chain(more) {
            text = pattern.replace_all(&text, *replacement).into_owned();
        }
        let kept =
            text.lines().map(str::trim_end).filter(|it| !ignored.iter().any(|difference| difference.is_match(it)));
        let kept = kept.map(|it| {
            if script_line.contains("log-dirs ") && it.starts_with('{') { sort_directories(it) } else { it.to_owned() }
        });
        let kept: Vec<String> = kept.collect();
        let kept = kept.iter().map(String::as_str);
        // Drop stack traces, which depend on the tool's code. Sort the log lines, because partitions are logged in an
        // undefined order.
        let (mut logged, mut printed): (Vec<&str>, Vec<&str>) =
            kept.filter(|it| !it.starts_with("\tat ")).partition(|it| it.starts_with("TIME "));
        logged.sort_unstable();
        // Sort the output if its order is undefined. This applies to groups, members, producers and ACLs, and to
        // records that come from several partitions.
        if is_group_command || is_transactions || is_acls || is_cluster {
            printed.sort_unstable();
        }
        let text = [printed, logged].concat().join("\n");
        Ok(if is_cluster { text.lines().map(sort_isr).collect::<Vec<_>>().join("\n") } else { text })
    }

    fn run(&self, line: &str) -> Result<Output> {
        let line = line.replace("{dir}", &self.dir.display().to_string()).replace("{brokers}", &self.target.address);
        let line = self.target.log_dir_prefix().map_or(line.clone(), |data| line.replace("{data}", &data));
        let line = self.cluster().map_or(line.clone(), |it| line.replace("{controllers}", &it.controllers()));
        let (tool, rest) = line.split_once(' ').unwrap_or((&line, ""));
        let name_and_rest = || rest.split_once(' ').with_context(|| format!("usage: {tool} NAME ..."));
        let silent = Output { status: 0, stdout: String::new(), stderr: String::new() };
        match tool {
            "file" => {
                let (name, text) = name_and_rest()?;
                std::fs::write(self.dir.join(name), text)?;
                Ok(silent)
            }
            "save" => {
                let (name, command) = name_and_rest()?;
                let output = self.run(command)?;
                std::fs::write(self.dir.join(name), output.stdout.trim())?;
                Ok(output)
            }
            "member" | "share-member" => {
                let (name, words) = name_and_rest()?;
                let (main, words) = self.words(&tool.replace("member", "consume"), words)?;
                let words: Vec<&str> = words.iter().map(String::as_str).collect();
                self.members().insert(name.to_owned(), self.tools.begin(main, &words)?);
                Ok(silent)
            }
            "ended" => {
                let member = self.members().remove(rest).with_context(|| format!("no member {rest}"))?;
                member.recv_timeout(TIMEOUT).context("the consumer did not exit in time")
            }
            "await" => {
                let (pattern, command) = name_and_rest()?;
                let pattern = Regex::new(pattern)?;
                wait::until(TIMEOUT, || {
                    let output = self.run(command)?;
                    let (stdout, stderr) = (&output.stdout, &output.stderr);
                    ready_if!(pattern.is_match(stdout), "the output does not match the pattern:\n{stdout}{stderr}")?;
                    Ok(output)
                })
            }
            "ottla" => {
                let address = ["--bootstrap-server", self.target.address.as_str()];
                programs::ottla(&rest.split_whitespace().chain(address).collect::<Vec<_>>(), b"")
            }
            "request" => {
                let (key, rest) = name_and_rest()?;
                let (version, json) = rest.split_once(' ').context("usage: request KEY VERSION JSON")?;
                let connection = &mut Connection::open(&self.target.address)?;
                let response =
                    schema::json::call(connection, key.parse()?, version.parse()?, &serde_json::from_str(json)?)?;
                Ok(Output { stdout: response.lines().join("\n"), ..silent })
            }
            "produce" => self.produce(rest),
            "transaction" => self.write_transaction(rest).map(|()| silent),
            "kill" | "stop" | "start" => {
                let mut cluster = self.cluster().with_context(|| format!("`{tool}` needs a cluster"))?;
                let id = rest.parse()?;
                match tool {
                    "kill" => cluster.kill(id)?,
                    "stop" => cluster.stop(id)?,
                    _ => cluster.start_again(id)?,
                }
                // Wait for the metadata to reflect the change, so that no request goes to a broker that is being
                // fenced.
                cluster.wait_for_brokers()?;
                Ok(silent)
            }
            _ => {
                let (main, words) = self.words(tool, rest)?;
                self.tools.run(main, &words.iter().map(String::as_str).collect::<Vec<_>>())
            }
        }
    }

    fn cluster(&self) -> Option<std::sync::MutexGuard<'_, Cluster>> {
        self.target.cluster.as_ref().map(|it| it.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the main class of a tool, and its arguments, starting with the broker's address.
    fn words(&self, tool: &str, rest: &str) -> Result<(&'static str, Vec<String>)> {
        let (_, main, flag) =
            TOOLS.iter().find(|(name, ..)| *name == tool).with_context(|| format!("no tool {tool}"))?;
        let address = if flag.is_empty() { &[][..] } else { &[*flag, self.target.address.as_str()] };
        let words = address.iter().copied().chain(rest.split_whitespace());
        Ok((main, words.map(str::to_owned).collect()))
    }

    fn produce(&self, words: &str) -> Result<Output> {
        let words: Vec<&str> = words.split_whitespace().collect();
        let [topic, partition, count, codec @ ..] = words.as_slice() else { bail!("produce TOPIC PARTITION COUNT") };
        let input: String = (0..count.parse::<u32>()?).map(|n| format!("key-{n}\tvalue-{n}\n")).collect();
        let codec = codec.first().copied().unwrap_or("none");
        // Scripts compare log sizes, which depend on batching. Set `linger.ms` high enough to get a single batch, even
        // on a busy machine.
        let linger = ["-X", "linger.ms=300"];
        let args =
            [&["-P", "-t", topic, "-p", partition, "-K", "\t", "-H", "who=script", "-z", codec], &linger[..]].concat();
        let mut printed = programs::kcat(&self.target.address, &args, input.as_bytes())?;
        if printed.status == 0 && self.target.cluster.is_some() {
            // Drop kcat's warnings about nodes that are down and about failed connections.
            printed.stderr.clear();
        }
        Ok(printed)
    }

    /// Writes a transaction of two records. They are backdated by an hour, because tools report only old transactions
    /// as hanging.
    fn write_transaction(&self, words: &str) -> Result<()> {
        let words: Vec<&str> = words.split_whitespace().collect();
        let [id, topic, end] = words.as_slice() else { bail!("usage: transaction ID TOPIC END") };
        let mut connection = Connection::open(&self.target.address)?;
        let mut producer = TransactionalProducer::new(&mut connection, id)?;
        let timestamp = i64::try_from(stopwatch::now_ms())? - HOUR_MS;
        let records = vec![NewRecord { timestamp, key: b"key".to_vec(), value: None }; 2];
        let options = BatchOptions { codec: Codec::None, producer: None, is_transactional: true };
        if *end == "hanging" {
            producer.write_hanging(&mut connection, topic, &records, options)?;
        } else {
            producer.write(&mut connection, topic, &records, options)?;
        }
        match *end {
            "commit" | "abort" => producer.end(&mut connection, *end == "commit"),
            "open" | "hanging" => Ok(()),
            _ => bail!("a transaction cannot end with {end}"),
        }
    }

    fn members(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, Receiver<Output>>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Sorts the in-sync replicas in a line of a topic's description: their order has no meaning.
pub fn sort_isr(line: &str) -> String {
    let sorted = |field: &str| {
        let Some(ids) = field.strip_prefix("Isr: ") else { return field.to_owned() };
        let mut ids: Vec<&str> = ids.trim().split(',').collect();
        ids.sort_unstable();
        format!("Isr: {}", ids.join(","))
    };
    line.split('\t').map(sorted).collect::<Vec<_>>().join("\t")
}

/// Patterns with their replacements.
type Patterns = Vec<(Regex, &'static str)>;

/// Returns the patterns for all outputs, for groups, for transactions, and for clusters.
fn volatile() -> Result<&'static [Patterns; 4]> {
    static PATTERNS: OnceLock<Result<[Patterns; 4], regex::Error>> = OnceLock::new();
    let read = |rows: &[(&str, &'static str)]| -> Result<Patterns, regex::Error> {
        rows.iter().map(|(it, replacement)| Ok((Regex::new(it)?, *replacement))).collect()
    };
    let patterns = PATTERNS.get_or_init(|| {
        Ok([read(VOLATILE)?, read(GROUP_DIFFERENCES)?, read(TRANSACTION_DIFFERENCES)?, read(CLUSTER_DIFFERENCES)?])
    });
    patterns.as_ref().map_err(|error| anyhow::anyhow!("{error}"))
}

/// Sorts the directories in the output of LogDirsCommand. The tool prints them in hash map order, which depends on
/// their paths.
fn sort_directories(json: &str) -> String {
    let Ok(mut printed) = serde_json::from_str::<serde_json::Value>(json) else { return json.to_owned() };
    let brokers = printed["brokers"].as_array_mut().into_iter().flatten();
    let mut lines = Vec::new();
    for broker in brokers {
        let mut dirs = broker["logDirs"].take();
        if let Some(dirs) = dirs.as_array_mut() {
            dirs.sort_by_key(|dir| dir["logDir"].to_string());
            lines.extend(dirs.iter().map(|dir| format!("{}: {dir}", broker["broker"])));
        }
    }
    lines.push(printed.to_string());
    lines.join("\n")
}
