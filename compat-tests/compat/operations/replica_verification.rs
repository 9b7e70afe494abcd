//! Runs ReplicaVerificationTool, which fetches all replicas and compares them. Records are produced to three nodes:
//! first with all of them up, then with one killed, then with another stopped. Once all are back in sync, the replicas
//! must agree. The tool must also detect a batch that was altered on one replica.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use seed::Dice;

use super::harness::Harness;
use super::{Entry, Tier};
use crate::kit::cluster::IDS;
use crate::kit::process::Process;
use crate::kit::segments::segments;
use crate::kit::{Cluster, Layout, jars, programs};
use crate::raw::batch::update_crc;
use crate::raw::split_batches;
use crate::wait::{self, not_yet, ready_if};

const TOPICS: &str = "org.apache.kafka.tools.TopicCommand";
/// Time limit for a restarted node to rejoin the ISR, and for the tool to compare everything.
const TIMEOUT: Duration = Duration::from_secs(90);
/// Maximum attempts to run the tool. It is run again if it loses a replica's fetch response.
const ATTEMPTS: usize = 4;
const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];
/// Topics of this check with their number of partitions.
const WIDE: (&str, usize) = ("wide", 6);
const PAIRS: (&str, usize) = ("pairs", 3);
const OFFSETS: (&str, usize) = ("__consumer_offsets", 5);

pub fn entries() -> Vec<Entry> {
    vec![Entry::isolated("tools replicas", run).tier(Tier::All)]
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let layout = Layout::default().with("offsets.topic.num.partitions", &OFFSETS.1.to_string());
    let mut test = ReplicaTest {
        harness,
        cluster: Cluster::start(harness.options.against, &folder.join("nodes"), &layout)?,
        output: folder.join("output"),
    };
    let [a, b, c] = IDS;
    // Use small segments, so that the comparison spans several of them.
    let small = ["--config", "segment.bytes=1048576"];
    test.topics(
        &[&["--create", "--topic", WIDE.0, "--partitions", "6", "--replication-factor", "3"], &small[..]].concat(),
    )?;
    let pairs = ["--create", "--topic", PAIRS.0, "--replica-assignment", &format!("{a}:{b},{b}:{c},{c}:{a}")];
    test.topics(&[&pairs[..], &["--config", "min.insync.replicas=1"]].concat())?;
    test.load("while all run")?;
    test.cluster.kill(c)?;
    test.load("while one is dead")?;
    test.cluster.start_again(c)?;
    // Node `c` must rejoin the ISR before `a` stops, or the partition with replicas `c` and `a` would have no leader.
    test.all_in_sync()?;
    test.cluster.stop(a)?;
    test.load("while one is stopped")?;
    test.cluster.start_again(a)?;
    test.all_in_sync()?;
    let summary = test.check_equal()?;

    let offset = test.corrupt_first_batch(b)?;
    let lines = test.verify(|line| line.contains(": partition "))?;
    let line = lines.last().context("the tool printed nothing")?;
    let expected = format!("partition {}-0 has unmatched checksum at offset {offset};", WIDE.0);
    ensure!(
        line.contains(&expected) && line.contains(&format!("replica {b}'s")),
        "the tool did not report the altered batch; it printed: {line}"
    );
    Ok(format!("{summary}; a changed batch of one replica is detected"))
}

/// Three nodes, and the file with the tool's output.
struct ReplicaTest<'a> {
    harness: &'a Harness,
    cluster: Cluster,
    output: PathBuf,
}

