//! The client of the differential tests. It sends requests to one broker and records each response as text.
//!
//! Call [`Client::new`] with a running broker, and [`Client::start_part`] to name the steps that follow.
//! [`Client::send`] and its variants record each response as a [`Step`] for comparison; [`Client::call`] records
//! nothing. At the end, collect the steps with [`Client::take_steps`].

use std::fmt::Debug;
use std::io::{self, ErrorKind};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    ApiVersionsRequest, DeleteTopicsRequest, DescribeConfigsRequest, FetchRequest, FetchResponse, MetadataRequest,
    ResponseHeader, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::{Decodable, HeaderVersion, Request};
use uuid::Uuid;

use super::normalizer::Normalizer;
use super::{batches, requests};
use crate::kit::broker::{Node, api_versions};
use crate::kit::{Broker, Cluster, Stopwatch};
use crate::raw::Connection;
use crate::raw::connection::frame;
use crate::schema::{Schemas, Value};

/// A topic whose configuration serves as a barrier: once a change to it is visible, the broker has applied all earlier
/// metadata changes.
pub const BARRIER_TOPIC: &str = "zz-barrier";
const TIMEOUT: Duration = Duration::from_secs(30);
/// Time after which a configuration change that has not been applied is sent again.
const RETRY_AFTER: Duration = Duration::from_secs(3);

/// The label of a request, and its response as text.
#[derive(Clone, Debug)]
pub struct Step {
    pub label: String,
    pub lines: Vec<String>,
    /// API key and version, `None` for raw bytes.
    pub api: Option<(i16, i16)>,
    /// Time until the response, in milliseconds.
    pub took_ms: u128,
}

/// A client of one of the two brokers being compared. It never sees the responses of the other broker.
pub struct Client {
    address: String,
    log_dir: String,
    connection: Option<Connection>,
    part: String,
    normalizer: Normalizer,
    steps: Vec<Step>,
    changes: u32,
    broker: Option<Broker>,
    /// The user that new connections log in as; `None` on listeners without a login.
    user: Option<&'static str>,
    watch: Stopwatch,
}

impl Client {
    /// Connects to a broker and takes ownership of it. The broker stops when the client is dropped.
    ///
    /// # Errors
    /// The broker does not respond.
    pub fn new(broker: Broker) -> Result<Self> {
        let mut client = Self::connect(&broker)?;
        client.broker = Some(broker);
        Ok(client)
    }

    /// Connects to a broker that the caller owns.
    ///
    /// # Errors
    /// The same as for [`Client::new`].
    pub fn connect(broker: &Broker) -> Result<Self> {
        let mut client = Self {
            address: broker.address(),
            log_dir: broker.node().log_dirs().first().map(|dir| dir.display().to_string()).unwrap_or_default(),
            connection: None,
            part: String::new(),
            normalizer: Normalizer::new(broker.node())?,
            steps: Vec::new(),
            changes: 0,
            broker: None,
            user: None,
            watch: Stopwatch::start(),
        };
        client.call(5, &requests::create(&[requests::topic(BARRIER_TOPIC, 1)]))?;
        client.settle()?;
        Ok(client)
    }

    /// Connects to a node of a cluster that the caller owns.
    ///
    /// # Errors
    /// The same as for [`Client::new`].
    pub fn in_cluster(cluster: &Cluster, id: i32) -> Result<Self> {
        let mut client = Self::connect(cluster.broker(id)?)?;
        client.normalizer = Normalizer::for_cluster(&cluster.nodes())?;
        Ok(client)
    }

    /// Connects to another node, and waits until it has applied all changes so far.
    ///
    /// # Errors
    /// The node does not respond.
    pub fn connect_to(&mut self, broker: &Broker) -> Result<()> {
        self.connection = None;
        self.address = broker.address();
        self.settle()
    }

    /// Connects to the controller listener of the same node.
    ///
    /// # Errors
    /// This client does not own the broker.
    pub fn connect_to_controller(&mut self) -> Result<()> {
        let broker = self.broker.as_ref().context("this client does not own the broker")?;
        self.connection = None;
        self.address = format!("127.0.0.1:{}", broker.node().controller_port());
        Ok(())
    }

    /// Sends further requests to the listener on this port, logged in as `user` with the password "secret".
    pub fn log_in(&mut self, port: u16, user: &'static str) {
        self.connection = None;
        self.address = format!("127.0.0.1:{port}");
        self.user = Some(user);
    }

