//! Sends requests to particular brokers, concurrently.

use futures_util::future::join_all;
use host::clock::monotonic;
use host::task::compiled_once;
use sorting::Order as _;
use wire::client::{AnyRequest, AnyResponse, ClientRequest};

use super::dialer::call_any;
use super::{Address, Cluster, OfResponse};
use crate::Connection;
use crate::error::{self, ClientError};

/// The response of each broker, with its node id.
pub type Responses<R> = Vec<(i32, Result<R, ClientError>)>;

impl Cluster {
    /// Sends a request to a broker. If the cached connection is broken, reconnects and retries once.
    ///
    /// # Errors
    /// The cluster has no such broker, or the request fails for a reason listed in [`Cluster::call`].
    pub async fn call_broker<R: ClientRequest>(&mut self, id: i32, request: &R) -> Result<R::Response, ClientError> {
        self.call_broker_any(id, request).await.map(AnyResponse::into_typed::<R>)
    }

    #[compiled_once]
    pub(super) async fn call_broker_any(
        &mut self,
        id: i32,
        request: &dyn AnyRequest,
    ) -> Result<AnyResponse, ClientError> {
        let response = self.call_brokers_any(vec![(id, request)]).await.pop();
        response.map_or_else(|| Err(unavailable(id)), |(_, response)| response)
    }

    /// Sends requests as [`Cluster::call_broker`] does, all at once. The responses are in the order of the requests.
    pub async fn call_brokers<R: ClientRequest>(&mut self, requests: Vec<(i32, &R)>) -> Responses<R::Response> {
        let mut erased: Vec<(i32, &dyn AnyRequest)> = Vec::new();
        for (id, request) in requests {
            erased.push((id, request));
        }
        typed::<R>(self.call_brokers_any(erased).await)
    }

    /// As [`Cluster::call_brokers`], for code that is compiled once for all APIs.
    #[compiled_once]
    pub async fn call_brokers_any(&mut self, requests: Vec<(i32, &dyn AnyRequest)>) -> Responses<AnyResponse> {
        let ids: Vec<i32> = requests.iter().map(|(id, _)| *id).collect();
        let addresses = self.addresses_of(&ids).await;
        let (started, timeout, dialer) = (monotonic(), self.patience.for_response(), &self.dialer);
        let mut calls = Vec::new();
        for ((id, request), address) in requests.into_iter().zip(addresses) {
            let cached = self.connections.remove(&id);
            calls.push(async move {
                if let Some(mut connection) = cached {
                    let response = call_any(&mut connection, request, timeout).await;
                    if !connection.is_broken() || monotonic() >= started.plus(timeout) {
                        return Ok((connection, response));
                    }
                }
                let mut connection = dialer.connect_to_broker(id, &address?, timeout).await?;
                let left = started.plus(timeout).duration_since(monotonic());
                let response = call_any(&mut connection, request, left).await;
                Ok((connection, response))
            });
        }
        let outcomes: Vec<Result<(Connection, _), ClientError>> = join_all(calls).await;
        let has_timed_out = monotonic() >= started.plus(timeout);
        let mut responses = Vec::new();
        for (id, outcome) in ids.into_iter().zip(outcomes) {
            let response = outcome.and_then(|(connection, response)| match response {
                Err(ClientError::Connection(reason)) => Err(ClientError::Connection(format!("broker {id}: {reason}"))),
                response => {
                    self.connections.insert(id, connection);
                    response
                }
            });
            if let Err(error @ ClientError::Connection(_)) = &response {
                // The broker may restart with a different address.
                self.brokers.remove(&id);
                if has_timed_out {
                    self.patience.give_up_on(id, error);
                    self.patience.spend(started);
                }
            }
            responses.push((id, response));
        }
        responses
    }

