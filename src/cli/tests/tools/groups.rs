//! `ottla consume --group`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write as _;
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tools::queries::{Options, described_groups};

/// Time limit for each state that a test waits for.
const TIMEOUT_MS: u64 = 60_000;

pub struct Test {
    dir: tempfile::TempDir,
    pub address: String,
}

/// A running `ottla consume`.
pub struct Member {
    process: Child,
    output: PathBuf,
}

impl Member {
    /// Returns the values that the member has printed.
    fn printed(&self) -> Vec<u32> {
        fs::read_to_string(&self.output).unwrap().lines().map(|line| line.parse().unwrap()).collect()
    }

    /// Sends a signal, waits for the process to exit, and returns its exit code. Returns `None` after SIGKILL.
    pub fn end(&mut self, signal: Signal) -> Option<i32> {
        kill_process(Pid::from_child(&self.process), signal).unwrap();
        self.process.wait().unwrap().code()
    }
}

impl Test {
    pub fn ottla(&self, arguments: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
        command.args(arguments.split_whitespace()).args(["--bootstrap-server", &self.address]);
        command
    }

    fn join(&self, name: &str, options: &str) -> Member {
        self.spawn(name, &format!("consume orders --group readers --from-beginning {options}"))
    }

    pub fn spawn(&self, name: &str, arguments: &str) -> Member {
        let output = self.dir.path().join(name);
        let process = self.ottla(arguments).stdout(File::create(&output).unwrap()).spawn().unwrap();
        Member { process, output }
    }

    /// Produces `values`, spread round-robin over the partitions.
    pub fn produce(&self, values: Range<u32>) {
        for partition in 0..4 {
            let mut command = self.ottla(&format!("produce orders --partition {partition}"));
            let mut process = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
            let lines: String = values.clone().filter(|it| it % 4 == partition).map(|it| format!("{it}\n")).collect();
            process.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
            assert!(process.wait().unwrap().success());
        }
    }

    /// Waits until the members' partition counts, in ascending order, equal `expected`.
    async fn wait_for_shares(&self, expected: &[usize]) {
        let options = Options { bootstrap_server: vec![self.address.clone()], ..Options::default() };
        let mut cluster = tools::queries::connect(&options).await.unwrap();
        wait("the assignment", async || {
            let groups = described_groups(&mut cluster, &["readers".to_owned()]).await;
            let members = groups.into_iter().flatten().flat_map(|group| group.members);
            let mut partition_counts: Vec<usize> = members.map(|member| member.partitions.len()).collect();
            partition_counts.sort_unstable();
            partition_counts == expected
        })
        .await;
    }
}

pub async fn wait(state: &str, mut is_reached: impl AsyncFnMut() -> bool) {
    let since = host::clock::monotonic();
    while !is_reached().await {
        assert!(since.elapsed_ms() < TIMEOUT_MS, "timed out waiting for {state}");
        host::task::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until the members have printed at least `count` values in total, and returns them, sorted.
pub async fn printed(members: &[&Member], count: usize) -> Vec<u32> {
    let all = || members.iter().flat_map(|member| member.printed()).collect::<Vec<u32>>();
    wait("records", async || all().len() >= count).await;
    let mut all = all();
    all.sort_unstable();
    all
}

pub fn values(range: Range<u32>) -> Vec<u32> {
    range.collect()
}

/// Starts a node that removes members after `session_timeout_ms` without heartbeats.
pub async fn start(session_timeout_ms: &str) -> (Test, broker::Running) {
    let dir = tempfile::tempdir().unwrap();
    let settings = [
        ("num.partitions", "4"),
        ("group.consumer.min.heartbeat.interval.ms", "50"),
        ("group.consumer.heartbeat.interval.ms", "50"),
        ("group.consumer.min.session.timeout.ms", session_timeout_ms),
        ("group.consumer.session.timeout.ms", session_timeout_ms),
        ("group.consumer.assignment.interval.ms", "0"),
        ("group.share.min.heartbeat.interval.ms", "50"),
        ("group.share.heartbeat.interval.ms", "50"),
        ("group.share.assignment.interval.ms", "0"),
        ("share.coordinator.state.topic.num.partitions", "1"),
    ];
    let running = super::start(dir.path(), &settings).await;
    let test = Test { dir, address: running.addresses()[0].to_string() };
    assert!(test.ottla("topic create orders").status().unwrap().success());
    (test, running)
}

#[tokio::test(flavor = "multi_thread")]
async fn members_share_the_partitions_and_each_record_is_printed_once() {
    let (test, running) = start("45000").await;
    let mut first = test.join("first", "");
    test.wait_for_shares(&[4]).await;
    test.produce(0..100);
    assert_eq!(printed(&[&first], 100).await, values(0..100));
    // Add a second member. It must not print any record again: the first member commits before it gives up partitions.
    let mut second = test.join("second", "");
    test.wait_for_shares(&[2, 2]).await;
    test.produce(100..200);
    assert_eq!(printed(&[&first, &second], 200).await, values(0..200));
    assert_eq!(second.printed().len(), 50);
    // Interrupt the second member. It leaves the group, and the first one takes over its partitions.
    assert_eq!(second.end(Signal::INT), Some(0));
    test.wait_for_shares(&[4]).await;
    test.produce(200..300);
    assert_eq!(printed(&[&first, &second], 300).await, values(0..300));
    assert_eq!(first.end(Signal::TERM), Some(0));
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_group_resumes_from_its_committed_offsets() {
    let (test, running) = start("45000").await;
    test.produce(0..100);
    let mut printed = Vec::new();
    for (name, count) in [("first", 30), ("second", 7), ("third", 63)] {
        let mut member = test.join(name, &format!("--max-messages {count}"));
        assert!(member.process.wait().unwrap().success());
        assert_eq!(member.printed().len(), count);
        printed.extend(member.printed());
    }
    printed.sort_unstable();
    assert_eq!(printed, values(0..100));
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn another_member_takes_over_the_partitions_of_a_killed_member() {
    let (test, running) = start("1000").await;
    let mut killed = test.join("killed", "");
    let mut other = test.join("other", "");
    test.wait_for_shares(&[2, 2]).await;
    killed.end(Signal::KILL);
    test.produce(0..100);
    // Ignore duplicates: on a busy machine, the surviving member may time out too and print records again.
    wait("records", async || other.printed().into_iter().collect::<BTreeSet<u32>>() == (0..100).collect()).await;
    assert_eq!(other.end(Signal::INT), Some(0));
    running.stop().await.unwrap();
}
