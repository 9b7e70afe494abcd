//! Sends many requests to brokers in few round trips. This matters for APIs that name only one item, because a cluster
//! may be far away.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use host::task::compiled_once;
use wire::client::{AnyRequest, AnyResponse, ClientRequest};

use super::{Address, Cluster, Dialer, call_any};
use crate::ClientError;

/// Up to this many requests are sent one after another on one connection. Only beyond that is another connection worth
/// the time for its handshakes.
const PER_CONNECTION: usize = 4;
/// The maximum number of connections to each broker.
const MAX_CONNECTIONS: usize = 16;

impl Cluster {
    /// Sends each request to its broker, and returns the responses in the same order. A broker may get any number of
    /// requests.
    pub async fn call_spread<R: ClientRequest>(
        &mut self,
        requests: &[(i32, R)],
    ) -> Vec<Result<R::Response, ClientError>> {
        let requests = Vec::from_iter(requests.iter().map(|(broker, request)| (*broker, request as &dyn AnyRequest)));
        let responses = self.call_spread_any(&requests).await;
        responses.into_iter().map(|response| response.map(AnyResponse::into_typed::<R>)).collect()
    }

    #[compiled_once]
    async fn call_spread_any(&mut self, requests: &[(i32, &dyn AnyRequest)]) -> Vec<Result<AnyResponse, ClientError>> {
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
                let answered = self.call_brokers_any(calls).await;
                responses.extend(places.into_iter().zip(answered.into_iter().map(|(_, response)| response)));
            }
            return responses.into_values().collect();
        }
        // A broker may have restarted with a different address, so look them up again.
        self.brokers.retain(|id, _| !by_broker.contains_key(id));
        let ids = Vec::from_iter(by_broker.keys().copied());
        let addresses = self.addresses_of(&ids).await;
        let timeout = self.patience.for_response();
        let mut connections = Vec::new();
        for ((id, all), address) in by_broker.iter().zip(addresses) {
            for share in all.chunks(PER_CONNECTION.max(all.len().div_ceil(MAX_CONNECTIONS))) {
                connections.push(call_in_turn(&self.dialer, *id, address.clone(), share, timeout));
            }
        }
        responses.extend(join_all(connections).await.into_iter().flatten());
        responses.into_values().collect()
    }
}

/// Sends requests one after another on a new connection. If the connection fails, the remaining requests fail without
/// being sent, because each of them would take as long to fail.
async fn call_in_turn(
    dialer: &Dialer,
    broker: i32,
    address: Result<Address, ClientError>,
    requests: &[(usize, &dyn AnyRequest)],
    timeout: Duration,
) -> Vec<(usize, Result<AnyResponse, ClientError>)> {
    let mut connection = match address {
        Ok(address) => dialer.connect_to_broker(broker, &address, timeout).await,
        Err(error) => Err(error),
    };
    let mut responses = Vec::new();
    for (at, request) in requests {
        let response = match &mut connection {
            Ok(connection) => call_any(connection, *request, timeout).await,
            Err(error) => Err(error.clone()),
        };
        if let Err(error @ ClientError::Connection(_)) = &response {
            connection = Err(error.clone());
        }
        responses.push((*at, response));
    }
    responses
}
