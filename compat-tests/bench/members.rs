//! Benchmarks classic groups: the time until a large group is stable, and the cost of thousands of small groups.

use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    DescribeGroupsRequest, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, ResponseHeader, SyncGroupRequest,
};
use kafka_protocol::protocol::{Decodable, StrBytes};

use super::contender::Running;
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::connection::frame;
use crate::raw::{Connection, admin};

/// The JoinGroup version: the newest in which a member joins with a single request (before KIP-394).
const JOIN: i16 = 3;
const SYNC: i16 = 3;
pub const HEARTBEAT: i16 = 3;
const REBALANCE_IN_PROGRESS: i16 = 27;
/// Subscription (version 0) to one topic.
const SUBSCRIPTION: &[u8] = b"\0\0\0\0\0\x01\0\x06joined\xff\xff\xff\xff";
/// Session timeout, long enough that no member expires between its heartbeats.
const SESSION_MS: i32 = 300_000;
const TIMEOUT: Duration = Duration::from_secs(120);
/// Combined heartbeat rate of all members while their group forms. A member learns of a rebalance only at its next
/// heartbeat. If the interval were the same for all group sizes, that wait would dominate the time measured for a small
/// group. The combined rate is fixed instead, so a smaller group gets a shorter interval.
const HEARTBEATS_PER_SECOND: f64 = 5000.0;

/// A group member. Several members may share a connection.
#[derive(Debug)]
struct Member {
    group: String,
    id: StrBytes,
    generation: i32,
}

impl Member {
    fn new(group: &str) -> Self {
        Self { group: group.to_owned(), id: StrBytes::default(), generation: -1 }
    }

    fn join(&mut self, connection: &mut Connection) -> Result<JoinGroupResponse> {
        let response = connection.call(JOIN, &self.join_request())?;
        self.joined(&response)?;
        Ok(response)
    }

    fn join_request(&self) -> JoinGroupRequest {
        let protocol = JoinGroupRequestProtocol::default()
            .with_name(StrBytes::from_static_str("range"))
            .with_metadata(Bytes::from_static(SUBSCRIPTION));
        JoinGroupRequest::default()
            .with_group_id(admin::group(&self.group))
            .with_session_timeout_ms(SESSION_MS)
            .with_rebalance_timeout_ms(SESSION_MS)
            .with_member_id(self.id.clone())
            .with_protocol_type(StrBytes::from_static_str("consumer"))
            .with_protocols(vec![protocol])
    }

    fn joined(&mut self, response: &JoinGroupResponse) -> Result<()> {
        ensure!(response.error_code == 0, "JoinGroup returned error {}", response.error_code);
        self.id = response.member_id.clone();
        self.generation = response.generation_id;
        Ok(())
    }

    /// Sends SyncGroup; the leader sends an assignment for every member. Returns the error code.
    fn sync(&self, connection: &mut Connection, joined: &JoinGroupResponse) -> Result<i16> {
        let assignment = |id: &StrBytes| {
            let bytes = Bytes::from_static(b"\0\0\0\0\0\0\xff\xff\xff\xff");
            SyncGroupRequestAssignment::default().with_member_id(id.clone()).with_assignment(bytes)
        };
        let request = SyncGroupRequest::default()
            .with_group_id(admin::group(&self.group))
            .with_generation_id(self.generation)
            .with_member_id(self.id.clone())
            .with_assignments(joined.members.iter().map(|it| assignment(&it.member_id)).collect());
        Ok(connection.call(SYNC, &request)?.error_code)
    }

    fn heartbeat_request(&self) -> HeartbeatRequest {
        HeartbeatRequest::default()
            .with_group_id(admin::group(&self.group))
            .with_generation_id(self.generation)
            .with_member_id(self.id.clone())
    }
}