    /// Sends further requests to the listener on this port, over a new connection and without a login.
    pub fn connect_to_port(&mut self, port: u16) {
        self.connection = None;
        self.address = format!("127.0.0.1:{port}");
        self.user = None;
    }

    /// Switches back to the default listener, which requires no login.
    pub fn log_out(&mut self) {
        self.connection = None;
        self.user = None;
        if let Some(broker) = &self.broker {
            self.address = broker.address();
        }
    }

    /// Opens another connection.
    ///
    /// # Errors
    /// The broker does not accept it, or the login fails.
    pub fn open(&self) -> Result<Connection> {
        let mut connection = Connection::open(&self.address)?;
        if let Some(user) = self.user {
            connection.call(1, &SaslHandshakeRequest::default().with_mechanism(requests::s("PLAIN")))?;
            let token = Bytes::from(format!("\0{user}\0secret"));
            let response = connection.call(2, &SaslAuthenticateRequest::default().with_auth_bytes(token))?;
            ensure!(response.error_code == 0, "{user} cannot log in: {:?}", response.error_message);
        }
        Ok(connection)
    }

    /// Registers `name` as the placeholder for `port` in recorded responses.
    ///
    /// # Errors
    /// Never fails in practice: the port is compiled as a regular expression, and any number is a valid expression.
    pub fn name_port(&mut self, port: u16, name: &str) -> Result<()> {
        self.normalizer.name_port(port, name)
    }

    /// Registers `name` as the placeholder for `text` in recorded responses.
    ///
    /// # Errors
    /// Never fails in practice: an escaped text is a valid regular expression.
    pub fn name_text(&mut self, text: &str, name: &str) -> Result<()> {
        self.normalizer.name_text(text, name)
    }

    /// Returns the cluster id.
    ///
    /// # Errors
    /// This client does not own the broker.
    pub fn cluster_id(&self) -> Result<String> {
        let broker = self.broker.as_ref().context("this client does not own the broker")?;
        Ok(broker.node().layout().cluster_id.clone())
    }

    /// Returns the ApiVersions response: API key, lowest and highest version.
    ///
    /// # Errors
    /// The broker does not respond.
    pub fn advertised(&self) -> Result<Vec<(i16, i16, i16)>> {
        api_versions(self.address.parse()?)
    }

    pub fn start_part(&mut self, name: &str) {
        name.clone_into(&mut self.part);
    }

    /// Stops the broker with SIGTERM and starts it again on the same directory.
    ///
    /// # Errors
    /// The broker does not stop or does not start again.
    pub fn restart(&mut self) -> Result<()> {
        self.connection = None;
        if let Some(broker) = self.broker.take() {
            let kind = broker.kind();
            self.broker = Some(broker.stop()?.start(kind)?);
        }
        self.settle()
    }

    /// Stops the broker with SIGTERM and returns its node and this client's normalizer.
    ///
    /// # Errors
    /// The broker does not stop.
    pub fn stop(mut self) -> Result<(Node, Normalizer)> {
        let broker = self.broker.take().context("this client does not own the broker")?;
        Ok((broker.stop()?, self.normalizer))
    }

    /// Forgets the last response, before its request is retried.
    pub fn discard_last_step(&mut self) {
        self.steps.pop();
    }

    /// Removes and returns the steps recorded so far.
    pub fn take_steps(&mut self) -> Vec<Step> {
        std::mem::take(&mut self.steps)
    }

    /// Sends a request and records the response.
    ///
    /// # Errors
    /// The broker does not accept the connection.
    pub fn send<R: Request>(&mut self, label: &str, version: i16, request: &R) -> Result<Option<R::Response>>
    where
        R::Response: Debug + Clone,
    {
        self.send_sorted(label, version, request, |_| {})
    }

    /// The same as [`Client::send`], but applies `sort` before recording the response. Callers use it to sort lists
    /// whose order is unspecified, and to mask values that vary between runs.
    ///
    /// # Errors
    /// The same as for [`Client::send`].
    pub fn send_sorted<R: Request>(
        &mut self,
        label: &str,
        version: i16,
        request: &R,
        sort: impl FnOnce(&mut R::Response),
    ) -> Result<Option<R::Response>>
    where
        R::Response: Debug + Clone,
    {
        let result = self.try_call(version, request)?;
        let lines = match &result {
            Ok(response) => {
                let mut response = response.clone();
                sort(&mut response);
                self.normalizer.lines(&response)
            }
            Err(why) => vec![why.clone()],
        };
        self.record(label, R::KEY, version, lines);
        Ok(result.ok())
    }

