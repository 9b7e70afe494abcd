//! A member of a share group (KIP-932). Each of its share sessions has one fetch.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::protocol::Request;
use model::{ErrorCode, PartitionIndex};
use wire::messages::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
};
use wire::messages::share_fetch::{AcquiredRecords, FetchPartition, FetchTopic, ShareFetchRequest};
use wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;

use super::session::{Route, To, first_error, is};
use super::{Client, Phase};
use crate::dice::Draw;
use crate::invariants::commits::Commits;
use crate::plan::TOPIC;
use crate::rare::Rare;

pub const GROUP: &str = "share";
/// The session epoch of the request that ends a session.
const FINAL_EPOCH: i32 = -1;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;

/// What the members have seen, as partitions and offsets.
#[derive(Default)]
pub struct Record {
    /// The records that a member has got, and has not given back.
    delivered: BTreeSet<(i32, i64)>,
    /// The records whose acceptance the leader has confirmed, and when.
    accepted: BTreeMap<(i32, i64), u64>,
}

impl Record {
    /// Names a record that no member has kept, and that cannot have been deleted.
    pub fn undelivered(&self, commits: &Commits, partition: i32) -> Option<String> {
        let committed = commits.named(TOPIC, partition)?;
        let mut offsets = committed.records.lasting(committed.start..committed.end());
        let offset = offsets.find(|offset| !self.delivered.contains(&(partition, *offset)))?;
        Some(format!("the share group has not delivered offset {offset} of {TOPIC}-{partition}"))
    }

    fn was_accepted_before(&self, record: (i32, i64), ms: u64) -> bool {
        self.accepted.get(&record).is_some_and(|accepted_ms| *accepted_ms < ms)
    }
}

fn with_record<T>(client: &Client, change: impl FnOnce(&mut Record) -> T) -> T {
    change(client.all.share_group.lock().get_or_insert_default())
}

pub async fn run(mut client: Client) {
    client.with_status(|status| status.is_endless = true);
    with_record(&client, |_| ());
    let mut heartbeat = ShareGroupHeartbeatRequest {
        group_id: GROUP.to_owned(),
        member_id: host::random::uuid().to_string(),
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        ..Default::default()
    };
    let (to, mut partitions) = (To::Group(GROUP.to_owned()), Vec::new());
    loop {
        let response = client.call(&to, 1, &heartbeat, |it| it.error_code).await.response;
        let expelled = [ErrorCode::UnknownMemberId, ErrorCode::FencedMemberEpoch, ErrorCode::GroupIdNotFound];
        if is(response.error_code, &expelled) {
            client.all.journal.count(Rare::MemberFenced);
            heartbeat.member_epoch = 0;
            continue;
        } else if response.error_code != 0 {
            return client.unexpected("ShareGroupHeartbeat", response.error_code);
        }
        heartbeat.member_epoch = response.member_epoch;
        if let Some(assignment) = response.assignment {
            partitions = assignment.topic_partitions.into_iter().flat_map(|it| it.partitions).collect();
        }
        for PartitionIndex(partition) in partitions.clone() {
            let leader = To::Leader(partition);
            let route = client.route(&leader).await;
            match consume(&mut client, &heartbeat.member_id, route, partition).await {
                Some(0) => client.got_on(),
                failure => client.back_off(&leader, ShareFetchRequest::KEY, route.node, failure).await,
            }
        }
        let longest_ms = if client.phase() == Phase::Storm { 3_000 } else { 500 };
        client.pause(longest_ms).await;
    }
}

/// Fetches records and acknowledges them. Returns the first error code, or `None` if a response is lost.
async fn consume(client: &mut Client, member: &str, route: Route, partition: i32) -> Option<i16> {
    let partition_index = PartitionIndex(partition);
    let partitions = vec![FetchPartition { partition_index, ..Default::default() }];
    let request = ShareFetchRequest {
        group_id: Some(GROUP.to_owned()),
        member_id: Some(member.to_owned()),
        max_wait_ms: 100,
        min_bytes: 1,
        max_records: 50,
        batch_size: 50,
        topics: vec![FetchTopic { topic_id: route.topic, partitions, ..Default::default() }],
        ..Default::default()
    };
    let is_judged = client.newest_leader(TOPIC, partition).is_some_and(|(_, leader)| leader == route.node);
    let asked_ms = client.all.journal.now_ms();
    let mut response = client.ask(route.node, 1, &request).await?;
    let data = response.responses.pop().and_then(|mut topic| topic.partitions.pop()).unwrap_or_default();
    let code = first_error([response.error_code, data.error_code]);
    if code != 0 || data.acquired_records.is_empty() {
        return Some(code);
    }
    let (mut acknowledgement_batches, mut accepted) = (Vec::new(), Vec::new());
    for AcquiredRecords { first_offset, last_offset, delivery_count, .. } in data.acquired_records {
        let what = format!("{first_offset} to {last_offset} of {TOPIC}-{partition} from node {}", route.node);
        client.tell(format_args!("acquires {what}, delivery {delivery_count}"));
        let records = (first_offset.0..=last_offset.0).map(|offset| (partition, offset));
        let is_repeated = with_record(client, |seen| records.clone().any(|it| seen.was_accepted_before(it, asked_ms)));
        if is_judged && is_repeated {
            client.violate("an accepted record is delivered again", what);
        }
        if delivery_count > 1 {
            client.all.journal.count(Rare::Redelivery);
        }
        let verdict = if delivery_count == 1 && client.dice.one_in(6) { RELEASE } else { ACCEPT };
        accepted.extend(records.filter(|_| verdict == ACCEPT));
        let acknowledge_types = vec![verdict];
        let batch = AcknowledgementBatch { first_offset, last_offset, acknowledge_types, ..Default::default() };
        acknowledgement_batches.push(batch);
    }
    with_record(client, |record| record.delivered.extend(&accepted));
    let partitions = vec![AcknowledgePartition { partition_index, acknowledgement_batches, ..Default::default() }];
    let request = ShareAcknowledgeRequest {
        group_id: request.group_id,
        member_id: request.member_id,
        share_session_epoch: FINAL_EPOCH,
        topics: vec![AcknowledgeTopic { topic_id: route.topic, partitions, ..Default::default() }],
        ..Default::default()
    };
    let response = client.ask(route.node, 1, &request).await?;
    let results = response.responses.iter().flat_map(|topic| &topic.partitions);
    let code = first_error(results.map(|it| it.error_code).chain([response.error_code]));
    if code == 0 {
        client.tell(format_args!("node {} confirms the acknowledgements for {TOPIC}-{partition}", route.node));
        let now_ms = client.all.journal.now_ms();
        with_record(client, |record| record.accepted.extend(accepted.into_iter().map(|it| (it, now_ms))));
    }
    Some(code)
}