/// Joins a new group as its only member. Returns the member's heartbeat.
///
/// # Errors
/// The member is rejected.
pub fn join_alone(connection: &mut Connection, group: &str) -> Result<HeartbeatRequest> {
    let members = create_group(std::slice::from_mut(connection), group)?;
    Ok(members.first().context("the group has no member")?.heartbeat_request())
}

/// Returns the time from the first join until `size` members have their assignments in the same generation. Each
/// member has its own connection.
///
/// # Errors
/// A member is rejected, or the time limit is exceeded.
pub fn join_all(address: &str, group: &str, size: usize) -> Result<Duration> {
    admin::wait_for_coordinator(&mut Connection::open(address)?, group)?;
    let mut connections = (0..size).map(|_| Connection::open(address)).collect::<Result<Vec<_>>>()?;
    let generations: Vec<AtomicI32> = (0..size).map(|_| AtomicI32::new(-1)).collect();
    let stop = AtomicBool::new(false);
    let interval = Duration::from_secs_f64(size as f64 / HEARTBEATS_PER_SECOND);
    let watch = Stopwatch::start();
    std::thread::scope(|scope| {
        let clients: Vec<_> = connections
            .iter_mut()
            .zip(&generations)
            .map(|(connection, synced_generation)| {
                let stop = &stop;
                let client = move || {
                    let result = run_member(connection, group, interval, synced_generation, stop);
                    if result.is_err() {
                        stop.store(true, Ordering::SeqCst);
                    }
                    result
                };
                std::thread::Builder::new().stack_size(256 << 10).spawn_scoped(scope, client)
            })
            .collect::<Result<_, _>>()?;
        let took = loop {
            let first = generations.first().map_or(-1, |it| it.load(Ordering::SeqCst));
            if first >= 0 && generations.iter().all(|it| it.load(Ordering::SeqCst) == first) {
                break Some(watch.elapsed());
            }
            if stop.load(Ordering::SeqCst) || watch.left_of(TIMEOUT).is_none() {
                break None;
            }
            pause::until(Stopwatch::start(), Duration::from_millis(1));
        };
        stop.store(true, Ordering::SeqCst);
        for client in clients {
            client.join().unwrap_or_else(|_| bail!("a member panicked"))?;
        }
        took.context("the group did not become stable")
    })
}

/// Acts like a real consumer: joins, gets an assignment, sends heartbeats, and rejoins when a rebalance starts.
fn run_member(
    connection: &mut Connection,
    group: &str,
    heartbeat_interval: Duration,
    synced_generation: &AtomicI32,
    stop: &AtomicBool,
) -> Result<()> {
    let mut member = Member::new(group);
    while !stop.load(Ordering::SeqCst) {
        synced_generation.store(-1, Ordering::SeqCst);
        let joined = member.join(connection)?;
        match member.sync(connection, &joined)? {
            0 => synced_generation.store(member.generation, Ordering::SeqCst),
            REBALANCE_IN_PROGRESS => continue,
            error => bail!("SyncGroup returned error {error}"),
        }
        loop {
            pause::until(Stopwatch::start(), heartbeat_interval);
            if stop.load(Ordering::SeqCst) {
                break;
            }
            match connection.call(HEARTBEAT, &member.heartbeat_request())?.error_code {
                0 => {}
                REBALANCE_IN_PROGRESS => break,
                error => bail!("Heartbeat returned error {error}"),
            }
        }
    }
    Ok(())
}

/// Number of members in each small group.
const GROUP_SIZE: usize = 3;
/// Number of clients that create small groups and send their heartbeats.
const CLIENTS: usize = 8;

/// Cost of small groups.
#[derive(Debug)]
pub struct SmallGroups {
    /// Additional resident memory.
    pub kib: u64,
    pub heartbeats_per_second: f64,
    /// Processor time of the broker for each heartbeat.
    pub cpu: Duration,
}