    /// Sends a request to a broker, and retries on retriable errors, for example while a coordinator is loading. `code`
    /// extracts the error code from a response.
    ///
    /// # Errors
    /// As for [`Cluster::call_broker`].
    pub async fn call_until_loaded<R: ClientRequest>(
        &mut self,
        id: i32,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, ClientError> {
        let retries = self.patience.start_retries();
        loop {
            let response = self.call_broker(id, request).await?;
            if !error::is_transient(code(&response)) || !self.patience.backs_off(retries).await {
                return Ok(response);
            }
        }
    }

    /// Sends a request to the brokers `ids` concurrently, and retries as [`Cluster::call_until_loaded`] does. If a
    /// broker's response has an error code, the result for that broker is an error.
    pub async fn call_each<R: ClientRequest>(
        &mut self,
        ids: Vec<i32>,
        request: &R,
        code: fn(&R::Response) -> i16,
    ) -> Responses<R::Response> {
        typed::<R>(self.call_each_any(ids, request, &|response| code(response.as_typed::<R>())).await)
    }

    #[compiled_once]
    async fn call_each_any(
        &mut self,
        mut ids: Vec<i32>,
        request: &dyn AnyRequest,
        code: &OfResponse<'_, i16>,
    ) -> Responses<AnyResponse> {
        let (retries, mut done) = (self.patience.start_retries(), Vec::new());
        loop {
            let mut loading = Vec::new();
            for (id, response) in self.call_brokers_any(ids.iter().map(|id| (*id, request)).collect()).await {
                let code = response.as_ref().map_or(0, code);
                let response = error::check(code, Some(&format!("broker {id}"))).and(response);
                if error::is_transient(code) { &mut loading } else { &mut done }.push((id, response));
            }
            ids = loading.iter().map(|(id, _)| *id).collect();
            if ids.is_empty() || !self.patience.backs_off(retries).await {
                done.append(&mut loading);
                done.order_by_key(|(id, _)| *id);
                return done;
            }
        }
    }

    /// Opens a new, uncached connection to a broker.
    ///
    /// # Errors
    /// The cluster has no such broker, or it cannot be reached.
    #[compiled_once]
    pub async fn connect_to(&mut self, id: i32) -> Result<Connection, ClientError> {
        self.start_connecting(id).await.await
    }

    /// Returns a new client that has this broker as its bootstrap broker, and so gets this broker's view of the
    /// cluster.
    ///
    /// # Errors
    /// As for [`Cluster::connect_to`].
    #[compiled_once]
    pub async fn through(&mut self, id: i32) -> Result<Self, ClientError> {
        let addresses = self.addresses_of(&[id]).await.into_iter().collect::<Result<_, _>>()?;
        Self::start(addresses, self.dialer.clone(), self.patience.timeout()).await
    }

    /// Looks up a broker, and returns a future that connects to it without borrowing the cluster.
    pub(crate) async fn start_connecting(
        &mut self,
        id: i32,
    ) -> impl Future<Output = Result<Connection, ClientError>> + Send + use<> {
        // The broker may have restarted with a different address.
        self.brokers.remove(&id);
        let address = self.addresses_of(&[id]).await.pop().unwrap_or_else(|| Err(unavailable(id)));
        let (dialer, timeout) = (self.dialer.clone(), self.patience.for_response());
        async move { dialer.connect_to_broker(id, &address?, timeout).await }
    }

    /// Returns the address of each broker, or the reason not to connect to it.
    pub(super) async fn addresses_of(&mut self, ids: &[i32]) -> Vec<Result<Address, ClientError>> {
        let is_unknown = |id: &i32| !self.brokers.contains_key(id) && self.patience.given_up(*id).is_none();
        let lookup = if ids.iter().any(is_unknown) { self.broker_ids().await.map(drop) } else { Ok(()) };
        let address = |id: &i32| match (self.patience.given_up(*id), self.brokers.get(id)) {
            (Some(error), _) => Err(error),
            (None, Some(address)) => Ok(address.clone()),
            (None, None) => lookup.clone().and(Err(unavailable(*id))),
        };
        ids.iter().map(address).collect()
    }
}

fn typed<R: ClientRequest>(responses: Responses<AnyResponse>) -> Responses<R::Response> {
    let mut typed = Vec::new();
    for (id, response) in responses {
        typed.push((id, response.map(AnyResponse::into_typed::<R>)));
    }
    typed
}

fn unavailable(id: i32) -> ClientError {
    ClientError::Connection(format!("broker {id} is not available"))
}
