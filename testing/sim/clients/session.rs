//! A client's connections: finds leaders and coordinators, pipelines requests, and retries them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use bytes::Bytes;
use client::protocol::{string, topic_name};
use client::{ChannelBuilder, RequestSender, ResponseReceiver};
use host::clock::{Instant, monotonic};
use host::task::{sleep, timeout};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{FindCoordinatorRequest, MetadataRequest, ResponseHeader};
use kafka_protocol::protocol::{Decodable, HeaderVersion, Request};
use model::{ErrorCode, TopicId, Uuid};

use super::Client;
use crate::dice::Draw;
use crate::node::BROKER_PORT;
use crate::plan::TOPIC;

/// The receiver of a request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum To {
    AnyBroker,
    /// The leader of a partition of [`TOPIC`].
    Leader(i32),
    Group(String),
    Transaction(String),
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Route {
    pub node: i32,
    /// The leader epoch and the topic, for a leader.
    pub epoch: i32,
    pub topic: TopicId,
}

#[derive(Default)]
pub struct Session {
    /// `request.timeout.ms`.
    pub timeout_ms: u64,
    /// `metadata.max.age.ms`. A leader is kept for this long, or until an error.
    pub metadata_age_ms: u64,
    /// The number of requests without a response. Each of them may still arrive.
    pub lost: u64,
    links: BTreeMap<i32, Link>,
    /// Each route, and when it was found.
    routes: BTreeMap<To, (Route, Instant)>,
    /// The newest leader epoch of each partition. Older metadata is ignored (KIP-320).
    epochs: BTreeMap<i32, i32>,
    failures_in_a_row: u32,
    /// The broker that last failed to respond. Like a real client, this one asks the others first.
    silent: Option<i32>,
}

struct Link {
    requests: RequestSender,
    responses: ResponseReceiver,
    /// The correlation ids of the last request and the last response.
    sent: i32,
    received: i32,
}

/// A response without a retriable error.
pub struct Reply<T> {
    pub response: T,
    pub code: i16,
    pub node: i32,
    /// True if an earlier attempt has failed, which may have had its effect all the same.
    pub is_retry: bool,
}

impl Session {
    pub fn new(timeout_ms: u64, metadata_age_ms: u64) -> Self {
        Self { timeout_ms, metadata_age_ms, ..Self::default() }
    }

    /// Closes a connection, whatever is in flight on it.
    pub fn disconnect(&mut self, node: i32) {
        if self.links.remove(&node).is_some_and(|link| link.sent != link.received) {
            self.lost += 1;
        }
    }
}

/// Returns true if a request should be sent again after this error.
pub fn is_retriable(code: i16) -> bool {
    client::error::is_transient(code) || is(code, &[ErrorCode::NetworkException, ErrorCode::BrokerNotAvailable])
}

pub fn is(code: i16, errors: &[ErrorCode]) -> bool {
    errors.iter().any(|error| error.code() == code)
}

/// Returns the first code that is an error, or 0.
pub fn first_error(codes: impl IntoIterator<Item = i16>) -> i16 {
    codes.into_iter().find(|code| *code != 0).unwrap_or(0)
}

impl Client {
    /// Sends a request, without waiting for its response. Returns `None` if the connection fails.
    pub async fn send<R: Request>(&mut self, node: i32, version: i16, request: &R) -> Option<()> {
        let id = self.session.links.get(&node).map_or(0, |link| link.sent) + 1;
        let frame = wire::client::encode_request(request, version, id, &self.name).expect("the version has all fields");
        let sent = self.send_frame(node, frame).await;
        if sent.is_none() {
            self.session.disconnect(node);
        }
        sent
    }

    async fn send_frame(&mut self, node: i32, frame: Bytes) -> Option<()> {
        let Session { links, timeout_ms, .. } = &mut self.session;
        if let Entry::Vacant(entry) = links.entry(node) {
            let (host, channel, deadline) =
                (self.all.shape.site.host_of(node), ChannelBuilder::default(), monotonic().plus_ms(1_000));
            let (requests, responses) = client::connect(&host, BROKER_PORT, &channel, -1, deadline).await.ok()?;
            entry.insert(Link { requests, responses, sent: 0, received: 0 });
        }
        let link = links.get_mut(&node)?;
        link.sent += 1;
        timeout(Duration::from_millis(*timeout_ms), link.requests.send(&frame)).await.ok()?.ok()
    }

    /// Returns the response to the oldest request in flight, or `None` if the connection fails or the time is up.
    pub async fn receive<R: Request>(&mut self, node: i32, version: i16) -> Option<R::Response> {
        let link = self.session.links.get_mut(&node)?;
        let limit = Duration::from_millis(self.session.timeout_ms);
        let Ok(Ok(mut frame)) = timeout(limit, link.responses.next()).await else {
            self.session.disconnect(node);
            return None;
        };
        link.received += 1;
        let (expected, header) =
            (link.received, ResponseHeader::decode(&mut frame, R::Response::header_version(version)));
        match (header, R::Response::decode(&mut frame, version)) {
            (Ok(header), Ok(response)) if header.correlation_id == expected => Some(response),
            (header, response) => {
                let evidence =
                    format!("API {} from node {node}, id {expected}: {header:?}, {:?}", R::KEY, response.err());
                self.violate("a response is invalid or out of order", evidence);
                None
            }
        }
    }

