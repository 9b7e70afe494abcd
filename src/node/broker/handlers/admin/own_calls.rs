//! Ottla's own calls, which travel in the tagged fields of DescribeCluster.
//!
//! Kafka asks for no right to send that request. So [`CALLS`] says who may make each call, and no call is answered
//! without a row there.

#[cfg(test)]
mod tests;

use mirroring::{Message as _, Order};
use model::acl::AclOperation::{self, Alter, ClusterAction, Describe};
use model::acl::ResourceType;
use share_state::in_flight::InFlightQuery;
use wire::Context;
use wire::own_fields::{self, RegistryCall, TaggedFields, is_requested, with};

use self::Access::{Cluster, EachItem};
use crate::handlers::audit::mirrors::refuse_mirror_order;
use crate::metrics::activity::BrokerReport;
use crate::metrics::traffic;
use crate::node::Node;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    Activity,
    Unread,
    InterBrokerLogin,
    BrokersAudit,
    ControllersAudit,
    BusiestClients,
    Refusals,
    ConnectedClients,
    TopicUse,
    GroupWarnings,
    TimeLags,
    Traffic,
    InFlight,
    Registry,
    ForwardedRegistry,
    MirrorQuery,
    MirrorOrder,
}

/// Who may make a call.
#[derive(Clone, Copy)]
enum Access {
    /// A client that has all of these rights on the cluster.
    Cluster(&'static [AclOperation]),
    /// Any client. The call checks the client's rights on each topic, group or subject that it reports or changes.
    EachItem,
}

/// Returns true if a request with these fields makes the call.
type IsMade = fn(&TaggedFields) -> bool;

const CALLS: &[(Call, IsMade, Access)] = &[
    (Call::Activity, is_requested::<BrokerReport>, Cluster(&[ClusterAction])),
    (Call::Unread, is_requested::<own_fields::UnreadQuery>, Cluster(&[ClusterAction])),
    (Call::InterBrokerLogin, is_requested::<own_fields::InterBrokerLogin>, Cluster(&[Alter])),
    (Call::BrokersAudit, is_requested::<own_fields::RecentAudit>, Cluster(&[Alter])),
    (Call::ControllersAudit, is_requested::<own_fields::ControllersAudit>, Cluster(&[Alter])),
    (Call::BusiestClients, is_requested::<own_fields::BusiestClients>, Cluster(&[Describe])),
    (Call::Refusals, is_requested::<own_fields::RecentRefusals>, Cluster(&[Describe])),
    (Call::ConnectedClients, is_requested::<own_fields::ConnectedClients>, Cluster(&[Describe])),
    (Call::TopicUse, is_requested::<own_fields::TopicUseQuery>, EachItem),
    (Call::GroupWarnings, is_requested::<own_fields::GroupWarnings>, EachItem),
    (Call::TimeLags, is_requested::<own_fields::TimeLagQuery>, EachItem),
    (Call::Traffic, is_requested::<own_fields::TrafficQuery>, EachItem),
    (Call::InFlight, is_requested::<InFlightQuery>, EachItem),
    (Call::Registry, is_own_registry_call, EachItem),
    (Call::ForwardedRegistry, is_forwarded_registry_call, Cluster(&[ClusterAction])),
    (Call::MirrorQuery, is_mirror_query, Cluster(&[Describe])),
    (Call::MirrorOrder, is_mirror_order, Cluster(&[Describe, Alter])),
];

fn is_own_registry_call(fields: &TaggedFields) -> bool {
    own_fields::get::<RegistryCall>(fields).is_some_and(|call| call.address.is_empty())
}

fn is_forwarded_registry_call(fields: &TaggedFields) -> bool {
    own_fields::get::<RegistryCall>(fields).is_some_and(|call| !call.address.is_empty())
}

/// An order that this release cannot read counts as a query, because the answer only says that it is unknown.
fn is_mirror_query(fields: &TaggedFields) -> bool {
    fields.contains_key(&mirroring::TAG) && !is_mirror_order(fields)
}

fn is_mirror_order(fields: &TaggedFields) -> bool {
    Order::from_fields(fields).is_some_and(|order| !matches!(order, Order::Describe { .. }))
}

impl Node {
    /// Answers the calls in the tagged fields of a request, and returns the tagged fields of the response.
    pub(super) async fn answer_own_calls(&self, context: &Context, request: &TaggedFields) -> TaggedFields {
        let mut response = TaggedFields::new();
        for &(call, is_made, access) in CALLS {
            if !is_made(request) {
                continue;
            }
            let missing_right = match access {
                Cluster(needed) => needed.iter().find(|right| !self.authorization(context).cluster(**right)),
                EachItem => None,
            };
            let answer = match missing_right {
                None => Box::pin(self.answer_call(call, context, request)).await,
                Some(right) => self.refuse_call(call, *right, context, request),
            };
            response.extend(answer.unwrap_or_default());
        }
        response
    }

    /// Returns `None` if the call is malformed, or if this broker has nothing to say.
    async fn answer_call(&self, call: Call, context: &Context, request: &TaggedFields) -> Option<TaggedFields> {
        let rights = self.authorization(context);
        Some(match call {
            Call::Activity => with(&BrokerReport::of(&self.replicas, &self.groups, &self.metrics).await),
            Call::Unread => with(&self.group_watch.leader.answer(own_fields::get(request)?).await?),
            Call::InterBrokerLogin => with(self.scram_login.as_ref()?),
            Call::BrokersAudit => with(&requests::audit::recent(self.id())),
            Call::ControllersAudit => with(&self.controllers.recent_audit().await),
            Call::BusiestClients => with(&self.storms.busiest()),
            Call::Refusals => with(&requests::refusals::latest()),
            Call::ConnectedClients => with(&self.metrics.connected.report()),
            Call::TopicUse => with(&self.topic_use.report(&own_fields::get(request)?, &self.groups, &rights).await),
            Call::GroupWarnings => with(&self.group_watch.visible_warnings(&rights)),
            Call::TimeLags => with(&self.group_watch.visible_time_lags(&own_fields::get(request)?, &rights)),
            Call::Traffic => with(&traffic::report(&self.replicas, &own_fields::get(request)?, &rights)),
            Call::InFlight => {
                let query: InFlightQuery = own_fields::get(request)?;
                if !rights.group(Describe, &query.group) {
                    return None;
                }
                let is_visible = |topic: &str| rights.lists(Describe, ResourceType::Topic, topic);
                with(&self.share.delivery.in_flight(&query.group, is_visible))
            }
            Call::Registry => with(&self.registry.as_ref()?.answer_tool(own_fields::get(request)?, context).await),
            Call::ForwardedRegistry => self.registry.as_ref()?.answer_broker(own_fields::get(request)?, context).await,
            Call::MirrorQuery | Call::MirrorOrder => self.answer_mirror_order(context, request).await,
        })
    }

    /// Answers a client that lacks `right`. Most calls get no answer then, as from Apache Kafka.
    fn refuse_call(
        &self,
        call: Call,
        right: AclOperation,
        context: &Context,
        request: &TaggedFields,
    ) -> Option<TaggedFields> {
        match call {
            Call::ForwardedRegistry => Some(self.registry.as_ref()?.refuse_broker(String::new())),
            Call::MirrorQuery | Call::MirrorOrder => Some(refuse_mirror_order(context, request, right)),
            _ => None,
        }
    }
}
