//! Lists the cluster checks. Also implements the check `cluster story`, which runs consumer groups on three nodes.
//!
//! If `__consumer_offsets` has one replica, killing a node stalls the groups that it coordinates. With three replicas,
//! all groups continue. The check raises the replication factor from one to three while the groups commit.

mod far_apart;
mod new_topics;
mod trouble;
mod unclean;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId, FindCoordinatorRequest};
use seed::Dice;

use super::harness::Harness;
use super::{Entry, Tier};
use crate::crash::node_failures::member::{Member, partition_of};
use crate::crash::node_failures::replicas;
use crate::crash::node_failures::state::{self, Partitions};
use crate::crash::node_failures::test_run::TestRun;
use crate::crash::node_failures::timeline::{RequestKind, Timeline};
use crate::crash::node_failures::voters::procedures::Roles;
use crate::crash::node_failures::{balance, mixed, rot, voters};
use crate::kit::broker::{Kind, Quorum};
use crate::kit::jars::Release;
use crate::kit::{Cluster, Stopwatch, topology};
use crate::pause;
use crate::raw::{Connection, admin};
use crate::wait::{self, ready_if};

const OFFSETS: (&str, i32) = ("__consumer_offsets", 50);
const GROUPS: usize = 6;
/// The time limit for each wait. It is long enough for a broker's session to time out and for an election to follow.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How long the check watches a group that has lost its coordinator. The group must make no progress meanwhile.
const IDLE_TIME: Duration = Duration::from_secs(3);
const COORDINATOR_NOT_AVAILABLE: i16 = 15;

pub fn entries() -> Vec<Entry> {
    vec![
        Entry::isolated("cluster story", |harness, name| run(harness.options.against, &harness.folder(name)?))
            .tier(Tier::Ci)
            .needs(&[]),
        Entry::isolated("cluster trouble", |harness, name| trouble::run(harness, &harness.folder(name)?))
            .tier(Tier::Ci)
            .needs(&[])
            .bounding_time(),
        Entry::isolated("cluster unclean", |harness, name| {
            unclean::run(harness.options.against, &harness.folder(name)?)
        })
        .tier(Tier::Ci)
        .needs(&[]),
        Entry::isolated("cluster new topics", |harness, name| {
            let runs = if harness.options.all { 6 } else { 1 };
            new_topics::acknowledged(harness.options.against, &harness.folder(name)?, runs)
        }),
        Entry::isolated("cluster balance", |harness, name| {
            balance::add_a_broker(&harness.folder(name)?, &mut Dice::seeded())
        })
        .needs(&[]),
        Entry::isolated_with("cluster repairs", Kind::Ottla, repairs).tier(Tier::All),
        Entry::isolated_with("cluster repairs from kafka", Kind::Kafka, repairs).tier(Tier::All),
        mixed(Kind::Ottla, Release::Judge, false).tier(Tier::Ci),
        mixed(Kind::Kafka, Release::Judge, false).tier(Tier::Ci),
        mixed(Kind::Ottla, Release::Judge, true),
        mixed(Kind::Ottla, Release::Second, false),
        mixed(Kind::Kafka, Release::Second, false),
        Entry::isolated("cluster far apart", |harness, name| {
            // Stay within the limit of 10,000 metadata records per request: the topic takes one record, and so does
            // each partition.
            let partitions = if harness.options.all { 9_999 } else { 2_000 };
            far_apart::run(harness.options.against, &harness.folder(name)?, partitions)
        }),
        mixed(Kind::Kafka, Release::Judge, true).tier(Tier::All),
        Entry::isolated("cluster voters grow and are replaced", |harness, name| {
            voters::grow_and_replace(&harness.folder(name)?, &mut Dice::seeded())
        })
        .tier(Tier::All),
        Entry::isolated("cluster voters from kafka and back", |harness, name| {
            voters::take_over_and_give_back(&harness.folder(name)?)
        })
        .tier(Tier::All),
        changed_voters("cluster voters after procedures, from static, combined", Roles::Combined, from_static),
        changed_voters("cluster voters after procedures, from static, separate", Roles::Separate, from_static),
        changed_voters("cluster voters after procedures, dynamic, combined", Roles::Combined, dynamic),
        changed_voters("cluster voters after procedures, dynamic, separate", Roles::Separate, dynamic),
        changed_voters("cluster voters after logins, static", Quorum::Static, logins),
        changed_voters("cluster voters after logins, dynamic", Quorum::Dynamic, logins),
    ]
}

