//! Checks how groups behave while `__consumer_offsets` cannot be replicated, first with a follower frozen by SIGSTOP
//! and then with an ISR below `min.insync.replicas`. Read-only group requests must return at once, commits must fail
//! promptly, and members must stay in the group. Commits must succeed again once replication recovers.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::{HeartbeatRequest, ListGroupsRequest, OffsetFetchRequest};

use super::OFFSETS;
use crate::compat::harness::Harness;
use crate::crash::node_failures::member::{Member, partition_of};
use crate::crash::node_failures::metadata_client::MetadataClient;
use crate::crash::node_failures::state;
use crate::crash::node_failures::test_run::TestRun;
use crate::kit::{Cluster, Stopwatch, topology};
use crate::pause;
use crate::raw::{Connection, admin};
use crate::wait;

/// `offsets.commit.timeout.ms`: shorter than a broker session timeout, so that the frozen node is still in the ISR
/// when the commit times out.
const COMMIT_TIMEOUT: Duration = Duration::from_millis(2_000);
/// The tight time limit for read-only group requests.
const READ_LIMIT: Duration = Duration::from_millis(500);
/// Time limit that covers a broker session timeout, an election and a rebalance.
const TIMEOUT: Duration = Duration::from_secs(60);
const COORDINATOR_NOT_AVAILABLE: i16 = 15;
const UNKNOWN_MEMBER_ID: i16 = 25;
/// The number of reads that must finish while a commit waits. A few could have overtaken the commit.
const MIN_READS: usize = 5;
const GROUP: &str = "group";

/// A cluster, and the only member of a group.
struct TroubleTest<'a> {
    nodes: &'a mut Cluster,
    run: &'a TestRun,
    member: Member,
    slowest: Duration,
}

pub fn run(harness: &Harness, dir: &Path) -> Result<String> {
    let timeout = COMMIT_TIMEOUT.as_millis().to_string();
    // With a session timeout that is set, Ottla waits for the frozen node as long as Apache Kafka does.
    let settings = [("offsets.commit.timeout.ms", timeout.as_str()), ("broker.session.timeout.ms", "9000")];
    let mut nodes = topology::combined(harness.options.against, dir, &settings)?;
    let ids = nodes.ids();
    nodes.start_nodes(&ids)?;
    let run = TestRun::new(nodes.address_list());
    let mut connection = Connection::open(run.addresses.first().context("no nodes")?)?;
    state::create(&mut connection, "raw", 1)?;
    let member = Member::new(GROUP.to_owned());
    let mut test = TroubleTest { nodes: &mut nodes, run: &run, member, slowest: Duration::ZERO };
    test.commit_until_success()?;
    let frozen = test.freeze_follower()?;
    let below_min_isr = test.go_below_min_isr()?;
    let (joined, slowest) = (test.member.joins, test.slowest);
    ensure!(joined == 1, "the member joined {joined} times instead of once");
    ensure!(slowest < harness.allow(READ_LIMIT), "a read was too slow: {slowest:?}");
    let is_honored = frozen >= COMMIT_TIMEOUT / 2 && frozen < harness.allow(COMMIT_TIMEOUT * 3);
    ensure!(is_honored, "the commit timeout is not honored: a commit failed after {frozen:?}");
    nodes.check_health()?;
    Ok(format!(
        "with one follower frozen, commits failed after {} ms; below the minimum ISR, they failed after {} ms; \
         reads took {} ms at most",
        frozen.as_millis(),
        below_min_isr.as_millis(),
        slowest.as_millis()
    ))
}