    /// Sends a request once, and waits for its response.
    pub async fn ask<R: Request>(&mut self, node: i32, version: i16, request: &R) -> Option<R::Response> {
        self.send(node, version, request).await?;
        self.receive::<R>(node, version).await
    }

    /// Sends a request once. Returns `None`, after a backoff, if it should be sent again.
    pub async fn attempt<R: Request>(
        &mut self,
        to: &To,
        version: i16,
        request: &R,
        code_of: fn(&R::Response) -> i16,
    ) -> Option<Reply<R::Response>> {
        let node = self.route(to).await.node;
        let response = self.ask(node, version, request).await;
        let code = response.as_ref().map(code_of);
        if let Some((response, code)) = response.zip(code).filter(|(_, code)| !is_retriable(*code)) {
            self.succeeded();
            return Some(Reply { response, code, node, is_retry: false });
        }
        self.back_off(to, R::KEY, node, code).await;
        None
    }

    /// Sends a request until it has a response without a retriable error.
    pub async fn call<R: Request>(
        &mut self,
        to: &To,
        version: i16,
        request: &R,
        code_of: fn(&R::Response) -> i16,
    ) -> Reply<R::Response> {
        let mut is_retry = false;
        loop {
            if let Some(reply) = self.attempt(to, version, request, code_of).await {
                return Reply { is_retry, ..reply };
            }
            is_retry = true;
        }
    }

    pub fn succeeded(&mut self) {
        self.session.failures_in_a_row = 0;
    }

    /// Notes a failed request, whose `code` is `None` if it had no response, and waits before the next one.
    pub async fn back_off(&mut self, to: &To, api: i16, node: i32, code: Option<i16>) {
        if code != Some(ErrorCode::ConcurrentTransactions.code()) {
            self.session.routes.remove(to);
        }
        let receiver = if let To::Leader(index) = to { format!("{TOPIC}-{index}") } else { format!("{to:?}") };
        let api = wire::ApiKey::try_from(api).map_or_else(|_| api.to_string(), |api| format!("{api:?}"));
        let result = code.map_or_else(|| "no response".to_owned(), client::error::name);
        let failure = format!("{api} for {receiver} on node {node}: {result}");
        self.tell(format_args!("{failure}"));
        self.with_status(|status| status.last_failure = failure);
        self.session.failures_in_a_row += 1;
        if code.is_none() {
            self.session.silent = Some(node);
        }
        let longest_ms = (20u64 << self.session.failures_in_a_row.min(6)).min(1_000);
        sleep(Duration::from_millis(self.dice.within(longest_ms / 2..=longest_ms))).await;
    }

    /// Returns where a request goes. Asks drawn brokers until one of them knows.
    pub async fn route(&mut self, to: &To) -> Route {
        loop {
            if let Some((route, since)) = self.session.routes.get(to)
                && (!matches!(to, To::Leader(_)) || since.elapsed_ms() < self.session.metadata_age_ms)
            {
                return *route;
            }
            if let Some(route) = self.look_up(to).await {
                return route;
            }
        }
    }

    /// Asks one drawn broker where a request goes. Returns `None`, after a backoff, if it does not know.
    pub async fn look_up(&mut self, to: &To) -> Option<Route> {
        let mut brokers = self.all.shape.brokers.clone();
        brokers.retain(|id| Some(*id) != self.session.silent);
        let node = self.dice.pick(&brokers);
        let (api, found) = match to {
            To::AnyBroker => return Some(Route { node, ..Route::default() }),
            To::Leader(partition) => (MetadataRequest::KEY, self.find_leader(node, *partition).await),
            To::Group(id) => (FindCoordinatorRequest::KEY, self.find_coordinator(node, 0, id).await),
            To::Transaction(id) => (FindCoordinatorRequest::KEY, self.find_coordinator(node, 1, id).await),
        };
        let Some(Ok(route)) = found else {
            self.back_off(to, api, node, found.and_then(Result::err)).await;
            return None;
        };
        self.session.routes.insert(to.clone(), (route, monotonic()));
        Some(route)
    }

    async fn find_leader(&mut self, node: i32, index: i32) -> Option<Result<Route, i16>> {
        let topic = MetadataRequestTopic::default().with_name(Some(topic_name(TOPIC)));
        let request = MetadataRequest::default().with_topics(Some(vec![topic]));
        let topic = self.ask(node, 12, &request).await?.topics.pop()?;
        let Some(partition) = topic.partitions.iter().find(|it| it.partition_index == index) else {
            return Some(Err(topic.error_code));
        };
        let route = Route { node: partition.leader_id.0, epoch: partition.leader_epoch, topic: Uuid(topic.topic_id) };
        let newest = self.session.epochs.entry(index).or_default();
        *newest = route.epoch.max(*newest);
        Some(if route.node < 0 || route.epoch < *newest {
            Err(ErrorCode::LeaderNotAvailable.code())
        } else {
            Ok(route)
        })
    }

    async fn find_coordinator(&mut self, node: i32, key_type: i8, id: &str) -> Option<Result<Route, i16>> {
        let request = FindCoordinatorRequest::default().with_key_type(key_type).with_coordinator_keys(vec![string(id)]);
        let found = self.ask(node, 4, &request).await?.coordinators.pop()?;
        let route = Route { node: found.node_id.0, ..Route::default() };
        Some(if found.error_code == 0 { Ok(route) } else { Err(found.error_code) })
    }
}
