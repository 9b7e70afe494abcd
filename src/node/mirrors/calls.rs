//! Sends many requests to a cluster in few round trips. This matters because a source may be far away, and applications
//! are down while a promotion waits for the responses.

use std::collections::BTreeMap;

use client::ClientError;
use client::cluster::{Address, Cluster, CoordinatorType, Dialer};
use client::protocol::string;
use futures_util::future::join_all;
use host::task::compiled_once;
use kafka_protocol::messages::{FindCoordinatorRequest, MetadataRequest};
use kafka_protocol::protocol::Request;
use wire::client::{AnyRequest, AnyResponse, ClientRequest};

use crate::{Result, TIMEOUT};

/// Up to this many requests are sent one after another on one connection. Only beyond that is another connection worth
/// the time for its handshakes.
const PER_CONNECTION: usize = 4;
/// The maximum number of connections to each broker.
const MAX_CONNECTIONS: usize = 16;
/// From this version on, FindCoordinator takes many keys (KIP-699).
const WITH_MANY_KEYS: i16 = 4;
const KEYS_PER_REQUEST: usize = 1_000;

/// Sends each request to its broker, and returns the responses in the same order.
pub async fn call_all<R: ClientRequest>(
    cluster: &mut Cluster,
    requests: &[(i32, R)],
) -> Result<Vec<Result<R::Response>>> {
    let requests = Vec::from_iter(requests.iter().map(|(broker, request)| (*broker, request as &dyn AnyRequest)));
    let responses = call_all_any(cluster, &requests).await?;
    Ok(responses.into_iter().map(|response| response.map(AnyResponse::into_typed::<R>)).collect())
}

#[compiled_once]
async fn call_all_any(cluster: &mut Cluster, requests: &[(i32, &dyn AnyRequest)]) -> Result<Vec<Result<AnyResponse>>> {
    let mut by_broker = BTreeMap::<i32, Vec<(usize, &dyn AnyRequest)>>::new();
    for (at, (broker, request)) in requests.iter().enumerate() {
        by_broker.entry(*broker).or_default().push((at, *request));
    }
    let longest = by_broker.values().map(Vec::len).max().unwrap_or(0);
    let mut responses = BTreeMap::new();
    if longest <= PER_CONNECTION {
        for turn in 0..longest {
            let (places, calls): (Vec<usize>, Vec<_>) = by_broker
                .iter()
                .filter_map(|(broker, all)| all.get(turn).map(|(at, request)| (*at, (*broker, *request))))
                .unzip();
            let answered = cluster.call_brokers_any(calls).await;
            responses.extend(places.into_iter().zip(answered.into_iter().map(|(_, response)| response)));
        }
        return Ok(responses.into_values().collect());
    }
    let brokers = cluster.metadata(&MetadataRequest::default().with_topics(Some(Vec::new()))).await?.brokers;
    let mut connections = Vec::new();
    for (id, all) in &by_broker {
        let broker = brokers.iter().find(|broker| broker.node_id.0 == *id);
        let broker = broker.ok_or_else(|| ClientError::Connection(format!("broker {id} is not available")))?;
        let port = broker.port.try_into().map_err(|_| ClientError::Connection(format!("broker {id} has no port")))?;
        let address = Address { host: broker.host.to_string(), port };
        for share in all.chunks(PER_CONNECTION.max(all.len().div_ceil(MAX_CONNECTIONS))) {
            connections.push(call_in_turn(cluster.dialer(), *id, address.clone(), share));
        }
    }
    responses.extend(join_all(connections).await.into_iter().flatten());
    Ok(responses.into_values().collect())
}

/// Sends requests one after another on a new connection. After an error, the remaining requests fail without being
/// sent, because each of them would take as long to fail.
async fn call_in_turn(
    dialer: &Dialer,
    broker: i32,
    address: Address,
    requests: &[(usize, &dyn AnyRequest)],
) -> Vec<(usize, Result<AnyResponse>)> {
    let mut connection = dialer.connect_to_broker(broker, &address, TIMEOUT).await;
    let mut responses = Vec::new();
    for (at, request) in requests {
        let response = match &mut connection {
            Ok(connection) => client::cluster::call_any(connection, *request, TIMEOUT).await,
            Err(error) => Err(error.clone()),
        };
        if let Err(error) = &response {
            connection = Err(error.clone());
        }
        responses.push((*at, response));
    }
    responses
}

/// Returns the coordinator of each group, in the same order.
pub async fn coordinators(cluster: &mut Cluster, groups: &[&str]) -> Result<Vec<Result<i32>>> {
    let Some(first) = groups.first() else { return Ok(Vec::new()) };
    // This call waits until the offsets topic exists. Ignore its error, which the next call would return again.
    let _ = cluster.coordinator(CoordinatorType::Group, first).await;
    find_coordinators(cluster, CoordinatorType::Group as i8, groups).await
}

/// Returns the coordinator of each key of this type, in the same order.
pub async fn find_coordinators(cluster: &mut Cluster, key_type: i8, keys: &[&str]) -> Result<Vec<Result<i32>>> {
    let per_request = if cluster.supports(FindCoordinatorRequest::KEY, WITH_MANY_KEYS) { KEYS_PER_REQUEST } else { 1 };
    let any = cluster.bootstrap_id().await?.ok_or_else(|| ClientError::Connection("no broker is running".into()))?;
    let mut requests = Vec::new();
    for chunk in keys.chunks(per_request) {
        let keys = chunk.iter().map(|key| string(key)).collect();
        requests.push((any, FindCoordinatorRequest::default().with_key_type(key_type).with_coordinator_keys(keys)));
    }
    let mut found = BTreeMap::new();
    for response in call_all(cluster, &requests).await? {
        for it in response?.coordinators {
            found.insert(it.key.to_string(), client::error::check(it.error_code, None).map(|()| it.node_id.0));
        }
    }
    Ok(keys.iter().map(|key| found.remove(*key).unwrap_or_else(|| Err(unanswered()))).collect())
}

/// Returns the error for an entry that is missing from a response.
pub fn unanswered() -> ClientError {
    ClientError::Connection("the response leaves it out".to_owned())
}
