//! A group member that speaks the classic protocol directly, with random failures.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    GroupId, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, OffsetCommitRequest,
    OffsetFetchRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;
use seed::Dice;

use super::super::offset_monitor::Committed;
use super::history::GroupHistory;
use super::{PARTITIONS, TOPIC};
use crate::kit::Stopwatch;
use crate::raw::connection::frame;
use crate::raw::{Connection, admin};

const SESSION_MS: i32 = 1_500;
const REBALANCE_MS: i32 = 3_000;
const PAUSE: Duration = Duration::from_millis(2_500);
/// An encoded `ConsumerProtocolSubscription` v0 that subscribes to `TOPIC`.
const SUBSCRIPTION: &[u8] = b"\0\0\0\0\0\x01\0\x06random\xff\xff\xff\xff";

/// Error codes that a member of an existing group may receive.
mod code {
    pub const LOADING: i16 = 14;
    pub const NOT_AVAILABLE: i16 = 15;
    pub const NOT_COORDINATOR: i16 = 16;
    pub const ILLEGAL_GENERATION: i16 = 22;
    pub const UNKNOWN_MEMBER: i16 = 25;
    pub const REBALANCE: i16 = 27;
    pub const ID_REQUIRED: i16 = 79;
    pub const FENCED: i16 = 82;
}

/// A member and its state.
pub struct Member<'a> {
    address: &'a str,
    group: &'a str,
    instance: Option<String>,
    /// The name under which [`GroupHistory`] lists the member as active. Unlike the member id, the name never changes.
    name: String,
    rng: Dice,
    history: &'a GroupHistory,
    connection: Option<Connection>,
    id: String,
    generation: i32,
}

impl<'a> Member<'a> {
    pub fn new(
        address: &'a str,
        group: &'a str,
        instance: Option<String>,
        mut rng: Dice,
        history: &'a GroupHistory,
    ) -> Self {
        let name = instance.clone().unwrap_or_else(|| format!("{:x}", rng.next_u64()));
        Self { address, group, instance, name, rng, history, connection: None, id: String::new(), generation: -1 }
    }

    /// Runs the member until `over` is set, and then leaves the group.
    ///
    /// # Errors
    /// A response violates the protocol or contradicts the group's history.
    pub fn run(mut self, no_failures: &AtomicBool, over: &AtomicBool) -> Result<()> {
        while !over.load(Ordering::Relaxed) {
            self.history.set_active(&self.name, false);
            let with_failures = !no_failures.load(Ordering::Relaxed);
            if with_failures && self.rng.below(8) == 0 {
                self.disconnect_while_joining()?;
                continue;
            }
            let Some(joined) = self.join()? else { continue };
            let Some(owned) = self.sync(&joined)? else { continue };
            self.commit_and_heartbeat(&owned, no_failures, over)?;
        }
        self.leave()
    }

    /// Sends JoinGroup and closes the connection before the response. The member then forgets its id, so that its next
    /// JoinGroup cannot race with this one. If two requests with the same member id are pending, Apache Kafka responds
    /// only to the one that arrived last.
    fn disconnect_while_joining(&mut self) -> Result<()> {
        let request = self.join_request();
        let mut connection = Connection::open(self.address)?;
        connection.send(&mut frame(0, 9, &request)?)?;
        connection.close();
        self.forget();
        Ok(())
    }

    fn join_request(&self) -> JoinGroupRequest {
        let protocol = JoinGroupRequestProtocol::default().with_name(StrBytes::from_static_str("range"));
        JoinGroupRequest::default()
            .with_group_id(self.group())
            .with_session_timeout_ms(SESSION_MS)
            .with_rebalance_timeout_ms(REBALANCE_MS)
            .with_member_id(text(&self.id))
            .with_group_instance_id(self.instance())
            .with_protocol_type(StrBytes::from_static_str("consumer"))
            .with_protocols(vec![protocol.with_metadata(Bytes::from_static(SUBSCRIPTION))])
    }