impl TroubleTest<'_> {
    /// Freezes a follower, which stays in the ISR until its session expires. Returns how long a commit took to fail.
    fn freeze_follower(&mut self) -> Result<Duration> {
        let leader = self.leader()?;
        let frozen = self.nodes.ids().into_iter().find(|id| *id != leader).context("no follower")?;
        self.nodes.process(frozen)?.pause();
        let took = self.failing_commit();
        self.nodes.process(frozen)?.resume();
        let (took, reads) = took?;
        ensure!(reads >= MIN_READS, "only {reads} reads were answered while the commit was pending");
        self.commit_until_success()?;
        self.all_in_sync()?;
        Ok(took)
    }

    /// Sets `min.insync.replicas` to 3 and kills the coordinator. The new coordinator then has too few in-sync replicas
    /// from the start. Returns how long a commit took to fail.
    fn go_below_min_isr(&mut self) -> Result<Duration> {
        admin::alter(&mut self.coordinator()?, OFFSETS.0, &[("min.insync.replicas", "3")])?;
        self.commit_until_success()?;
        let leader = self.leader()?;
        self.nodes.kill(leader)?;
        let (took, _) = self.failing_commit()?;
        self.nodes.start_nodes(&[leader])?;
        self.commit_until_success()?;
        Ok(took)
    }

    /// Sends a commit that cannot be replicated, and read-only group requests meanwhile. Returns how long the commit
    /// took to fail, and how many reads were answered before that.
    fn failing_commit(&mut self) -> Result<(Duration, usize)> {
        let mut committing = self.coordinator()?;
        let mut reading = self.coordinator()?;
        std::thread::scope(|scope| {
            let member = &mut self.member;
            let commit = scope.spawn(move || {
                let since = Stopwatch::start();
                member.commit_next(&mut committing).map(|code| (code, since.elapsed()))
            });
            let (mut slowest, mut reads) = (Duration::ZERO, 0);
            while !commit.is_finished() {
                slowest = slowest.max(read(&mut reading)?);
                reads += usize::from(!commit.is_finished());
                pause::short();
            }
            slowest = slowest.max(read(&mut reading)?);
            self.slowest = self.slowest.max(slowest);
            let (code, took) = commit.join().map_err(|_| anyhow::anyhow!("the commit panicked"))??;
            ensure!(code == COORDINATOR_NOT_AVAILABLE, "the commit returned {code}, not COORDINATOR_NOT_AVAILABLE");
            Ok((took, reads))
        })
    }

    /// Waits until a commit of the member succeeds, and checks the committed offset.
    fn commit_until_success(&mut self) -> Result<()> {
        let checked = wait::retry(TIMEOUT, || {
            let mut connection = self.coordinator()?;
            if self.member.joins == 0 {
                self.member.join(&mut connection)?;
            }
            let code = self.member.commit_next(&mut connection)?;
            ensure!(code == 0, "OffsetCommit returned error {code}");
            self.member.check_committed(&mut connection)
        });
        match checked.context("no commit succeeds")? {
            None => Ok(()),
            Some(fault) => anyhow::bail!(fault),
        }
    }

    /// Returns a connection to a coordinator that responds.
    fn coordinator(&self) -> Result<Connection> {
        // Use one metadata client for all attempts: it moves on to the next node if one does not respond.
        let mut metadata_client = MetadataClient::new(self.run, 0);
        wait::retry(TIMEOUT, || {
            let address = metadata_client.coordinator(&self.member.group)?;
            let mut connection = Connection::open_with_timeout(&address, TIMEOUT)?;
            read(&mut connection)?;
            Ok(connection)
        })
        .context("no coordinator responds")
    }

    fn leader(&self) -> Result<i32> {
        let all = state::partitions(&mut self.coordinator()?)?;
        let partition = partition_of(&self.member.group, OFFSETS.1);
        Ok(all.get(&(OFFSETS.0.to_owned(), partition)).context("no such partition")?.leader)
    }

    fn all_in_sync(&self) -> Result<()> {
        let fetch = || state::partitions(&mut self.coordinator()?);
        state::wait_until(TIMEOUT, "all ISRs are full", fetch, |all| all.values().all(|it| it.in_sync.len() >= 3))?;
        Ok(())
    }
}

/// Sends the group requests that write no record, and returns how long the slowest one took.
fn read(connection: &mut Connection) -> Result<Duration> {
    let mut last = Stopwatch::start();
    let mut slowest = Duration::ZERO;
    let mut check = |what: &str, code: i16, expected: i16| {
        slowest = slowest.max(last.elapsed());
        last = Stopwatch::start();
        ensure!(code == expected, "{what} returned the unexpected error code {code}");
        Ok(())
    };
    let fetch = OffsetFetchRequest::default().with_group_id(admin::group(GROUP)).with_topics(None);
    check("OffsetFetch", connection.call(5, &fetch)?.error_code, 0)?;
    check("ListGroups", connection.call(4, &ListGroupsRequest::default())?.error_code, 0)?;
    let heartbeat = HeartbeatRequest::default()
        .with_group_id(admin::group(&group_in_same_partition()?))
        .with_member_id("nobody".into());
    check("Heartbeat", connection.call(4, &heartbeat)?.error_code, UNKNOWN_MEMBER_ID)?;
    Ok(slowest)
}

/// Returns the name of another group in the same `__consumer_offsets` partition as `GROUP`.
fn group_in_same_partition() -> Result<String> {
    let mut names = (0..10_000).map(|n| format!("neighbour-{n}"));
    let same = names.find(|name| partition_of(name, OFFSETS.1) == partition_of(GROUP, OFFSETS.1));
    same.context("no candidate group name maps to the same partition")
}
