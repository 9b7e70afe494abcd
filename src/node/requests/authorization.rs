//! Authorization of requests by the ACLs in the metadata (`AuthHelper`), and the log of its decisions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use config::NodeConfig;
use metadata::{Acls, Image, ResourceType as ConfigResourceType};
use model::acl::{AclOperation, CLUSTER, ResourceType};
use model::{ApiError, ErrorCode};
use security::{Authorizer, Client, Rule};
use sorting::Collect as _;
use tracing::{Level, debug, enabled, info, trace};
use wire::{ApiKey, Context, Session};

use crate::audit::{self, Caller};

/// Apache Kafka's class name for the only supported authorizer.
const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// Why the configured authorizer cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum AuthorizerError {
    /// This class is not Kafka's standard authorizer.
    #[error(
        "authorizer.class.name: {0} is not supported; the only authorizer is {STANDARD_AUTHORIZER}, which also has ACLs for OAuth groups"
    )]
    Class(String),
    /// `super.users` is invalid, for this reason.
    #[error("super.users: {0}")]
    SuperUsers(String),
}

/// Returns the authorizer that `authorizer.class.name` selects. Returns `None` if that config is not set; all
/// operations are then allowed.
///
/// # Errors
/// The class is not supported or `super.users` is invalid.
pub fn authorizer(config: &NodeConfig) -> Result<Option<Arc<Authorizer>>, AuthorizerError> {
    match config.server.authorizer_class_name.trim() {
        "" => Ok(None),
        STANDARD_AUTHORIZER => {
            let value = |key: &str| config.settings().get(key).map(String::as_str);
            let authorizer = Authorizer::new(value("super.users"), value("allow.everyone.if.no.acl.found"));
            authorizer.map(|authorizer| Some(Arc::new(authorizer))).map_err(AuthorizerError::SuperUsers)
        }
        other => Err(AuthorizerError::Class(other.to_owned())),
    }
}

/// The permissions of the client that sent a request. Clones are cheap.
#[derive(Clone)]
pub struct Authorization(Option<Arc<Rights>>);

struct Rights {
    authorizer: Arc<Authorizer>,
    acls: Acls,
    /// False before the node has read any metadata: only super users have rights then.
    is_loaded: bool,
    client: Client,
    request: ApiKey,
    /// The caller to name in the audit log if the request is denied. `None` unless the request is a change.
    caller: Option<Box<Caller>>,
}

/// Selects the audit log level of a decision.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Audit {
    /// The client tries to perform the operation. A denial is logged at info level.
    Attempt,
    /// A denial does not necessarily fail the request, so it is logged only at trace level. Either another permission
    /// may still authorize the request, or the check only decides what a response lists.
    Alternative,
    /// The client only asks which operations it may perform. Every decision is logged at trace level.
    Query,
}

impl Authorization {
    /// Returns the rights of a request's client. Without an authorizer, and for requests that the node sends to itself,
    /// all operations are allowed.
    pub fn new(authorizer: Option<&Arc<Authorizer>>, image: &Image, context: &Context) -> Self {
        let is_audited = authorizer.is_some() && audit::is_change(context.key());
        let caller = is_audited.then(|| Box::new(Caller::of(context)));
        Self::with_caller(authorizer, image, context.session(), context.key(), caller)
    }

    /// As [`Self::new`], for a request without a [`Context`]. `request` is the API named in the audit log.
    pub fn of_session(authorizer: Option<&Arc<Authorizer>>, image: &Image, session: &Session, request: ApiKey) -> Self {
        Self::with_caller(authorizer, image, session, request, None)
    }

    fn with_caller(
        authorizer: Option<&Arc<Authorizer>>,
        image: &Image,
        session: &Session,
        request: ApiKey,
        caller: Option<Box<Caller>>,
    ) -> Self {
        Self(authorizer.filter(|_| !session.is_own).map(|authorizer| {
            Arc::new(Rights {
                authorizer: authorizer.clone(),
                acls: image.acls.clone(),
                is_loaded: image.metadata_version().is_some(),
                client: Client::new(&session.principal, session.host()).in_groups(&session.groups),
                request,
                caller,
            })
        }))
    }