    /// Sends a request, and decodes the response with Kafka's schema. Only the lines that `keep` accepts are recorded.
    ///
    /// # Errors
    /// The same as for [`Client::send`], or Kafka's schemas cannot be fetched.
    pub fn send_filtered<R: Request>(
        &mut self,
        label: &str,
        version: i16,
        request: &R,
        keep: impl Fn(&str) -> bool,
    ) -> Result<()> {
        let body = frame(0, version, request)?;
        // Skip the length prefix and the header. They take 19 bytes, including the client id "judge". A flexible header
        // takes one more byte.
        let body = body.get(19 + usize::from(R::header_version(version) == 2)..).unwrap_or_default();
        self.send_body(label, R::KEY, version, body, |value| {
            let mut lines = value.lines();
            lines.retain(|line| keep(line));
            lines
        })
    }

    /// Sends a request body that was encoded with Kafka's schema, and records the response. `lines` turns the decoded
    /// response into text.
    ///
    /// # Errors
    /// The same as for [`Client::send`], or Kafka's schemas cannot be fetched.
    pub fn send_body(
        &mut self,
        label: &str,
        key: i16,
        version: i16,
        body: &[u8],
        lines: impl FnOnce(Value) -> Vec<String>,
    ) -> Result<()> {
        self.watch = Stopwatch::start();
        let schemas = Schemas::kafka()?;
        let (request_schema, response_schema) = (schemas.of(key, "request")?, schemas.of(key, "response")?);
        let mut bytes = [&[0; 4][..], &key.to_be_bytes(), &version.to_be_bytes(), &[0; 4], b"\0\x05judge"].concat();
        bytes.extend(request_schema.flexible.has(version).then_some(0));
        bytes.extend_from_slice(body);
        let length = i32::try_from(bytes.len() - 4)?;
        bytes.splice(..4, length.to_be_bytes());
        let lines = match self.exchange(bytes)? {
            Err(why) => vec![why],
            Ok(response) => {
                // Skip the header: the correlation id and, in flexible versions, one byte for tagged fields. The header
                // of an ApiVersions response never has tagged fields (KIP-511).
                let header =
                    if response_schema.flexible.has(version) && key != ApiVersionsRequest::KEY { 5 } else { 4 };
                match response_schema.read(response.get(header..).unwrap_or_default(), version) {
                    Ok(value) => lines(value).iter().map(|line| self.normalizer.normalize(line)).collect(),
                    Err(error) => vec![format!("cannot be decoded, {error:#}: {response:?}")],
                }
            }
        };
        self.record(label, key, version, lines);
        Ok(())
    }