    /// Returns the successful JoinGroup response, or `None` if the member has to retry.
    fn join(&mut self) -> Result<Option<JoinGroupResponse>> {
        let request = self.join_request();
        let joined = self.connection()?.call(9, &request).context("joining")?;
        match joined.error_code {
            0 => {
                ensure!(
                    joined.generation_id >= self.generation,
                    "the generation went back to {} from {}",
                    joined.generation_id,
                    self.generation
                );
                self.generation = joined.generation_id;
                self.id = joined.member_id.to_string();
                return Ok(Some(joined));
            }
            code::ID_REQUIRED => self.id = joined.member_id.to_string(),
            error => self.handle_error(error).context("joining")?,
        }
        Ok(None)
    }

    fn sync(&mut self, joined: &JoinGroupResponse) -> Result<Option<Vec<i32>>> {
        let must_assign = joined.leader == joined.member_id && !joined.skip_assignment;
        let mut assignments: Vec<(StrBytes, Vec<u8>)> =
            joined.members.iter().filter(|_| must_assign).map(|member| (member.member_id.clone(), vec![])).collect();
        let member_count = assignments.len().max(1);
        for (n, (_, assignment)) in assignments.iter_mut().enumerate() {
            assignment.extend((0..PARTITIONS).skip(n).step_by(member_count));
        }
        let assignments = assignments.into_iter().map(|(member, partitions)| {
            SyncGroupRequestAssignment::default().with_member_id(member).with_assignment(partitions.into())
        });
        let request = SyncGroupRequest::default()
            .with_group_id(self.group())
            .with_generation_id(self.generation)
            .with_member_id(text(&self.id))
            .with_group_instance_id(self.instance())
            .with_protocol_type(Some(StrBytes::from_static_str("consumer")))
            .with_protocol_name(Some(StrBytes::from_static_str("range")))
            .with_assignments(assignments.collect());
        let synced = self.connection()?.call(5, &request).context("syncing")?;
        if synced.error_code != 0 {
            self.handle_error(synced.error_code).context("syncing")?;
            return Ok(None);
        }
        let owned: Vec<i32> = synced.assignment.iter().map(|byte| i32::from(*byte)).collect();
        // Record a static member under its instance id: it keeps its partitions when it rejoins with a new member id.
        self.history.record_owner(self.instance.as_ref().unwrap_or(&self.id), self.generation, &owned)?;
        Ok(Some(owned))
    }

    /// Commits offsets and sends heartbeats until the member must rejoin or `over` is set.
    fn commit_and_heartbeat(&mut self, owned: &[i32], no_failures: &AtomicBool, over: &AtomicBool) -> Result<()> {
        let before = self.history.committed();
        let Some(mut offsets) = self.fetch(owned)? else { return Ok(()) };
        for partition in owned {
            let (acknowledged, committed) = (before.get(partition), offsets.get(partition));
            ensure!(
                committed >= acknowledged,
                "partition {partition}: offset {acknowledged:?} was acknowledged, but OffsetFetch gave {committed:?}"
            );
        }
        self.history.set_active(&self.name, true);
        while !over.load(Ordering::Relaxed) {
            offsets.values_mut().for_each(|offset| *offset += 1);
            let error = match self.commit(&offsets)? {
                0 => {
                    offsets.iter().for_each(|(partition, offset)| self.history.record_commit(*partition, *offset));
                    self.heartbeat()?
                }
                error => error,
            };
            if error != 0 {
                return self.handle_error(error).context("committing and sending heartbeats");
            }
            if !no_failures.load(Ordering::Relaxed) && self.fail_at_random()? {
                return Ok(());
            }
            crate::pause::short();
        }
        Ok(())
    }

