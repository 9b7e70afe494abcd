//! Sends requests to leaders and coordinators. After a failure, looks up the receiver again and retries.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};
use kafka_protocol::messages::OffsetFetchRequest;
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::protocol::Request;

use super::{INPUT, LIMIT, TOPIC};
use crate::crash::node_failures::metadata_client::MetadataClient;
use crate::crash::node_failures::test_run::TestRun;
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::transaction::{Transactional, Versions};
use crate::raw::{Connection, admin};

/// Response timeout. It is short, so that the client soon gives up on a paused node.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Error codes that are retried. Typical causes: a leader or coordinator is moving or loading, too few replicas are in
/// sync, the previous transaction is not complete, or offsets are pending in an open transaction.
const RETRIABLE: [i16; 16] = [3, 5, 6, 7, 8, 9, 13, 14, 15, 16, 19, 20, 51, 56, 74, 88];

/// Receiver of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Receiver {
    Leader(i32),
    TransactionCoordinator,
    GroupCoordinator,
}

/// A response without a retriable error.
#[derive(Debug)]
pub struct Reply<T> {
    pub response: T,
    pub code: i16,
    /// True if an earlier attempt failed. The broker may still have processed that attempt.
    pub is_retry: bool,
}

/// Connections of one producer. `id` is both its transactional id and the group for which it commits offsets.
pub struct Client<'a> {
    pub id: String,
    metadata_client: MetadataClient<'a>,
    connections: BTreeMap<Receiver, Connection>,
}

impl<'a> Client<'a> {
    pub fn new(run: &'a TestRun, number: usize, id: String) -> Self {
        Self { id, metadata_client: MetadataClient::new(run, number), connections: BTreeMap::new() }
    }

    /// Sends a request, and retries it after connection failures and retriable errors.
    ///
    /// # Errors
    /// Time limit exceeded; the error says why the last attempt failed.
    pub fn call<R: Request>(
        &mut self,
        to: Receiver,
        version: i16,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<Reply<R::Response>> {
        let since = Stopwatch::start();
        let mut is_retry = false;
        loop {
            let why = match self.connection(to).and_then(|connection| connection.call(version, request)) {
                Ok(response) if !RETRIABLE.contains(&code(&response)) => {
                    return Ok(Reply { code: code(&response), response, is_retry });
                }
                Ok(response) => anyhow::anyhow!("error {}", code(&response)),
                Err(error) => error,
            };
            // The receiver may have moved, so look it up again, unless the error is CONCURRENT_TRANSACTIONS (51).
            if !why.to_string().ends_with("error 51") {
                self.connections.remove(&to);
                self.metadata_client.skip_node();
            }
            is_retry = true;
            if since.left_of(LIMIT).is_none() {
                let (api, id) = (R::KEY, &self.id);
                return Err(why.context(format!("{id}: request to {to:?} (API key {api}) kept failing for {LIMIT:?}")));
            }
            pause::short();
        }
    }

    /// Sends a request without waiting for its response, like a client that crashes.
    pub fn send_and_disconnect<R: Request>(&mut self, to: Receiver, version: i16, request: &R) {
        if let Ok(mut frame) = crate::raw::connection::frame(0, version, request)
            && let Ok(connection) = self.connection(to)
        {
            // Ignore a failed send: the caller cannot know anyway whether the broker processed the request.
            let _ = connection.send(&mut frame);
        }
        self.connections.remove(&to);
    }

    /// Starts a new instance of the producer, which fences the previous one.
    ///
    /// # Errors
    /// The coordinator rejects the request, or does not respond in time.
    pub fn init(&mut self, versions: Versions, timeout_ms: i32) -> Result<Transactional> {
        let request = Transactional::init(&self.id, timeout_ms);
        let reply = self.call(Receiver::TransactionCoordinator, versions.init, &request, |it| it.error_code)?;
        anyhow::ensure!(reply.code == 0, "{}: InitProducerId returned error {}", self.id, reply.code);
        Ok(Transactional::new(&self.id, reply.response.producer_id.0, reply.response.producer_epoch))
    }

    /// Returns the group's committed offset, or 0 if it has none. Waits until no open transaction can change it.
    ///
    /// # Errors
    /// The coordinator rejects the request, or does not respond in time.
    pub fn committed_offset(&mut self) -> Result<i64> {
        let topic = OffsetFetchRequestTopics::default().with_name(admin::name(INPUT)).with_partition_indexes(vec![0]);
        let group = OffsetFetchRequestGroup::default().with_group_id(admin::group(&self.id));
        let group = group.with_topics(Some(vec![topic]));
        let request = OffsetFetchRequest::default().with_groups(vec![group]).with_require_stable(true);
        let reply = self.call(Receiver::GroupCoordinator, 8, &request, |response| {
            let partitions = response.groups.iter().flat_map(|group| &group.topics).flat_map(|topic| &topic.partitions);
            let codes = response.groups.iter().map(|group| group.error_code).chain(partitions.map(|it| it.error_code));
            codes.max().unwrap_or(-1)
        })?;
        anyhow::ensure!(reply.code == 0, "{}: OffsetFetch returned error {}", self.id, reply.code);
        let mut topics = reply.response.groups.iter().flat_map(|group| &group.topics);
        let partition =
            topics.next().and_then(|topic| topic.partitions.first()).context("OffsetFetch returned no partition")?;
        Ok(partition.committed_offset.max(0))
    }

    fn connection(&mut self, to: Receiver) -> Result<&mut Connection> {
        if !self.connections.contains_key(&to) {
            let address = match to {
                Receiver::Leader(partition) => self.metadata_client.leader(TOPIC, partition)?,
                Receiver::TransactionCoordinator => self.metadata_client.transaction_coordinator(&self.id)?,
                Receiver::GroupCoordinator => self.metadata_client.coordinator(&self.id)?,
            };
            self.connections.insert(to, Connection::open_with_timeout(&address, TIMEOUT)?);
        }
        self.connections.get_mut(&to).context("no connection")
    }
}
