//! Sends requests to a schema registry: over HTTP, or, to the cluster's own registry, inside DescribeCluster requests.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::cluster::{Address, Cluster, Dialer};
use decoding::{Encoder, SchemaError, SchemaRegistry};
use futures_util::{StreamExt as _, TryStreamExt as _};
use host::task::compiled_once;
use kafka_protocol::messages::{ApiKey, DescribeClusterRequest};
use model::ErrorCode;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tls::https::RestApi;
use tokio::sync::Mutex;
use wire::own_fields::{self, RegistryAnswer, RegistryCall};

use crate::frame::error::ToolError;

/// The pause before a request is repeated that the registry has refused for its rate limit.
const RATE_LIMIT_PAUSE: Duration = Duration::from_millis(500);

/// The error code in the registry's API for a subject that inherits its mode.
const NO_MODE_OF_ITS_OWN: i32 = 40409;

/// A result for each of several items, in their order.
pub type Each<T> = Vec<Result<T, ToolError>>;

/// A client for a schema registry. A request for something that does not exist fails with RESOURCE_NOT_FOUND, and a
/// request to a broker without a registry fails with UNSUPPORTED_VERSION.
#[derive(Clone)]
pub struct RegistryClient {
    route: Route,
    timeout: Duration,
}

#[derive(Clone)]
enum Route {
    Http { api: RestApi, schemas: SchemaRegistry },
    Kafka(Arc<Brokers>),
}

struct Brokers {
    addresses: Vec<Address>,
    dialer: Dialer,
    /// `None` until the first request.
    connection: Mutex<Option<Cluster>>,
}

/// Checks the address of a registry.
pub fn url(text: &str) -> Result<String, &'static str> {
    let has_scheme = text.starts_with("http://") || text.starts_with("https://");
    has_scheme.then(|| text.to_owned()).ok_or("it must start with http:// or https://")
}

/// Returns true if the bootstrap broker serves a schema registry.
///
/// # Errors
/// The broker does not respond.
pub async fn has_registry(cluster: &mut Cluster) -> Result<bool, ToolError> {
    if !cluster.supports(ApiKey::DescribeCluster as i16, 0) {
        return Ok(false);
    }
    // Any answer shows that there is a registry, even a refusal.
    let call = RegistryCall { method: "GET".to_owned(), target: "/".to_owned(), ..RegistryCall::default() };
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(&call));
    Ok(own_fields::get::<RegistryAnswer>(&cluster.call(&request).await?.unknown_tagged_fields).is_some())
}