impl ReplicaTest<'_> {
    /// Produces batches with every codec to all partitions, enough to fill several segments. Then consumes in a group,
    /// so that offsets are committed.
    fn load(&self, when: &str) -> Result<()> {
        let short: String = (0..100).map(|n| format!("{n}\t{when}\n")).collect();
        let long: String = (0..40_u64).map(|n| format!("{n}\t{}\n", incompressible(n))).collect();
        for (topic, partitions) in [WIDE, PAIRS] {
            for partition in 0..partitions {
                for (at, codec) in CODECS.iter().enumerate() {
                    let input = if at % CODECS.len() == partition % CODECS.len() { &long } else { &short };
                    let partition = partition.to_string();
                    self.kcat(
                        &["-P", "-t", topic, "-p", &partition, "-K", "\t", "-z", codec, "-X", "acks=all"],
                        input,
                    )?;
                }
            }
        }
        self.kcat(&["-G", "readers", "-e", "-c", "200", "-q", "-X", "auto.offset.reset=earliest", WIDE.0], "").map(drop)
    }

    fn all_in_sync(&self) -> Result<()> {
        wait::until(TIMEOUT, || {
            let behind = self.topics(&["--describe", "--under-replicated-partitions"])?;
            ready_if!(behind.trim().is_empty(), "partitions are still under-replicated: {behind}")
        })
    }

    /// Waits until the tool has compared everything up to all high watermarks, and checks that it reported no
    /// difference.
    fn check_equal(&self) -> Result<String> {
        let lines = self.verify(|line| line.contains(": max lag is 0 for "))?;
        let unexpected = lines
            .iter()
            .find(|line| !line.contains("verification process is started") && !line.contains(": max lag is "));
        ensure!(unexpected.is_none(), "replicas differ: {}", unexpected.map_or("", String::as_str));
        let count = WIDE.1 + PAIRS.1 + OFFSETS.1;
        let last = lines.last().context("the tool printed nothing")?;
        ensure!(
            last.ends_with(&format!(" among {count} partitions")),
            "not all {count} partitions were compared: {last}"
        );
        Ok(format!("the replicas of {count} partitions agree"))
    }

    /// Runs the tool over all topics until it prints a matching line, and returns all lines up to that one. The tool
    /// never ends by itself.
    ///
    /// The tool's threads write to maps that are not thread-safe, so a response is sometimes lost. In that case the
    /// tool is run again.
    fn verify(&self, is_last_line: impl Fn(&str) -> bool) -> Result<Vec<String>> {
        for _ in 0..ATTEMPTS {
            if let Some(lines) = self.verify_once(&is_last_line)? {
                return Ok(lines);
            }
        }
        bail!("the tool lost a response in all {ATTEMPTS} runs: {}", std::fs::read_to_string(&self.output)?)
    }

    /// Returns `None` if the tool lost a replica's response.
    fn verify_once(&self, is_last_line: impl Fn(&str) -> bool) -> Result<Option<Vec<String>>> {
        // Run the tool in a separate JVM, because its threads outlive its main method. With -ea it asserts that every
        // replica has responded for every partition.
        let mut java = jars::ensure()?.java(256, "ERROR");
        java.args(["-ea", "org.apache.kafka.tools.ReplicaVerificationTool"])
            .args(["--broker-list", &self.cluster.addresses(), "--time", "-2"])
            .args(["--report-interval-ms", "200", "--max-wait-ms", "100"]);
        // Clear the output of an earlier run.
        std::fs::write(&self.output, "")?;
        let process = Process::start(java, &self.output)?;
        wait::until(TIMEOUT, || {
            let text = std::fs::read_to_string(&self.output)?;
            let mut lines = Vec::new();
            // Skip a last line without a newline, because the tool may still be writing it.
            for line in text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
                lines.push(line.to_owned());
                if is_last_line(line) {
                    return Ok(Some(lines));
                }
                if line.contains("AssertionError: fetched ") {
                    return Ok(None);
                }
            }
            process.ensure_running()?;
            Err(not_yet(format!("waiting for the tool, which printed:\n{text}")))
        })
    }

    /// Stops node `id`, changes a byte of the first batch in its replica, and restarts it. The CRC is updated to match,
    /// so only a comparison of replicas can detect the change. Returns the batch's last offset.
    fn corrupt_first_batch(&mut self, id: i32) -> Result<i64> {
        let node = self.cluster.broker(id)?.node().clone();
        self.cluster.stop(id)?;
        let partition = format!("{}-0", WIDE.0);
        let dir = node.log_dirs().into_iter().map(|dir| dir.join(&partition)).find(|dir| dir.is_dir());
        let (_, path) = segments(&dir.context("no such replica")?)?.pop_first().context("no segment")?;
        let mut bytes = std::fs::read(&path)?;
        let first = split_batches(&bytes).next().context("the first segment has no batch")?;
        let (last_offset, length) = (first.base + first.offsets - 1, first.bytes.len());
        let batch = bytes.get_mut(..length).context("the first batch is incomplete")?;
        // Flip a bit in the last byte of the last value; only the header count follows it.
        *batch.iter_mut().nth_back(1).context("the first batch is empty")? ^= 1;
        update_crc(batch);
        std::fs::write(&path, &bytes)?;
        self.cluster.start_again(id)?;
        self.all_in_sync()?;
        Ok(last_offset)
    }

    fn topics(&self, args: &[&str]) -> Result<String> {
        let addresses = self.cluster.addresses();
        let args = [&["--bootstrap-server", &addresses], args].concat();
        self.harness.tools.run(TOPICS, &args)?.ok().with_context(|| format!("{TOPICS} {args:?}"))
    }

    fn kcat(&self, args: &[&str], input: &str) -> Result<String> {
        programs::kcat(&self.cluster.addresses(), args, input.as_bytes())?
            .ok()
            .with_context(|| format!("kcat {args:?}"))
    }
}

/// Returns 10,000 characters that no codec compresses well.
fn incompressible(seed: u64) -> String {
    let bytes = Dice::new(seed).bytes(10_000);
    bytes.into_iter().map(|byte| char::from(b'!' + byte % 90)).collect()
}
