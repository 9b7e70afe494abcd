//! One request for a page, with the user's connection to the cluster.

use std::time::Duration;

use model::acl::AclOperation;
use model::{ErrorCode, TopicPartition};
use tools::queries::{
    self, Address, Cluster, Dialer, Extent, RegistryClient, Report, Rights, ToolError, Traffic, TrafficScope,
};
use web::{Credentials, Request};

use crate::failure::Failure;
use crate::layout::frame::Header;
use crate::{Console, client_properties};

const MAX_TOKEN_BYTES: usize = 64 << 10;
/// The time that each step of a change may take.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// Credentials that the broker has accepted.
#[derive(Clone)]
pub struct Login {
    pub credentials: Credentials,
    /// The position of the user's SASL mechanism among those of the listener.
    mechanism: usize,
}

/// Everything that is needed to render one page: the request, and the user's connection and rights.
pub struct Visit<'a> {
    pub console: &'a Console,
    pub request: &'a Request,
    pub cluster: Cluster,
    login: Login,
    /// The user's operations on the cluster resource.
    rights: Rights,
}

impl<'a> Visit<'a> {
    /// Connects to the broker as the user of the request.
    ///
    /// # Errors
    /// The user must log in, or the broker does not respond.
    pub async fn open(console: &'a Console, request: &'a Request) -> Result<Self, ToolError> {
        let credentials = token_credentials(console, request)?.or_else(|| request.credentials.clone());
        let (mut cluster, login) = match (console.sessions.find(request), credentials) {
            (Some(login), _) => (connect(console, &login, console.timeout).await?, login),
            (None, Some(credentials)) => log_in(console, credentials).await?,
            (None, None) if console.listener.needs_login() => return Err(ToolError::Login("log in".to_owned())),
            (None, None) => log_in(console, Credentials { user: String::new(), password: String::new() }).await?,
        };
        cluster.accept_partial_results();
        let rights = queries::cluster_rights(&mut cluster).await?;
        Ok(Self { console, request, cluster, login, rights })
    }

    /// Opens another connection, for a query that takes ownership of its connection.
    pub async fn connect(&self) -> Result<Cluster, ToolError> {
        let mut cluster = connect(self.console, &self.login, self.console.timeout).await?;
        cluster.accept_partial_results();
        Ok(cluster)
    }

    /// Returns a client for the schema registry. The cluster's own registry is queried as the user, and its answers are
    /// not cached beyond this page.
    pub fn registry(&self) -> RegistryClient {
        self.console.registry.clone().unwrap_or_else(|| RegistryClient::new(None, &self.cluster))
    }

    /// Runs an `ottla` command that changes nothing.
    pub async fn query(&self, words: &[impl AsRef<str>]) -> Result<Report, ToolError> {
        let words: Vec<String> = words.iter().map(|word| word.as_ref().to_owned()).collect();
        queries::run(self.connect().await?, &words).await
    }

    /// Opens a connection for making a change. Its timeout is long enough to outlast an election. Pages get it from
    /// their permit (`actions/confirmation.rs`).
    pub async fn connect_patiently(&self) -> Result<Cluster, ToolError> {
        connect(self.console, &self.login, CHANGE_TIMEOUT).await
    }

    /// Opens a connection with this node's own credentials, for a change that may take longer than the user's token is
    /// valid. Use it only to finish a change that the user was allowed to begin. Returns `None` if users do not log in
    /// with tokens.
    pub async fn connect_as_node(&self) -> Result<Option<Cluster>, ToolError> {
        let Some((address, channel)) = self.console.listener.of_node.clone() else { return Ok(None) };
        Ok(Some(Cluster::open_within(vec![address], channel, CHANGE_TIMEOUT).await?))
    }

    /// Returns the offsets of partitions in their order, with sizes if the user may see them.
    pub async fn extents(&mut self, partitions: &[TopicPartition]) -> Vec<Extent> {
        let with_sizes = self.may(AclOperation::Describe);
        queries::extents(&mut self.cluster, partitions, with_sizes).await.unwrap_or_else(|error| {
            self.cluster.missing().add_detail("the offsets and sizes", &error);
            vec![Extent::default(); partitions.len()]
        })
    }