    /// Sends a Fetch request and records the response with the contents of its batches.
    ///
    /// # Errors
    /// The same as for [`Client::send`].
    pub fn fetch(&mut self, label: &str, version: i16, request: &FetchRequest) -> Result<Option<FetchResponse>> {
        let result = self.try_call(version, request)?;
        let lines = match &result {
            Ok(response) => {
                let mut response = response.clone();
                let mut records = Vec::new();
                // Sort topics and partitions: their order is unspecified, and Apache Kafka puts rejected ones last.
                let normalizer = &mut self.normalizer;
                response.responses.sort_by_key(|it| (it.topic.clone(), normalizer.normalize(&it.topic_id.to_string())));
                response.responses.iter_mut().for_each(|it| it.partitions.sort_by_key(|it| it.partition_index));
                for partition in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
                    let index = partition.partition_index;
                    let bytes = partition.records.replace(Bytes::new());
                    match bytes {
                        Some(bytes) => records.extend(batches::lines(index, &bytes)),
                        None => records.push(format!("partition {index}: null")),
                    }
                }
                let mut lines = self.normalizer.lines(&response);
                lines.extend(records.iter().map(|line| self.normalizer.normalize(line)));
                lines
            }
            Err(why) => vec![why.clone()],
        };
        self.record(label, FetchRequest::KEY, version, lines);
        Ok(result.ok())
    }

    /// Sends raw bytes with a length prefix, and records the bytes of the response. If there is no response, records
    /// the reason.
    ///
    /// # Errors
    /// The broker does not accept the connection.
    pub fn send_bytes(&mut self, label: &str, body: &[u8]) -> Result<()> {
        self.watch = Stopwatch::start();
        self.connection = None;
        let mut connection = Connection::open(&self.address)?;
        let mut frame = i32::try_from(body.len())?.to_be_bytes().to_vec();
        frame.extend_from_slice(body);
        let result = connection.send_unchanged(&frame).and_then(|()| connection.receive());
        let line = match result {
            Ok(bytes) => self.normalizer.bytes(&bytes),
            Err(error) => failure(&error),
        };
        let line = self.normalizer.normalize(&line);
        self.push(label, None, vec![line]);
        Ok(())
    }

    /// Sends a request that expects no response. Then sends ApiVersions to check whether the connection is still open.
    ///
    /// # Errors
    /// The broker does not accept the connection.
    pub fn send_without_response<R: Request>(&mut self, label: &str, version: i16, request: &R) -> Result<()> {
        self.watch = Stopwatch::start();
        let mut connection = Connection::open(&self.address)?;
        let mut bytes = frame(0, version, request)?;
        let line = match connection.send(&mut bytes).and_then(|_| connection.call(0, &ApiVersionsRequest::default())) {
            Ok(_) => "no response, still open".to_owned(),
            Err(error) => failure(&error),
        };
        self.record(label, R::KEY, version, vec![line]);
        Ok(())
    }

    /// Sends a request on a new connection without waiting. Use it if the response depends on later requests.
    ///
    /// # Errors
    /// The broker does not accept the connection, or the request sets a field that this version lacks.
    pub fn begin<R: Request>(&self, version: i16, request: &R) -> Result<Connection> {
        let mut connection = Connection::open(&self.address)?;
        connection.send(&mut frame(0, version, request)?)?;
        Ok(connection)
    }

    /// Waits for the response to a request sent with [`Client::begin`], and records it.
    ///
    /// # Errors
    /// The connection is closed without a response.
    pub fn finish<R: Request>(&mut self, label: &str, version: i16, mut connection: Connection) -> Result<()>
    where
        R::Response: Debug,
    {
        self.watch = Stopwatch::start();
        let mut body = connection.receive()?;
        ResponseHeader::decode(&mut body, R::Response::header_version(version))?;
        let lines = self.normalizer.lines(&R::Response::decode(&mut body, version)?);
        self.record(label, R::KEY, version, lines);
        Ok(())
    }

    /// Records lines that are not a response.
    pub fn note(&mut self, label: &str, lines: Vec<String>) {
        self.push(label, None, lines);
    }

    /// Returns the first of the broker's log directories.
    pub fn log_dir(&self) -> String {
        self.log_dir.clone()
    }

    /// Sends a request and returns the response without recording it.
    ///
    /// # Errors
    /// The broker does not respond.
    pub fn call<R: Request>(&mut self, version: i16, request: &R) -> Result<R::Response> {
        match self.try_call(version, request)? {
            Ok(response) => Ok(response),
            Err(why) => bail!("the request for API {} v{version} failed: {why}", R::KEY),
        }
    }

    /// Creates topics without recording a step, and waits until they are in the broker's metadata.
    ///
    /// # Errors
    /// The broker rejects a topic.
    pub fn create(&mut self, topics: &[kafka_protocol::messages::create_topics_request::CreatableTopic]) -> Result<()> {
        let response = self.call(7, &requests::create(topics))?;
        if let Some(topic) = response.topics.iter().find(|topic| topic.error_code != 0) {
            bail!("{:?} cannot be created: {:?}", topic.name, topic.error_message);
        }
        self.settle()
    }

    /// Deletes topics without recording a step, and waits until the broker has applied the deletions.
    ///
    /// # Errors
    /// The broker rejects a topic.
    pub fn delete(&mut self, topics: &[&str]) -> Result<()> {
        let state = |topic: &&str| DeleteTopicState::default().with_name(Some(requests::name(topic)));
        let request = DeleteTopicsRequest::default().with_topics(topics.iter().map(state).collect());
        let response = self.call(6, &request.with_timeout_ms(30_000))?;
        if let Some(topic) = response.responses.iter().find(|topic| topic.error_code != 0) {
            bail!("{:?} cannot be deleted: error {}", topic.name, topic.error_code);
        }
        self.settle()
    }

    /// Returns the id of a topic, zero if it does not exist.
    ///
    /// # Errors
    /// The broker does not respond.
    pub fn id(&mut self, topic: &str) -> Result<Uuid> {
        let mut requested = kafka_protocol::messages::metadata_request::MetadataRequestTopic::default();
        requested.name = Some(requests::name(topic));
        let request =
            MetadataRequest::default().with_topics(Some(vec![requested])).with_allow_auto_topic_creation(false);
        let response = self.call(12, &request)?;
        let id = response.topics.first().map_or(Uuid::nil(), |topic| topic.topic_id);
        // Register the id with the normalizer now. Placeholders are numbered in order of first appearance, and the
        // topic must get the same placeholder for both brokers.
        self.normalizer.normalize(&id.to_string());
        Ok(id)
    }

    /// Waits until the broker has applied all earlier changes of the metadata: Apache Kafka's broker lags slightly
    /// behind its controller. This method changes the configuration of [`BARRIER_TOPIC`] and waits for the new value.
    /// It does so twice, because when the first new value becomes visible, the broker may still be acting on earlier
    /// changes.
    ///
    /// # Errors
    /// A change is not applied in time.
    pub fn settle(&mut self) -> Result<()> {
        for _ in 0..2 {
            self.changes += 1;
            let value = (1_000_000 + self.changes).to_string();
            let change = requests::set(2, BARRIER_TOPIC, &[("retention.ms", 0, Some(&value))]);
            self.call(1, &change)?;
            let resource = DescribeConfigsResource::default()
                .with_resource_type(2)
                .with_resource_name(requests::s(BARRIER_TOPIC))
                .with_configuration_keys(Some(vec![requests::s("retention.ms")]));
            let describe = DescribeConfigsRequest::default().with_resources(vec![resource]);
            let started = Stopwatch::start();
            let mut last_sent = started;
            loop {
                let response = self.call(4, &describe)?;
                let seen = response.results.first().and_then(|result| result.configs.first());
                if seen.and_then(|config| config.value.as_ref()).is_some_and(|it| **it == *value) {
                    break;
                }
                if started.left_of(TIMEOUT).is_none() {
                    bail!("the broker did not apply a configuration change in time");
                }
                // Resend the change periodically: a controller failover may have lost it before it was committed.
                if last_sent.left_of(RETRY_AFTER).is_none() {
                    last_sent = Stopwatch::start();
                    self.call(1, &change)?;
                }
                crate::pause::short();
            }
        }
        Ok(())
    }

    fn record(&mut self, label: &str, key: i16, version: i16, lines: Vec<String>) {
        let api = wire::ApiKey::try_from(key).map_or("?".to_owned(), |key| format!("{key:?}"));
        self.push(&format!("{api} v{version} {label}"), Some((key, version)), lines);
    }

    fn push(&mut self, label: &str, api: Option<(i16, i16)>, lines: Vec<String>) {
        let took_ms = self.watch.elapsed().as_millis();
        self.steps.push(Step { label: format!("{}: {label}", self.part), lines, api, took_ms });
    }

    /// Returns the bytes of the response, or the reason why there is none.
    fn exchange(&mut self, bytes: Vec<u8>) -> Result<Result<Bytes, String>> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.open()?,
        };
        let response = connection.exchange(bytes).map_err(|error| failure(&error));
        self.connection = response.is_ok().then_some(connection);
        Ok(response)
    }

    /// Returns the response, or the reason why there is none.
    fn try_call<R: Request>(&mut self, version: i16, request: &R) -> Result<Result<R::Response, String>> {
        self.watch = Stopwatch::start();
        let Ok(bytes) = frame(0, version, request) else { return Ok(Err("cannot be encoded".to_owned())) };
        let mut body = match self.exchange(bytes)? {
            Ok(body) => body,
            Err(why) => return Ok(Err(why)),
        };
        let whole = body.clone();
        let decoded = ResponseHeader::decode(&mut body, R::Response::header_version(version))
            .and_then(|_| R::Response::decode(&mut body, version));
        Ok(match decoded {
            Ok(response) if body.is_empty() => Ok(response),
            _ => Err(format!("cannot be decoded: {whole:?}")),
        })
    }
}

/// Describes why a request has no response. A broker that hangs must not look like one that closes the connection.
fn failure(error: &anyhow::Error) -> String {
    match error.downcast_ref::<io::Error>().map(io::Error::kind) {
        Some(ErrorKind::WouldBlock | ErrorKind::TimedOut) => "timed out".to_owned(),
        Some(_) => "closed".to_owned(),
        None => format!("{error:#}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_differs_from_a_closed_connection() {
        let describe = |kind: ErrorKind| failure(&anyhow::Error::new(io::Error::from(kind)).context("receiving"));
        assert_eq!(describe(ErrorKind::WouldBlock), "timed out");
        assert_eq!(describe(ErrorKind::UnexpectedEof), "closed");
        assert_eq!(describe(ErrorKind::ConnectionReset), "closed");
    }
}