/// Creates `groups` groups of three members. Then the members take turns sending heartbeats for `seconds` seconds.
///
/// # Errors
/// A request is rejected.
pub fn small_groups(broker: &Running, groups: usize, seconds: u64) -> Result<SmallGroups> {
    let address = broker.address();
    admin::wait_for_all_coordinators(&mut Connection::open(&address)?)?;
    let (before, _) = broker.process.resident_kib()?;
    let clients = on_threads(|index| {
        let mut connections: Vec<_> = (0..GROUP_SIZE).map(|_| Connection::open(&address)).collect::<Result<_>>()?;
        let group_numbers = (0..groups).filter(|n| n % CLIENTS == index);
        let created: Vec<_> =
            group_numbers.map(|n| create_group(&mut connections, &format!("crowd-{n}"))).collect::<Result<_>>()?;
        Ok((connections, created.into_iter().flatten().collect::<Vec<_>>()))
    })?;
    let (after, _) = broker.process.resident_kib()?;
    let clients: Vec<_> = clients.into_iter().map(std::sync::Mutex::new).collect();
    let (watch, cpu) = (Stopwatch::start(), broker.process.cpu()?);
    let heartbeats = on_threads(|index| {
        let client = clients.get(index).context("no such client")?;
        let mut client = client.lock().map_err(|_| anyhow::anyhow!("a client panicked"))?;
        let (connections, members) = &mut *client;
        let connection = connections.first_mut().context("no connection")?;
        let mut count = 0_u32;
        for member in members.iter().cycle() {
            if watch.left_of(Duration::from_secs(seconds)).is_none() {
                break;
            }
            let error = connection.call(HEARTBEAT, &member.heartbeat_request())?.error_code;
            ensure!(error == 0, "Heartbeat returned error {error}");
            count += 1;
        }
        Ok(count)
    })?;
    let (cpu, count) = (broker.process.cpu()? - cpu, heartbeats.into_iter().sum::<u32>().max(1));
    let heartbeats_per_second = f64::from(count) / watch.elapsed().as_secs_f64();
    Ok(SmallGroups { kib: after.saturating_sub(before), heartbeats_per_second, cpu: cpu / count })
}

/// Runs `work` once for each client, in parallel.
fn on_threads<T: Send>(work: impl Fn(usize) -> Result<T> + Sync) -> Result<Vec<T>> {
    std::thread::scope(|scope| {
        let work = &work;
        let clients: Vec<_> = (0..CLIENTS).map(|index| scope.spawn(move || work(index))).collect();
        clients.into_iter().map(|it| it.join().unwrap_or_else(|_| bail!("a client panicked"))).collect()
    })
}

/// Creates a stable group with a member for each connection. The first member joins alone, and rejoins once the others are waiting for it.
fn create_group(connections: &mut [Connection], group: &str) -> Result<Vec<Member>> {
    let mut members: Vec<Member> = (0..connections.len()).map(|_| Member::new(group)).collect();
    let [(leader_connection, leader), others @ ..] = &mut *connections.iter_mut().zip(&mut members).collect::<Vec<_>>()
    else {
        bail!("no connections");
    };
    leader.join(leader_connection)?;
    for (connection, member) in &mut *others {
        connection.send(&mut frame(0, JOIN, &member.join_request())?)?;
    }
    let describe = DescribeGroupsRequest::default().with_groups(vec![admin::group(group)]);
    while leader_connection.call(3, &describe)?.groups.first().is_none_or(|it| it.members.len() <= others.len()) {
        pause::short();
    }
    let join_response = leader.join(leader_connection)?;
    for (connection, member) in &mut *others {
        let mut response = connection.receive()?;
        ResponseHeader::decode(&mut response, 0)?;
        member.joined(&JoinGroupResponse::decode(&mut response, JOIN)?)?;
    }
    ensure!(leader.sync(leader_connection, &join_response)? == 0, "the leader's SyncGroup failed");
    for (connection, member) in others {
        ensure!(member.sync(connection, &JoinGroupResponse::default())? == 0, "a follower's SyncGroup failed");
    }
    Ok(members)
}