    /// Returns true if an authorizer applies to this request. If not, all operations are allowed.
    pub fn is_restricted(&self) -> bool {
        self.0.is_some()
    }

    /// Returns true if the client may perform `operation` on a topic.
    pub fn topic(&self, operation: AclOperation, name: &str) -> bool {
        self.decide(operation, ResourceType::Topic, name, Audit::Attempt)
    }

    /// Returns true if the client may perform `operation` on a group.
    pub fn group(&self, operation: AclOperation, id: &str) -> bool {
        self.decide(operation, ResourceType::Group, id, Audit::Attempt)
    }

    /// Returns true if the client may perform `operation` on a transactional id.
    pub fn transactional_id(&self, operation: AclOperation, id: &str) -> bool {
        self.decide(operation, ResourceType::TransactionalId, id, Audit::Attempt)
    }

    /// Returns true if the client may perform `operation` on the cluster.
    pub fn cluster(&self, operation: AclOperation) -> bool {
        self.decide(operation, ResourceType::Cluster, CLUSTER, Audit::Attempt)
    }

    /// Returns true if the client may perform `operation` on the resource with the given type and name.
    pub fn allows(&self, operation: AclOperation, resource_type: ResourceType, name: &str) -> bool {
        self.decide(operation, resource_type, name, Audit::Attempt)
    }

    /// As [`Self::cluster`], but returns an error if the operation is denied.
    ///
    /// # Errors
    /// CLUSTER_AUTHORIZATION_FAILED.
    pub fn check_cluster(&self, operation: AclOperation) -> Result<(), ApiError> {
        if self.cluster(operation) {
            return Ok(());
        }
        let message = format!("The request needs {} permission.", operation.name());
        Err(ApiError::new(ErrorCode::ClusterAuthorizationFailed, message))
    }

    /// Authorizes an operation on the configurations of a resource. Unknown resource types pass this check; the caller
    /// must reject them.
    ///
    /// # Errors
    /// The authorization error for the resource's type, with Kafka's message.
    pub fn check_configs(&self, operation: AclOperation, kind: ConfigResourceType, name: &str) -> Result<(), ApiError> {
        let (is_authorized, code, message) = match kind {
            ConfigResourceType::TOPIC => {
                (self.topic(operation, name), ErrorCode::TopicAuthorizationFailed, "Topic authorization failed.")
            }
            ConfigResourceType::GROUP => {
                (self.group(operation, name), ErrorCode::GroupAuthorizationFailed, "Group authorization failed.")
            }
            ConfigResourceType::BROKER | ConfigResourceType::BROKER_LOGGER | ConfigResourceType::CLIENT_METRICS => {
                (self.cluster(operation), ErrorCode::ClusterAuthorizationFailed, "Cluster authorization failed.")
            }
            _ => return Ok(()),
        };
        if is_authorized { Ok(()) } else { Err(ApiError::new(code, message)) }
    }

    /// As [`Self::cluster`], but logs a denial at trace level only. Use it when another permission may still authorize
    /// the request; the caller must check that permission itself.
    pub fn cluster_or_resource(&self, operation: AclOperation) -> bool {
        self.decide(operation, ResourceType::Cluster, CLUSTER, Audit::Alternative)
    }

    /// As [`Self::allows`], but logs a denial at trace level only. Use it to decide which resources to list in a
    /// response.
    pub fn lists(&self, operation: AclOperation, resource_type: ResourceType, name: &str) -> bool {
        self.decide(operation, resource_type, name, Audit::Alternative)
    }