fn changed_voters<S: Copy + Send + Sync + 'static>(
    name: &str,
    scenario: S,
    run: fn(&Harness, &str, S) -> Result<String>,
) -> Entry {
    Entry::isolated_with(name, scenario, run).tier(Tier::All).needs(&[])
}

fn from_static(harness: &Harness, name: &str, roles: Roles) -> Result<String> {
    voters::procedures::from_a_static_quorum(&harness.folder(name)?, roles)
}

fn dynamic(harness: &Harness, name: &str, roles: Roles) -> Result<String> {
    voters::procedures::with_a_dynamic_quorum(&harness.folder(name)?, roles)
}

fn logins(harness: &Harness, name: &str, quorum: Quorum) -> Result<String> {
    voters::logins::turn_on(&harness.folder(name)?, quorum)
}

fn repairs(harness: &Harness, name: &str, third: Kind) -> Result<String> {
    rot::flip_and_verify(third, &harness.tools, &harness.folder(name)?, &mut Dice::seeded())
}

/// Returns a check that runs two Ottla brokers and one Apache Kafka broker in one cluster, and kills each once. If
/// `is_secure`, the nodes encrypt their connections and authenticate to each other.
fn mixed(controller: Kind, release: Release, is_secure: bool) -> Entry {
    let mut name = format!("cluster mixed under {}", controller.name());
    if release != Release::Judge {
        name = format!("{name}, {}", release.version());
    }
    if is_secure {
        name.push_str(", with TLS and logins");
    }
    Entry::isolated_with(name, (controller, (release, is_secure)), |harness, name, (controller, setup)| {
        let brokers = [Kind::Ottla, Kind::Kafka, Kind::Ottla];
        mixed::kill_each_broker(controller, &brokers, setup, &harness.folder(name)?, &mut Dice::seeded())
    })
}

fn run(kind: Kind, dir: &Path) -> Result<String> {
    let mut nodes = topology::combined(kind, dir, &[("offsets.topic.replication.factor", "1")])?;
    let ids = nodes.ids();
    nodes.start_nodes(&ids)?;
    let run = TestRun::new(nodes.address_list());
    let mut connection = Connection::open(run.addresses.first().context("no nodes")?)?;
    state::create(&mut connection, "raw", 1)?;
    let mut members: Vec<Member> = (0..GROUPS).map(|n| Member::new(format!("group-{n}"))).collect();
    members.iter_mut().for_each(|member| member.allows_stale_reads = kind == Kind::Kafka);
    let timelines: Vec<Timeline> = members
        .iter()
        .map(|member| Timeline::new(RequestKind::Commit, OFFSETS.0, partition_of(&member.group, OFFSETS.1)))
        .collect();
    let summary = std::thread::scope(|scope| {
        for (n, (member, timeline)) in members.iter_mut().zip(&timelines).enumerate() {
            let run = &run;
            scope.spawn(move || member.run(run, n, timeline));
        }
        let mut test = ClusterTest { nodes: &mut nodes, run: &run, timelines: &timelines };
        let summary = test.run();
        run.end();
        summary
    })?;
    run.no_fault()?;
    let mut commits = 0;
    for member in &members {
        none_lost(&run, member)?;
        commits += member.acknowledged();
    }
    nodes.check_health()?;
    for (index, id) in ids.into_iter().enumerate() {
        // With Apache Kafka, shut down only the first node gracefully, and kill the others. Once a second node stops,
        // the controllers have no majority, and a controlled shutdown would wait five minutes.
        if kind == Kind::Ottla || index == 0 {
            nodes.stop(id)?;
        } else {
            nodes.kill(id)?;
        }
    }
    replicas::compare(&nodes, &[OFFSETS])?;
    Ok(format!("{summary}; {commits} commits were acknowledged and none was lost"))
}