/// Turns the error for what does not exist into `None`.
pub fn if_exists<T>(result: Result<T, ToolError>) -> Result<Option<T>, ToolError> {
    match result {
        Err(error) if error.is(ErrorCode::ResourceNotFound) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns the result for a list of one item.
pub fn only<T>(mut results: Each<T>) -> Result<T, ToolError> {
    results.remove(0)
}

impl RegistryClient {
    /// Creates a client for the registry at `url`. Without `url`, it uses the registry of `cluster`, with the same
    /// login. It connects at the first request.
    pub fn new(url: Option<&str>, cluster: &Cluster) -> Self {
        let timeout = cluster.patience.timeout();
        if let Some(url) = url {
            return Self::at(url, timeout);
        }
        let (addresses, dialer) = (cluster.addresses().to_vec(), cluster.dialer().clone());
        Self { route: Route::Kafka(Arc::new(Brokers { addresses, dialer, connection: Mutex::default() })), timeout }
    }

    /// Creates a client for the registry at `url`.
    pub fn at(url: &str, timeout: Duration) -> Self {
        let route = Route::Http { api: RestApi::at(url), schemas: SchemaRegistry::at(url) };
        Self { route, timeout }
    }

    /// Returns true for the cluster's own registry, which applies the ACLs of the login.
    pub fn is_built_in(&self) -> bool {
        matches!(self.route, Route::Kafka(_))
    }

    /// Returns the source of the schemas for the records of a topic. With the cluster's own registry, each call returns
    /// a source with an empty cache.
    pub fn schemas(&self, topic: &str) -> SchemaRegistry {
        if let Route::Http { schemas, .. } = &self.route {
            return schemas.clone();
        }
        let client = self.clone();
        SchemaRegistry::for_topic(topic, move |path| {
            // Blocking here until the spawned task is done is safe, because the caller does not run on one of the
            // runtime's worker threads.
            let (client, path, (sender, answer)) = (client.clone(), path.to_owned(), std::sync::mpsc::channel());
            host::task::spawn(async move { sender.send(client.send("GET", &path, None).await) });
            match if_exists(answer.recv().map_err(|_| SchemaError::Unavailable("it was cancelled".to_owned()))?) {
                Ok(body) => Ok(body.map(|body| String::from_utf8_lossy(&body).into_owned())),
                Err(error) if error.is(ErrorCode::UnsupportedVersion) => Err(SchemaError::NoRegistry),
                Err(error) => Err(SchemaError::Unavailable(error.to_string())),
            }
        })
    }

    /// Returns the encoder for a version of a subject, by default the latest.
    ///
    /// # Errors
    /// The version cannot be read, or its schema cannot be used.
    pub async fn encoder(
        &self,
        topic: &str,
        subject: &str,
        version: Option<i32>,
        message: Option<&str>,
    ) -> Result<Encoder, ToolError> {
        // Read the version first, because this request fails with the registry's own error message.
        let version = self.version(subject, version).await?.version;
        self.schemas(topic).encoder(subject, Some(version), message).await.map_err(|error| {
            let text = format!("version {version} of {subject} cannot be used: {error}");
            if matches!(error, SchemaError::Unavailable(_)) {
                ToolError::Connection(text)
            } else {
                ToolError::Usage(text)
            }
        })
    }

    pub(crate) async fn get<T: DeserializeOwned>(&self, target: &str) -> Result<T, ToolError> {
        parse(&self.send("GET", target, None).await?)
    }

    /// Reads many targets with overlapping requests. Fails as a whole if the registry does not respond, refuses the
    /// login, or has a fault.
    pub(crate) async fn get_all<T: DeserializeOwned>(&self, targets: Vec<String>) -> Result<Each<T>, ToolError> {
        Ok(self.get_bodies(targets).await?.into_iter().map(|body| parse(&body?)).collect())
    }

    /// Works like [`Self::get_all`], for targets that come from earlier requests. An error stays in its place.
    pub(crate) async fn get_next<T: DeserializeOwned>(&self, targets: Each<String>) -> Result<Each<T>, ToolError> {
        let mut found = self.get_all(targets.iter().flatten().cloned().collect()).await?.into_iter();
        let results = targets.into_iter().filter_map(|target| match target {
            Ok(_) => found.next(),
            Err(error) => Some(Err(error)),
        });
        Ok(results.collect())
    }

    /// Returns true if the registry answers "no mode of its own" for a subject that inherits its mode. Karapace and
    /// Apicurio answer with the inherited mode instead.
    pub(super) async fn tells_own_modes(&self) -> Result<bool, ToolError> {
        let Route::Http { api, .. } = &self.route else { return Ok(true) };
        let target = "/mode/ottla-subject-without-a-mode".to_owned();
        let call = RegistryCall { method: "GET".to_owned(), target, ..RegistryCall::default() };
        let answer = call_over_http(api, call, self.timeout).await?;
        let body: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        // Fail if the registry has a fault. Its answer then shows nothing.
        self.body_of(answer).map(drop)?;
        Ok(body["error_code"] == NO_MODE_OF_ITS_OWN)
    }

    pub(crate) async fn post<T: DeserializeOwned>(&self, target: &str, body: &Value) -> Result<T, ToolError> {
        parse(&self.send("POST", target, Some(body.to_string())).await?)
    }

    pub(crate) async fn put(&self, target: &str, body: &Value) -> Result<(), ToolError> {
        self.send("PUT", target, Some(body.to_string())).await.map(drop)
    }

    pub(crate) async fn delete(&self, target: &str) -> Result<(), ToolError> {
        self.send("DELETE", target, None).await.map(drop)
    }

    #[compiled_once]
    async fn get_bodies(&self, targets: Vec<String>) -> Result<Each<Bytes>, ToolError> {
        let mut calls = Vec::new();
        for target in targets {
            calls.push(RegistryCall { method: "GET".to_owned(), target, ..RegistryCall::default() });
        }
        self.send_all(calls).await
    }

    pub(crate) async fn send(&self, method: &str, target: &str, body: Option<String>) -> Result<Bytes, ToolError> {
        let (method, target, body) = (method.to_owned(), target.to_owned(), body.unwrap_or_default().into());
        only(self.send_all(vec![RegistryCall { method, target, body, ..RegistryCall::default() }]).await?)
    }

    #[compiled_once]
    async fn send_all(&self, calls: Vec<RegistryCall>) -> Result<Each<Bytes>, ToolError> {
        match &self.route {
            Route::Http { api, .. } => {
                let send = |call| async move { self.body_of(call_over_http(api, call, self.timeout).await?) };
                futures_util::stream::iter(calls).map(send).buffered(RestApi::CONNECTIONS).try_collect().await
            }
            Route::Kafka(brokers) => {
                brokers.call_all(&calls, self.timeout).await?.into_iter().map(|answer| self.body_of(answer)).collect()
            }
        }
    }

    /// Returns the body of a successful answer, or the refusal of this one request. The outer error is a refused login
    /// or a fault of the registry. Further requests would fail too, and many failed logins may lock the account.
    fn body_of(&self, answer: RegistryAnswer) -> Result<Result<Bytes, ToolError>, ToolError> {
        match answer.status {
            200..300 => Ok(Ok(answer.body)),
            401 | 429 | 500.. => Err(self.refusal(answer.status, &answer.body)),
            _ => Ok(Err(self.refusal(answer.status, &answer.body))),
        }
    }

    fn refusal(&self, status: i32, body: &[u8]) -> ToolError {
        let body: Value = serde_json::from_slice(body).unwrap_or_default();
        let bare = format!("the schema registry answers with HTTP status {status}");
        let message = body["message"].as_str();
        let code = match (status, message) {
            (404, _) => ErrorCode::ResourceNotFound,
            (403, _) if self.is_built_in() => ErrorCode::TopicAuthorizationFailed,
            (400 | 405 | 409 | 413 | 422, _) => ErrorCode::InvalidRequest,
            (_, Some(message)) => return ToolError::Connection(format!("{bare}: {message}")),
            (_, None) => return ToolError::Connection(bare),
        };
        ToolError::kafka(code, message.unwrap_or(&bare))
    }
}

impl std::fmt::Debug for RegistryClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RegistryClient").finish_non_exhaustive()
    }
}

