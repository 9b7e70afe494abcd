//! The key store and the trust store of a listener, as they were read at one time.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use config::NodeConfig;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, ServerConfig};

use crate::client::NotingResolver;
use crate::own_keys::OwnKeys;
use crate::settings::{JavaProperties, Settings, SslSettings};
use crate::{TlsError, client, server, stores, verifier};

/// What the stores of a listener are used for.
#[derive(Clone, Copy)]
pub(crate) struct Roles {
    pub(crate) serves: bool,
    pub(crate) connects: bool,
}

impl Roles {
    pub(crate) const SERVER: Self = Self { serves: true, connects: false };
    pub(crate) const CLIENT: Self = Self { serves: false, connects: true };

    pub(crate) fn include(self, other: Self) -> bool {
        (self.serves || !other.serves) && (self.connects || !other.connects)
    }
}

/// Both stores, with the settings that go with them.
#[derive(Clone)]
pub(crate) struct Stores {
    pub(crate) config: Arc<NodeConfig>,
    pub(crate) listener: String,
    pub(crate) roles: Roles,
    pub(crate) keys: Option<Arc<OwnKeys>>,
    /// Empty if no role verifies certificates.
    pub(crate) trusted: Vec<CertificateDer<'static>>,
}

/// Stores, and the configuration of rustls for each of their roles.
pub(crate) struct Loaded {
    pub(crate) stores: Stores,
    pub(crate) server: Option<Arc<ServerConfig>>,
    pub(crate) client: Option<Arc<ClientConfig>>,
}

impl Stores {
    pub(crate) fn read(config: &Arc<NodeConfig>, listener: &str, roles: Roles) -> Result<Self, TlsError> {
        let settings = Settings { config, listener };
        let keys = stores::own_keys(&settings)?.map(Arc::new);
        let trusted = read_trusted(&settings, roles)?;
        Ok(Self { config: config.clone(), listener: listener.to_owned(), roles, keys, trusted })
    }

    /// Returns these stores with the trust store and the settings of `config`. The key store is kept.
    pub(crate) fn with_trust_of(&self, config: &Arc<NodeConfig>) -> Result<Self, TlsError> {
        let trusted = read_trusted(&Settings { config, listener: &self.listener }, self.roles)?;
        Ok(Self { config: config.clone(), trusted, ..self.clone() })
    }

    /// Returns these stores with the key store of `config`. Everything else is kept.
    pub(crate) fn with_keys_of(&self, config: &NodeConfig) -> Result<Self, TlsError> {
        let keys = stores::own_keys(&Settings { config, listener: &self.listener })?.map(Arc::new);
        Ok(Self { keys, ..self.clone() })
    }

    pub(crate) fn settings(&self) -> Settings<'_> {
        Settings { config: &self.config, listener: &self.listener }
    }

    /// Returns the certificate of the first key.
    pub(crate) fn certificate(&self) -> Option<&CertificateDer<'static>> {
        self.keys.as_ref()?.chain().first()
    }

    pub(crate) fn server(&self) -> Result<ServerConfig, TlsError> {
        let settings = self.settings();
        let keys = self.keys.clone().ok_or_else(|| settings.invalid("there is no ssl.keystore.location"))?;
        let verifier = match settings.client_auth() {
            "none" => None,
            client_auth => Some(verifier::of_clients(self.trusted.clone(), client_auth == "required")),
        };
        server::build(&settings, keys, verifier)
    }

    fn client(&self, was_asked: &Arc<AtomicBool>) -> Result<ClientConfig, TlsError> {
        let settings = self.settings();
        let mut client = client::build(&settings, self.keys.clone(), self.trusted.clone(), settings.checks_names())?;
        let resolver = NotingResolver { keys: client.client_auth_cert_resolver, was_asked: was_asked.clone() };
        client.client_auth_cert_resolver = Arc::new(resolver);
        Ok(client)
    }

    /// Prepares for handshakes. `was_asked` is set when a server asks for a certificate.
    pub(crate) fn load(self, was_asked: &Arc<AtomicBool>) -> Result<Loaded, TlsError> {
        let server = if self.roles.serves { Some(Arc::new(self.server()?)) } else { None };
        let client = if self.roles.connects { Some(Arc::new(self.client(was_asked)?)) } else { None };
        Ok(Loaded { stores: self, server, client })
    }
}

fn read_trusted(settings: &Settings<'_>, roles: Roles) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let verifies_clients = roles.serves && settings.client_auth() != "none";
    if !verifies_clients && !roles.connects {
        return Ok(Vec::new());
    }
    if let Some(trusted) = stores::trusted(settings)? {
        return Ok(trusted);
    }
    // Only a stored dynamic config gets past this check at startup. Failing here would keep the listener's previous
    // settings, which may ask for no certificate at all.
    if roles.serves
        && let Err(error) = check_client_trust(settings.config, settings.listener)
    {
        stores::warn_once(error.to_string());
    }
    stores::trusted_by_default(settings, &JavaProperties::of_process())
}

/// Checks that a listener which asks for client certificates does not trust the CAs of the operating system by default.
/// Anybody can get a certificate from those.
///
/// # Errors
/// Neither the listener's settings nor `javax.net.ssl.trustStore` name a trust store.
pub fn check_client_trust(config: &NodeConfig, listener: &str) -> Result<(), TlsError> {
    let settings = Settings { config, listener };
    let has_store = settings.text("ssl.truststore.location").is_some()
        || settings.text("ssl.truststore.certificates").is_some()
        || JavaProperties::of_process().get(stores::JAVA_TRUST_STORE).is_some();
    if has_store || settings.client_auth() == "none" {
        return Ok(());
    }
    let own = format!("listener.name.{}.ssl.truststore", listener.to_lowercase());
    Err(settings.invalid(&format!(
        "ssl.client.auth has no trust store, so every public CA could admit clients: write {own}.type=PEM and \
         {own}.location=FILE, where FILE has the certificates of your clients' CAs"
    )))
}