/// Checks that OffsetFetch returns the last acknowledged commit. If the coordinator may return a stale offset for a
/// while, as Apache Kafka's does, retries until the time limit. Retrying cannot hide a loss, because a lost commit
/// never reappears.
fn none_lost(run: &TestRun, member: &Member) -> Result<()> {
    let since = Stopwatch::start();
    loop {
        let fetch = |address: &String| member.check_committed(&mut Connection::open(address).ok()?).ok();
        let mismatches: Vec<Option<String>> = run.addresses.iter().filter_map(fetch).collect();
        if mismatches.contains(&None) {
            return Ok(());
        }
        let may_be_stale = member.allows_stale_reads || mismatches.is_empty();
        let may_retry = may_be_stale && since.left_of(TIMEOUT).is_some();
        ensure!(may_retry, "no node returned the last commit of group {}: {mismatches:?}", member.group);
        pause::short();
    }
}

struct ClusterTest<'a> {
    nodes: &'a mut Cluster,
    run: &'a TestRun,
    timelines: &'a [Timeline],
}

impl ClusterTest<'_> {
    fn run(&mut self) -> Result<String> {
        self.wait_for_all(self.run.now(), "startup")?;
        let before = self.until("every partition has one replica", 0, |it| it.replicas.len() == 1)?;
        let first_victim = self.leader(&before, 0)?;
        let (stopped, continued) = self.kill_only_replica(first_victim, &before)?;

        // Raise the replication factor while the groups keep committing, and measure their longest wait for a response.
        let at = self.run.now();
        self.raise_replication_factor(&before)?;
        let after =
            self.until("every partition has three replicas", 0, |it| it.replicas.len() == 3 && it.in_sync.len() == 3)?;
        let time_to_raise = self.run.now().saturating_sub(at);
        self.wait_for_all(self.run.now(), "the replication factor was raised")?;
        let longest_gap =
            self.timelines.iter().map(|timeline| timeline.longest_gap(at, self.run.now())).max().unwrap_or_default();

        let second_victim = self.leader(&after, 0)?;
        let at = self.run.now();
        self.nodes.kill(second_victim)?;
        let time_to_recover = self.wait_for_all(at, "one of three replicas was killed")?;
        self.nodes.start_nodes(&[second_victim])?;
        self.until("all replicas are in sync", second_victim, |it| it.in_sync.len() == 3)?;
        Ok(format!(
            "with one replica, a kill stalled {stopped} groups, while {continued} continued; raising the replication \
             factor to three took {} ms, and no group waited for a response longer than {} ms; \
             after another kill, all groups resumed within {} ms",
            time_to_raise.as_millis(),
            longest_gap.as_millis(),
            time_to_recover.as_millis()
        ))
    }

    /// Kills node `id`, which holds the only replica of some groups' offsets. Checks that these groups cannot commit,
    /// that FindCoordinator returns COORDINATOR_NOT_AVAILABLE, and that the groups continue once the node is restarted.
    /// Returns how many groups stalled and how many were unaffected.
    fn kill_only_replica(&mut self, id: i32, before: &Partitions) -> Result<(usize, usize)> {
        let is_on_node = |timeline: &&Timeline| {
            before.get(&(OFFSETS.0.to_owned(), timeline.partition)).is_some_and(|it| it.leader == id)
        };
        let (stopped, others): (Vec<&Timeline>, Vec<&Timeline>) = self.timelines.iter().partition(is_on_node);
        ensure!(
            !stopped.is_empty() && !others.is_empty(),
            "the node to kill should coordinate some but not all groups, yet it coordinates {} of {GROUPS}",
            stopped.len()
        );
        self.nodes.kill(id)?;
        let at = self.run.now();
        self.wait_for_responses(&others, at, "a node other than its coordinator was killed")?;
        pause::until(Stopwatch::start(), IDLE_TIME);
        self.wait_for_missing_coordinator(&stopped, id)?;
        let progressed = stopped.iter().find(|timeline| timeline.first_response(at).is_some());
        ensure!(progressed.is_none(), "a commit succeeded while the only replica was down: {progressed:?}");
        self.nodes.start_nodes(&[id])?;
        self.wait_for_responses(&stopped, self.run.now(), "its coordinator was restarted")?;
        Ok((stopped.len(), others.len()))
    }

    /// Waits until FindCoordinator returns COORDINATOR_NOT_AVAILABLE for one of these groups. That happens once the
    /// dead node's session has expired.
    fn wait_for_missing_coordinator(&self, stopped: &[&Timeline], dead: i32) -> Result<()> {
        let mut groups = (0..GROUPS).map(|n| format!("group-{n}"));
        let group = groups.find(|group| stopped.iter().any(|it| it.partition == partition_of(group, OFFSETS.1)));
        let find = FindCoordinatorRequest::default().with_key(admin::group(&group.context("no group has stalled")?).0);
        let mut connection = self.connect_except(dead)?;
        wait::until(TIMEOUT, || {
            let code = connection.call(3, &find)?.error_code;
            ready_if!(code == COORDINATOR_NOT_AVAILABLE, "FindCoordinator returned {code} for a dead coordinator")
        })
    }

    fn raise_replication_factor(&self, before: &Partitions) -> Result<()> {
        let ids = self.nodes.ids();
        let of_offsets = before.iter().filter(|((topic, _), _)| topic == OFFSETS.0);
        let partitions = of_offsets.map(|((_, index), it)| {
            let others = ids.iter().filter(|id| **id != it.leader);
            let replicas = std::iter::once(&it.leader).chain(others).map(|id| BrokerId(*id)).collect();
            ReassignablePartition::default().with_partition_index(*index).with_replicas(Some(replicas))
        });
        let topic =
            ReassignableTopic::default().with_name(admin::name(OFFSETS.0)).with_partitions(partitions.collect());
        let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
        let response = self.connect_except(0)?.call(0, &request)?;
        let failed = response.responses.iter().flat_map(|topic| &topic.partitions).find(|it| it.error_code != 0);
        ensure!(response.error_code == 0 && failed.is_none(), "AlterPartitionReassignments returned {response:?}");
        Ok(())
    }

    /// Returns a group's coordinator: the leader of its `__consumer_offsets` partition.
    fn leader(&self, all: &Partitions, group: usize) -> Result<i32> {
        let partition = self.timelines.get(group).context("no such group")?.partition;
        Ok(all.get(&(OFFSETS.0.to_owned(), partition)).context("no such partition")?.leader)
    }

    fn wait_for_all(&self, at: Duration, when: &str) -> Result<Duration> {
        self.wait_for_responses(&self.timelines.iter().collect::<Vec<_>>(), at, when)
    }

    /// Waits until each of these groups has a response to a commit sent after `at`. Returns how long that took.
    fn wait_for_responses(&self, timelines: &[&Timeline], at: Duration, when: &str) -> Result<Duration> {
        let since = Stopwatch::start();
        loop {
            self.run.no_fault()?;
            let took: Option<Vec<Duration>> = timelines.iter().map(|timeline| timeline.first_response(at)).collect();
            if let Some(took) = took {
                return Ok(took.into_iter().max().unwrap_or_default());
            }
            if since.left_of(TIMEOUT).is_none() {
                self.nodes.check_health()?;
                let stuck = timelines
                    .iter()
                    .find(|timeline| timeline.first_response(at).is_none())
                    .map(|timeline| timeline.partition);
                anyhow::bail!("a group stored in {}-{stuck:?} made no progress after {when}", OFFSETS.0);
            }
            pause::short();
        }
    }

    fn connect_except(&self, excluded: i32) -> Result<Connection> {
        let running = self.nodes.ids().into_iter().find(|id| *id != excluded && self.nodes.process(*id).is_ok());
        Connection::open(&self.nodes.server(running.context("no other node is running")?)?.node.address())
    }

    /// Waits until `holds` is true for all partitions of `__consumer_offsets`, as seen by a node other than `excluded`.
    /// Pass 0 to exclude no node.
    fn until(&self, what: &str, excluded: i32, holds: impl Fn(&state::PartitionState) -> bool) -> Result<Partitions> {
        let mut connection = self.connect_except(excluded)?;
        let fetch = || self.run.no_fault().and_then(|()| state::partitions(&mut connection));
        state::wait_until(TIMEOUT, what, fetch, |found| {
            let mut offsets = found.iter().filter(|((topic, _), _)| topic == OFFSETS.0).map(|(_, it)| it);
            offsets.clone().count() == OFFSETS.1 as usize && offsets.all(&holds)
        })
    }
}
