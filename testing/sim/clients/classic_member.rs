//! A member of a classic group. Its assignment has one byte for each partition.

use bytes::Bytes;
use client::protocol::string;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest};
use model::ErrorCode;

use super::group::Member;
use super::session::is;
use super::{Client, Phase};
use crate::dice::Draw;
use crate::rare::Rare;

const GROUP: &str = "classic";
const TIMEOUT_MS: i32 = 6_000;

pub async fn run(mut client: Client) {
    // A JoinGroup waits for the other members.
    client.session.timeout_ms += TIMEOUT_MS as u64;
    let mut member = Member::new(&client, GROUP, String::new());
    while client.phase() < Phase::Ending {
        let Err(code) = take_part(&mut client, &mut member).await else { continue };
        member.assign(&client, Vec::new());
        if is(code, &[ErrorCode::UnknownMemberId]) {
            client.all.journal.count(Rare::MemberFenced);
            member.id.clear();
        } else if !is(
            code,
            &[ErrorCode::RebalanceInProgress, ErrorCode::IllegalGeneration, ErrorCode::MemberIdRequired],
        ) {
            return client.unexpected("a request of a classic group", code);
        }
    }
}

fn check(code: i16) -> Result<(), i16> {
    if code == 0 { Ok(()) } else { Err(code) }
}

/// Takes part in one generation.
async fn take_part(client: &mut Client, member: &mut Member) -> Result<(), i16> {
    if !join(client, member).await? {
        return Ok(());
    }
    let to = member.coordinator();
    let heartbeat = HeartbeatRequest::default()
        .with_group_id(member.group_id())
        .with_generation_id(member.epoch)
        .with_member_id(string(&member.id));
    while client.phase() < Phase::Ending {
        if member.commit(client).await {
            client.got_on();
        }
        client.pause(2_500).await;
        check(client.call(&to, 3, &heartbeat, |it| it.error_code).await.code)?;
        if client.phase() == Phase::Storm && client.dice.one_in(25) {
            member.assign(client, Vec::new());
            let leave =
                LeaveGroupRequest::default().with_group_id(member.group_id()).with_member_id(string(&member.id));
            // A member that does not say that it leaves has crashed.
            if client.dice.one_in(2) {
                client.attempt(&to, 2, &leave, |it| it.error_code).await;
            }
            member.id.clear();
            break;
        }
    }
    Ok(())
}

/// Joins and takes an assignment. Returns false if it has to join again.
async fn join(client: &mut Client, member: &mut Member) -> Result<bool, i16> {
    let to = member.coordinator();
    let request = JoinGroupRequest::default()
        .with_group_id(member.group_id())
        .with_member_id(string(&member.id))
        .with_session_timeout_ms(TIMEOUT_MS)
        .with_rebalance_timeout_ms(TIMEOUT_MS)
        .with_protocol_type(string("simulation"))
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(string("drawn"))]);
    let joined = client.call(&to, 5, &request, |it| it.error_code).await.response;
    if joined.error_code == 0 || is(joined.error_code, &[ErrorCode::MemberIdRequired]) {
        member.id = joined.member_id.to_string();
    }
    check(joined.error_code)?;
    member.epoch = joined.generation_id;
    // Only the leader is told who the members are.
    let owners: Vec<usize> =
        (0..client.all.shape.partitions).map(|_| client.dice.index(joined.members.len())).collect();
    let assignments = joined.members.iter().enumerate().map(|(place, other)| {
        let partitions: Bytes = (0..).zip(&owners).filter(|(_, owner)| **owner == place).map(|(it, _)| it).collect();
        SyncGroupRequestAssignment::default().with_member_id(other.member_id.clone()).with_assignment(partitions)
    });
    let request = SyncGroupRequest::default()
        .with_group_id(member.group_id())
        .with_generation_id(member.epoch)
        .with_member_id(string(&member.id))
        .with_assignments(assignments.collect());
    let Some(synced) = client.attempt(&to, 3, &request, |it| it.error_code).await else { return Ok(false) };
    check(synced.code)?;
    member.assign(client, synced.response.assignment.iter().map(|partition| i32::from(*partition)).collect());
    Ok(true)
}
