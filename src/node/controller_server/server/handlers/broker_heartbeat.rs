//! BrokerHeartbeat v0 to v2: renews a broker's session, and handles its requests to be fenced, unfenced or shut down
//! (KIP-631, KIP-858, KIP-1066).

use controller::{BrokerHeartbeat, BrokerReport, DrainedPartitions, Event, Reply};
use model::acl::AclOperation;
use model::{ErrorCode, InternalTopic};
use requests::FileSlice;
use sorting::Collect as _;
use wire::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use wire::own_fields::{
    self, AwaitsPeers, BrokerState, Doubts, PartitionId, PlannedHandover, PlannedHandovers, RequiredStart, Rulings,
    UnreachedBrokers,
};
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;

impl Handle<BrokerHeartbeatRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: BrokerHeartbeatRequest,
    ) -> HandlerResponse<BrokerHeartbeatResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::ClusterAction) {
            return BrokerHeartbeatResponse { error_code: error.code.code(), ..Default::default() }.into();
        }
        let report = report(&request);
        let doubts = doubts(&request);
        let drained = drained(&request);
        let heartbeat = BrokerHeartbeat {
            broker: request.broker_id,
            epoch: request.broker_epoch,
            metadata_offset: request.current_metadata_offset,
            want_fence: request.want_fence,
            want_shut_down: request.want_shut_down,
            offline_log_dirs: request.offline_log_dirs,
            cordoned_log_dirs: request.cordoned_log_dirs,
            unreached: own_fields::get_tag::<UnreachedBrokers>(&request.unknown_tags).map(|it| it.epochs),
            lacks_oauth_keys: own_fields::get_tag::<BrokerState>(&request.unknown_tags)
                .is_some_and(|it| it.lacks_oauth_keys),
        };
        let mut response = BrokerHeartbeatResponse::default();
        let not_controller =
            BrokerHeartbeatResponse { error_code: ErrorCode::NotController.code(), ..Default::default() };
        let has_short = doubts.as_ref().is_some_and(|it| !it.short.is_empty());
        let (rulings, handovers, reply) = if has_short {
            // The broker reports replicas that have lost records. Let the controller deal with those before it sees the
            // heartbeat. Otherwise the heartbeat could unfence the broker, and those replicas could be elected leader.
            let Some(rulings) = self.rule_on(doubts).await else { return not_controller.into() };
            let (handovers, reply) =
                tokio::join!(self.handovers(drained), self.submit(Event::BrokerHeartbeat(heartbeat)));
            (Some(rulings), handovers, reply)
        } else {
            tokio::join!(self.rule_on(doubts), self.handovers(drained), self.submit(Event::BrokerHeartbeat(heartbeat)))
        };
        let Some(rulings) = rulings else { return not_controller.into() };
        if report.is_some() {
            own_fields::insert_tag(&mut response.unknown_tags, &rulings);
        }
        if let Some(handovers) = handovers {
            own_fields::insert_tag(&mut response.unknown_tags, &handovers);
        }
        if let Some((report, node)) = report.zip(self.me.upgrade()).filter(|_| reply.is_ok()) {
            // The heartbeat does not wait for the elections.
            host::task::spawn(async move {
                if let Ok(Reply::Healed(notices)) = node.submit(Event::BrokerReport(report)).await {
                    notices.iter().for_each(|notice| tracing::warn!("{notice}"));
                }
            });
        }
        if let Ok(Reply::BrokerHeartbeat(Ok(status))) = &reply
            && status.awaits_peers
        {
            own_fields::insert_tag(&mut response.unknown_tags, &AwaitsPeers::default());
        }
        match reply {
            Ok(Reply::BrokerHeartbeat(Ok(status))) => BrokerHeartbeatResponse {
                is_caught_up: status.caught_up,
                is_fenced: status.fenced,
                should_shut_down: status.should_shut_down,
                ..response
            },
            Ok(Reply::BrokerHeartbeat(Err(error))) => {
                BrokerHeartbeatResponse { error_code: error.code.code(), ..response }
            }
            _ => not_controller,
        }
        .into()
    }
}

impl ControllerNode {
    /// Submits a broker's report of replicas that may lack committed records, and returns the controller's decisions on
    /// them. Returns `None` if this node is not the active controller.
    async fn rule_on(&self, doubts: Option<controller::Doubts>) -> Option<Rulings> {
        let mut rulings = Rulings::default();
        let Some(doubts) = doubts else { return Some(rulings) };
        let Ok(Reply::Rulings(decided)) = self.submit(Event::Doubts(doubts)).await else { return None };
        for notice in decided.notices {
            tracing::warn!("{notice}");
        }
        for (topic, index) in decided.upheld {
            rulings.upheld.push(PartitionId::new(topic, index));
        }
        for ((topic, index), (leader_epoch, start)) in decided.starts {
            let id = PartitionId::new(topic, index);
            rulings.starts.push(RequiredStart { id, leader_epoch, start, ..Default::default() });
        }
        Some(rulings)
    }

    /// Submits a leader's report of the partitions that it is ready to hand over, and returns all that it is about to
    /// lose. Returns `None` if there is no report, or if this node is not the active controller.
    async fn handovers(&self, drained: Option<DrainedPartitions>) -> Option<PlannedHandovers> {
        let Ok(Reply::Handovers { announced, metadata_offset }) = self.submit(Event::Drained(drained?)).await else {
            return None;
        };
        let mut planned = PlannedHandovers { metadata_offset, ..Default::default() };
        for ((topic, index), announced_at) in announced {
            let id = PartitionId::new(topic, index);
            planned.handovers.push(PlannedHandover { id, announced_at, ..Default::default() });
        }
        Some(planned)
    }
}

fn drained(request: &BrokerHeartbeatRequest) -> Option<DrainedPartitions> {
    let planned: PlannedHandovers = own_fields::get_tag(&request.unknown_tags)?;
    let drained = planned.handovers.iter().map(|it| (it.id.key(), it.announced_at)).collect_map();
    Some(DrainedPartitions { broker: request.broker_id, epoch: request.broker_epoch, drained })
}

fn doubts(request: &BrokerHeartbeatRequest) -> Option<controller::Doubts> {
    let doubts: Doubts = own_fields::get_tag(&request.unknown_tags)?;
    Some(controller::Doubts {
        broker: request.broker_id,
        epoch: request.broker_epoch,
        short: doubts.short.iter().map(PartitionId::key).collect(),
        objections: doubts.objections.iter().map(|log| (log.id.key(), (log.leader_epoch, log.summary()))).collect_map(),
    })
}

fn report(request: &BrokerHeartbeatRequest) -> Option<BrokerReport> {
    let fields = request.unknown_tags.iter().map(|(tag, bytes)| (*tag as i32, bytes.clone())).collect_map();
    let state: BrokerState = own_fields::get(&fields)?;
    let wanted = state.internal_topics.iter();
    Some(BrokerReport {
        broker: request.broker_id,
        epoch: request.broker_epoch,
        leaderless: state.leaderless.iter().map(|log| (log.id.key(), (log.leader_epoch, log.summary()))).collect_map(),
        usable_bytes: state.usable_bytes.try_into().ok(),
        shortages: own_fields::get(&fields).map(own_fields::DirectoryShortages::into_shortages).unwrap_or_default(),
        wanted_replicas: wanted
            .filter_map(|it| {
                let topic = InternalTopic::named_or_schemas(&it.name)?;
                let count = it.replicas.try_into().ok()?;
                Some((topic, count))
            })
            .collect_map(),
    })
}
