//! Who may log in to this broker, and what they may do.

use std::sync::Arc;

use channels::{JsonWebKeys, LoginSettings};
use metadata::Image;
use model::acl::AclOperation;
use replicas::MetadataCache;
use requests::own_requests::own_session;
use requests::{Authorization, CredentialStore, DelegationTokens, ScramLogins, authorizer};
use security::Authorizer;
use tls::ListenerTls;
use wire::{Context, Session};

/// The credentials and the ACLs of a broker.
pub struct Security {
    metadata: Arc<MetadataCache>,
    /// The ACL authorizer; `None` if none is configured, in which case everything is allowed.
    authorizer: Option<Arc<Authorizer>>,
    /// The keys that verify the signatures of OAUTHBEARER tokens.
    json_web_keys: JsonWebKeys,
    /// The TLS configurations of this node's listeners.
    pub listener_tls: Vec<ListenerTls>,
    /// The parsed login settings of the broker's listeners.
    pub logins: LoginSettings,
    pub tokens: DelegationTokens,
    scram_logins: Arc<ScramLogins>,
    /// The client identity of the requests that this broker sends to itself.
    pub own_session: Arc<Session>,
}

impl Security {
    pub fn new(metadata: Arc<MetadataCache>, listener_tls: Vec<ListenerTls>) -> Self {
        let config = metadata.config();
        Self {
            metadata,
            // The authorizer's settings were validated at startup. If they are invalid anyway, fall back to an
            // authorizer that grants nothing by default.
            authorizer: authorizer(&config).unwrap_or_else(|_| Some(Arc::default())),
            json_web_keys: JsonWebKeys::new(&config, false),
            listener_tls,
            logins: LoginSettings::default(),
            tokens: DelegationTokens::new(&config),
            scram_logins: ScramLogins::new(&config),
            own_session: own_session(&config.listeners, &config.listeners.inter_broker),
        }
    }

    /// Returns true if an authorizer is configured.
    pub fn has_authorizer(&self) -> bool {
        self.authorizer.is_some()
    }

    /// Returns the permissions of the client that sent a request.
    pub fn authorization(&self, context: &Context) -> Authorization {
        self.metadata.with_image(|image| Authorization::new(self.authorizer.as_ref(), image, context))
    }

    /// Returns the permissions of a client of the schema registry. The audit log attributes the checks to
    /// DescribeCluster, because that API carries registry requests between brokers.
    pub fn registry_authorization(&self, session: &Session) -> Authorization {
        let authorizer = self.authorizer.as_ref();
        self.metadata
            .with_image(|image| Authorization::of_session(authorizer, image, session, wire::ApiKey::DescribeCluster))
    }

    /// Returns true if a client may fetch as a follower. Used only to give follower fetches priority. A denial here is
    /// logged only at trace level. The fetch handler authorizes the fetch again, and logs a denial as usual.
    pub fn may_replicate(&self, context: &Context) -> bool {
        self.authorization(context).cluster_or_resource(AclOperation::ClusterAction)
    }
}

impl CredentialStore for Security {
    fn metadata(&self) -> Image {
        self.metadata.published().image.clone()
    }

    fn delegation_tokens(&self) -> &DelegationTokens {
        &self.tokens
    }

    fn json_web_keys(&self) -> &JsonWebKeys {
        &self.json_web_keys
    }

    fn scram_logins(&self) -> &Arc<ScramLogins> {
        &self.scram_logins
    }
}