/// Sends a request, and repeats it for up to `timeout` while it exceeds the registry's rate limit.
async fn call_over_http(api: &RestApi, call: RegistryCall, timeout: Duration) -> Result<RegistryAnswer, ToolError> {
    let deadline = host::clock::monotonic().plus(timeout);
    loop {
        let (api, call) = (api.clone(), call.clone());
        let attempt = host::task::blocking(move || {
            let json = str::from_utf8(&call.body).ok().filter(|json| !json.is_empty());
            api.call(&call.method, &call.target, json, timeout)
        });
        let answer = attempt.await.unwrap_or_else(|error| Err(error.to_string()));
        let (status, body) =
            answer.map_err(|error| ToolError::Connection(SchemaError::Unavailable(error).to_string()))?;
        if status != 429 || host::clock::monotonic() >= deadline {
            return Ok(RegistryAnswer { status: status.into(), body: body.into(), ..RegistryAnswer::default() });
        }
        host::task::sleep(RATE_LIMIT_PAUSE).await;
    }
}

impl Brokers {
    async fn call_all(&self, calls: &[RegistryCall], timeout: Duration) -> Result<Vec<RegistryAnswer>, ToolError> {
        let mut connection = self.connection.lock().await;
        let cluster = match &mut *connection {
            Some(cluster) => cluster,
            none => none.insert(Cluster::start(self.addresses.clone(), self.dialer.clone(), timeout).await?),
        };
        if cluster.supports(ApiKey::DescribeCluster as i16, 0) {
            let mut requests = Vec::new();
            for call in calls {
                requests.push(DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(call)));
            }
            let responses = cluster.call_all(&requests).await?;
            let answers = responses.iter().map(|response| own_fields::get(&response.unknown_tagged_fields));
            if let Some(answers) = answers.collect() {
                return Ok(answers);
            }
        }
        let remedy = "start it with `ottla --registry`, or name another with `--schema-registry URL`";
        Err(ToolError::kafka(ErrorCode::UnsupportedVersion, format!("the broker has no schema registry: {remedy}")))
    }
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, ToolError> {
    serde_json::from_slice(body)
        .map_err(|error| ToolError::Connection(format!("the response is not that of a schema registry: {error}")))
}
