//! AlterClientQuotas v0 to v1: sets and removes quotas of users, client ids and IP addresses (KIP-546).

use std::collections::BTreeSet;
use std::net::IpAddr;

use controller::{AlterClientQuotas, ApiError, Event, QuotaAlteration, Reply};
use host::task::JoinSet;
use kafka_protocol::messages::alter_client_quotas_response::{EntityData, EntryData};
use kafka_protocol::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse, alter_client_quotas_request};
use metadata::QuotaEntity;
use model::ErrorCode;
use model::acl::AclOperation;
use requests::FileSlice;
use requests::text::{owned_or_none, text, text_or_null};
use sorting::Collect as _;
use wire::{Context, Handle, HandlerResponse};

use super::submit_error;
use crate::server::ControllerNode;

/// The maximum number of DNS lookups per request; any further hosts are treated as unknown.
const MAX_LOOKUPS: usize = 100;

impl Handle<AlterClientQuotasRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: AlterClientQuotasRequest,
    ) -> HandlerResponse<AlterClientQuotasResponse, FileSlice> {
        let (mut alterations, mut entities) = (Vec::with_capacity(request.entries.len()), Vec::new());
        for entry in request.entries {
            let quotas = entry.ops.iter().map(|op| (op.key.to_string(), (!op.remove).then_some(op.value)));
            alterations.push(QuotaAlteration { entity: entity(&entry.entity), quotas: quotas.collect() });
            // Keep the entities, because the response must list them even if the whole request is rejected. Keep them
            // as they came in the request: a `QuotaEntity` takes several times as much memory.
            entities.push(entry.entity);
        }
        let reject = |error: ApiError| entities.iter().map(|parts| (entity(parts), Err(error.clone()))).collect();
        let results = if !self.authorization(context).cluster(AclOperation::AlterConfigs) {
            drop(alterations);
            reject(ApiError::new(ErrorCode::ClusterAuthorizationFailed, "Cluster authorization failed."))
        } else {
            let unknown_hosts = unknown_hosts(&alterations).await;
            let event = AlterClientQuotas { alterations, unknown_hosts, validate_only: request.validate_only };
            match self.submit_for(context, Event::AlterClientQuotas(event)).await {
                Ok(Reply::AlterClientQuotas(results)) => results,
                other => reject(submit_error(context, &other)),
            }
        };
        drop(entities);
        let entries = results.into_iter().map(|(entity, result)| {
            let entity = entity.into_iter().map(|(kind, name)| {
                EntityData::default().with_entity_type(text(kind)).with_entity_name(text_or_null(name))
            });
            let (error, message) = match result {
                Ok(()) => (ErrorCode::None, None),
                Err(error) => (error.code, error.message),
            };
            EntryData::default()
                .with_entity(entity.collect())
                .with_error_code(error.code())
                .with_error_message(text_or_null(message))
        });
        AlterClientQuotasResponse::default().with_entries(entries.collect()).into()
    }
}

fn entity(parts: &[alter_client_quotas_request::EntityData]) -> QuotaEntity {
    parts.iter().map(|part| (part.entity_type.to_string(), owned_or_none(part.entity_name.clone()))).collect_map()
}

/// Returns the invalid names of `ip` entities. A valid name is an IP address or a resolvable host name.
async fn unknown_hosts(alterations: &[QuotaAlteration]) -> BTreeSet<String> {
    let names = alterations.iter().filter_map(|alteration| alteration.entity.get("ip")?.as_deref());
    let hosts: BTreeSet<&str> = names.filter(|name| name.parse::<IpAddr>().is_err()).collect_set();
    let mut unknown: BTreeSet<String> = hosts.into_iter().map(str::to_owned).collect_set();
    let mut lookups = JoinSet::new();
    for host in unknown.iter().take(MAX_LOOKUPS).cloned() {
        lookups
            .spawn(async move { host::net::resolve(&host, 0).await.is_ok_and(|all| !all.is_empty()).then_some(host) });
    }
    while let Some(lookup) = lookups.join_next().await {
        if let Ok(Some(known)) = lookup {
            unknown.remove(&known);
        }
    }
    unknown
}
