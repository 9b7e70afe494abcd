//! A member of a consumer group (KIP-848).

use client::protocol::{string, topic_name};
use kafka_protocol::messages::ConsumerGroupHeartbeatRequest;
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use model::ErrorCode;

use super::group::Member;
use super::session::{To, is};
use super::{Client, Phase};
use crate::dice::Draw;
use crate::plan::TOPIC;
use crate::rare::Rare;

const GROUP: &str = "consumer";
/// The member epoch of a heartbeat that leaves the group.
const LEAVING: i32 = -1;

pub async fn run(mut client: Client) {
    let topic_id = client.route(&To::Leader(0)).await.topic.0;
    let new_member = |client: &Client| Member::new(client, GROUP, host::random::uuid().to_string());
    let mut member = new_member(&client);
    while client.phase() < Phase::Ending {
        let owned = TopicPartitions::default().with_topic_id(topic_id).with_partitions(member.partitions.clone());
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(member.group_id())
            .with_member_id(string(&member.id))
            .with_member_epoch(member.epoch)
            .with_rebalance_timeout_ms(6_000)
            .with_subscribed_topic_names(Some(vec![topic_name(TOPIC)]))
            .with_topic_partitions(Some(if member.partitions.is_empty() { Vec::new() } else { vec![owned] }));
        let to = member.coordinator();
        if client.phase() == Phase::Storm && member.epoch > 0 && client.dice.one_in(25) {
            member = new_member(&client);
            // A member that does not say that it leaves has crashed.
            if client.dice.one_in(2) {
                client.attempt(&to, 1, &request.with_member_epoch(LEAVING), |it| it.error_code).await;
            }
            continue;
        }
        let response = client.call(&to, 1, &request, |it| it.error_code).await.response;
        let expelled = [ErrorCode::UnknownMemberId, ErrorCode::FencedMemberEpoch, ErrorCode::GroupIdNotFound];
        if is(response.error_code, &expelled) {
            client.all.journal.count(Rare::MemberFenced);
            member.epoch = 0;
            member.assign(&client, Vec::new());
            continue;
        } else if response.error_code != 0 {
            return client.unexpected("ConsumerGroupHeartbeat", response.error_code);
        }
        member.epoch = response.member_epoch;
        if let Some(assignment) = response.assignment {
            member.assign(&client, assignment.topic_partitions.into_iter().flat_map(|it| it.partitions).collect());
        }
        if member.commit(&mut client).await {
            client.got_on();
        }
        client.pause(2_500).await;
    }
}