    /// Returns the topics in `names` for which `operation` is denied. Names that occur more than once are not checked;
    /// the caller must reject them as duplicates.
    pub fn denied_topics<'a>(&self, operation: AclOperation, names: impl Iterator<Item = &'a str>) -> BTreeSet<String> {
        if !self.is_restricted() {
            return BTreeSet::new();
        }
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        names.for_each(|name| *counts.entry(name).or_default() += 1);
        let unique = counts.into_iter().filter(|(_, count)| *count == 1).map(|(name, _)| name);
        unique.filter(|name| !self.topic(operation, name)).map(str::to_owned).collect_set()
    }

    /// Returns true if the client may perform `operation` on at least one topic. An idempotent producer is authorized
    /// if it may WRITE to some topic.
    pub fn any_topic(&self, operation: AclOperation) -> bool {
        let Some(rights) = &self.0 else { return true };
        let is_allowed = rights.is_loaded
            && rights.authorizer.authorize_any(&rights.acls, &rights.client, operation, ResourceType::Topic);
        if !is_allowed {
            // Log the missing right. No topic can have this name.
            self.decide(operation, ResourceType::Topic, "<any>", Audit::Attempt);
        }
        is_allowed
    }

    /// Returns true if the client may create a delegation token or a password for itself. It may not if a DENY ACL
    /// applies to one of its user groups. A login with a token or a password belongs to no group, so the client could
    /// use that login to escape the DENY.
    pub fn may_shed_groups(&self) -> bool {
        let Some(rights) = &self.0 else { return true };
        let Some(acl) = rights.authorizer.denial_by_group(&rights.acls, &rights.client) else { return true };
        let principal = rights.client.principal();
        info!(principal, request = ?rights.request, %acl, "refused a credential that this DENY would not bind");
        false
    }

    /// Returns the operations that the client may perform on a resource, as a bit field (KIP-430).
    pub fn operations(&self, resource_type: ResourceType, name: &str) -> i32 {
        let allowed = resource_type
            .operations()
            .iter()
            .filter(|operation| !self.is_restricted() || self.decide(**operation, resource_type, name, Audit::Query));
        allowed.fold(0, |bits, operation| bits | 1 << operation.code())
    }

    /// Returns the client's authorized cluster operations as a bit field; 0 if it may not describe the cluster.
    pub fn cluster_operations(&self) -> i32 {
        if self.cluster(AclOperation::Describe) { self.operations(ResourceType::Cluster, CLUSTER) } else { 0 }
    }

    fn decide(&self, operation: AclOperation, resource_type: ResourceType, name: &str, audit: Audit) -> bool {
        let Some(rights) = &self.0 else { return true };
        let acls = if rights.is_loaded { &rights.acls } else { &Acls::default() };
        let mut rule = rights.authorizer.authorize(acls, &rights.client, operation, (resource_type, name));
        if !rights.is_loaded && rule != Rule::SuperUser {
            rule = Rule::Default { is_allowed: false };
        }
        rights.log(operation, (resource_type, name), &rule, audit);
        rule.is_allowed()
    }
}

impl Rights {
    /// Writes the decision to the authorizer's log, and a denied change to the audit log too.
    fn log(&self, operation: AclOperation, resource: (ResourceType, &str), rule: &Rule, audit: Audit) {
        let line = || rule.audit(&self.client, operation, resource, &format!("{:?}", self.request));
        const TARGET: &str = crate::loggers::AUTHORIZER;
        match (rule.is_allowed(), audit) {
            (false, Audit::Attempt) => {
                info!(target: TARGET, "{}", line());
                if let Some(caller) = &self.caller {
                    let (kind, name) = resource;
                    caller.refused(&format!("{} {name}", kind.name().to_lowercase()), &audit::denial(kind));
                }
            }
            (true, Audit::Attempt | Audit::Alternative) => {
                if enabled!(target: TARGET, Level::DEBUG) {
                    debug!(target: TARGET, "{}", line());
                }
            }
            (false, Audit::Alternative) | (_, Audit::Query) => {
                if enabled!(target: TARGET, Level::TRACE) {
                    trace!(target: TARGET, "{}", line());
                }
            }
        }
    }
}