    /// Occasionally injects a random failure. Returns true if the member must join again.
    fn fail_at_random(&mut self) -> Result<bool> {
        match self.rng.below(60) {
            0 => self.leave()?,
            // Abandon the member id without leaving the group, and continue as a new member.
            1 => self.forget(),
            // Close the connection, and continue with the same member id.
            2 => self.connection = None,
            // Rejoin although nothing has changed.
            3 => return Ok(true),
            // Pause until the session has expired, and then continue as if nothing had happened.
            4 => crate::pause::until(Stopwatch::start(), PAUSE),
            _ => return Ok(false),
        }
        Ok(self.id.is_empty())
    }

    fn forget(&mut self) {
        self.connection = None;
        // A static member keeps its generation, so `join` still checks that the generation never decreases.
        if self.instance.is_none() {
            self.generation = -1;
        }
        self.id.clear();
    }

    /// Reacts to an error code as clients do.
    fn handle_error(&mut self, error: i16) -> Result<()> {
        match error {
            code::REBALANCE => (),
            code::LOADING | code::NOT_AVAILABLE => crate::pause::short(),
            code::UNKNOWN_MEMBER | code::ILLEGAL_GENERATION | code::FENCED => self.id.clear(),
            code::NOT_COORDINATOR => self.connection = None,
            error => bail!("unexpected error code {error}"),
        }
        Ok(())
    }

    fn fetch(&mut self, owned: &[i32]) -> Result<Option<Committed>> {
        let topic = OffsetFetchRequestTopics::default().with_name(admin::name(TOPIC));
        let group = OffsetFetchRequestGroup::default()
            .with_group_id(self.group())
            .with_topics(Some(vec![topic.with_partition_indexes(owned.to_vec())]));
        let response = self.connection()?.call(8, &OffsetFetchRequest::default().with_groups(vec![group]))?;
        let group = response.groups.first().context("no group in the response")?;
        if group.error_code != 0 {
            self.handle_error(group.error_code).context("fetching the committed offsets")?;
            return Ok(None);
        }
        let parts = group.topics.iter().flat_map(|topic| &topic.partitions);
        Ok(Some(parts.map(|part| (part.partition_index, part.committed_offset.max(0))).collect()))
    }

    fn commit(&mut self, offsets: &Committed) -> Result<i16> {
        let parts = offsets.iter().map(|(partition, offset)| {
            let part = OffsetCommitRequestPartition::default().with_partition_index(*partition);
            part.with_committed_offset(*offset).with_committed_metadata(Some(StrBytes::default()))
        });
        let topic = OffsetCommitRequestTopic::default().with_name(admin::name(TOPIC)).with_partitions(parts.collect());
        let request = OffsetCommitRequest::default()
            .with_group_id(self.group())
            .with_generation_id_or_member_epoch(self.generation)
            .with_member_id(text(&self.id))
            .with_group_instance_id(self.instance())
            .with_topics(vec![topic]);
        let response = self.connection()?.call(8, &request)?;
        Ok(response.topics.iter().flat_map(|topic| &topic.partitions).map(|part| part.error_code).max().unwrap_or(0))
    }

    fn heartbeat(&mut self) -> Result<i16> {
        let request = HeartbeatRequest::default()
            .with_group_id(self.group())
            .with_generation_id(self.generation)
            .with_member_id(text(&self.id))
            .with_group_instance_id(self.instance());
        Ok(self.connection()?.call(4, &request)?.error_code)
    }

    fn leave(&mut self) -> Result<()> {
        let member = MemberIdentity::default().with_member_id(text(&self.id)).with_group_instance_id(self.instance());
        let request = LeaveGroupRequest::default().with_group_id(self.group()).with_members(vec![member]);
        self.connection()?.call(5, &request)?;
        self.id.clear();
        self.generation = -1;
        Ok(())
    }

    fn connection(&mut self) -> Result<&mut Connection> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::open(self.address)?,
        };
        Ok(self.connection.insert(connection))
    }

    fn group(&self) -> GroupId {
        GroupId(text(self.group))
    }

    fn instance(&self) -> Option<StrBytes> {
        self.instance.as_deref().map(text)
    }
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