    /// Returns the rates of the brokers that report them.
    pub async fn traffic(&mut self, scope: TrafficScope<'_>) -> Traffic {
        queries::traffic(&mut self.cluster, scope).await.unwrap_or_else(|error| {
            self.cluster.missing().add_detail("the traffic", &error);
            Traffic::default()
        })
    }

    /// Returns true if the user may perform an operation on the cluster resource.
    pub fn may(&self, operation: AclOperation) -> bool {
        self.rights.allow(operation)
    }

    /// Fails unless the user may describe the cluster. Use it for data that the console reads directly from this node,
    /// where no Kafka API checks the user's rights.
    pub fn check_describe(&self) -> Result<(), ToolError> {
        self.check(AclOperation::Describe, "it needs Describe on the cluster")
    }

    /// Fails with `message` unless the user may perform an operation on the cluster resource.
    pub fn check(&self, operation: AclOperation, message: &str) -> Result<(), ToolError> {
        if self.may(operation) { Ok(()) } else { Err(ToolError::kafka(ErrorCode::ClusterAuthorizationFailed, message)) }
    }

    /// Returns the user's name; empty if the console needs no login.
    pub fn user(&self) -> &str {
        &self.login.credentials.user
    }

    /// Returns the SASL mechanism with which the user has logged in, if any.
    pub fn mechanism(&self) -> Option<&'static str> {
        self.console.listener.mechanisms().get(self.login.mechanism).copied()
    }

    /// Returns a parameter that the page cannot do without.
    pub fn required(&self, name: &str) -> Result<&'a str, Failure> {
        self.request.parameter(name).ok_or_else(|| Failure::NotFound(format!("the parameter {name} is missing")))
    }

    /// Returns what the frame says about this visit.
    pub fn header(&self) -> Header<'_> {
        Header {
            user: self.console.listener.needs_login().then_some(self.user()),
            has_session: self.console.sessions.find(self.request).is_some(),
            rights: self.rights,
            missing: self.cluster.missing().take().iter().map(ToString::to_string).collect(),
            ..Header::of_nobody(self.console)
        }
    }
}

/// Returns the token that a login proxy has sent, with the user that the token names. Returns `None` if the console
/// uses passwords. The signature is not verified here: the broker does that when the console logs in.
fn token_credentials(console: &Console, request: &Request) -> Result<Option<Credentials>, ToolError> {
    let Some(rules) = &console.listener.token_rules else { return Ok(None) };
    let refused = |reason: &str| ToolError::Login(reason.to_owned());
    let token = &request.token.as_ref().ok_or_else(|| refused("the request has no access token"))?.0;
    if token.len() > MAX_TOKEN_BYTES {
        return Err(refused("the token exceeds 64 KiB"));
    }
    // Accept only the characters of a JWT. Any other character could end the token early in the SASL message, and the
    // broker would then verify a different token from the one that we have read.
    if !token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.=".contains(&byte)) {
        return Err(refused("the token is malformed"));
    }
    let user = rules.claimed_user(token, host::clock::now()).map_err(|rejection| refused(&rejection.reason))?;
    Ok(Some(Credentials { user: user.name, password: token.clone() }))
}

/// Connects to the broker, trying each of the listener's SASL mechanisms in turn.
pub async fn log_in(console: &Console, credentials: Credentials) -> Result<(Cluster, Login), ToolError> {
    let mut login = Login { credentials, mechanism: 0 };
    loop {
        match connect(console, &login, console.timeout).await {
            Err(ToolError::Login(_)) if login.mechanism + 1 < console.listener.mechanisms().len() => {
                login.mechanism += 1;
            }
            result => return result.map(|cluster| (cluster, login)),
        }
    }
}

async fn connect(console: &Console, login: &Login, timeout: Duration) -> Result<Cluster, ToolError> {
    let channels = console.listener.channels(&login.credentials.user, &login.credentials.password);
    let channel = channels.into_iter().nth(login.mechanism).ok_or_else(|| ToolError::Login("log in".to_owned()))?;
    let addresses = Address::parse_list(&console.listener.address).map_err(|it| ToolError::Usage(it.to_string()))?;
    let mut dialer = Dialer::new(channel);
    dialer.client_id = queries::CONSOLE_CLIENT_ID.to_owned();
    // Add these options to the commands that are suggested in advice and in error messages.
    dialer.origin = client_properties::options(&dialer);
    Ok(Cluster::start(addresses, dialer, timeout).await?)
}
