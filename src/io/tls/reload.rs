//! Certificate rotation without a restart (`SslFactory.reconfigure`, KIP-226). Before a handshake, the TLS
//! configuration is reloaded if a setting or a store file has changed. Apache Kafka, by contrast, reloads a changed
//! file only after an IncrementalAlterConfigs request.
//!
//! New stores are used only if they pass test handshakes in memory ([`trial`]). If the new key store and the new trust
//! store fail together, each is tested with the other's old version, and one of them may still be put into use.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use arc_swap::ArcSwap;
use config::NodeConfig;
use host::fs::FileStamp;
use host::system::PerProcess;
use parking_lot::Mutex;

use crate::loaded::{Loaded, Roles, Stores};
use crate::settings::{Settings, SslSettings};
use crate::{TlsError, distinguished_name, stores, subject_alternative_names, trial};

/// The node's current configuration, swapped at each dynamic change.
pub type SharedConfig = Arc<ArcSwap<NodeConfig>>;

/// The minimum interval between checks for changed files, in milliseconds.
const CHECK_INTERVAL_MS: i64 = 1_000;
/// The interval at which stores that have failed the trial are tried again, in milliseconds.
const RETRIAL_INTERVAL_MS: i64 = 10_000;

/// The configuration keys whose values are file paths.
const FILES: [&str; 2] = ["ssl.keystore.location", "ssl.truststore.location"];

/// The stores in use. A listener's server side and client side share them, so that the two sides never use different
/// versions.
static IN_USE: PerProcess<Mutex<Vec<Weak<Reloading>>>> = PerProcess::new(Mutex::default);

/// A TLS configuration that is reloaded when its files or settings change.
pub(crate) struct Reloading {
    config: SharedConfig,
    pub(crate) listener: String,
    roles: Roles,
    pub(crate) current: ArcSwap<Version>,
    /// Held during a reload, so that a slow one cannot overwrite a later one.
    reloading: Mutex<()>,
    /// The time of the next check for changed files, as a value of [`host::clock::uptime`].
    next_check: AtomicI64,
    /// True once a server has asked for this node's certificate.
    pub(crate) was_asked: Arc<AtomicBool>,
}

/// The result of a reload.
pub(crate) struct Version {
    pub(crate) generation: u64,
    pub(crate) loaded: Arc<Loaded>,
    /// Why `loaded` does not fully reflect `config` and `files`, if a change was refused.
    pub(crate) refusal: Option<String>,
    config: Arc<NodeConfig>,
    files: [Option<FileStamp>; 2],
    /// The uptime from which to reload even if nothing looks changed.
    retry_at: Option<i64>,
}

impl Reloading {
    /// Returns the stores of a listener. Reads them unless they are in use for these roles already.
    pub(crate) fn shared(config: &SharedConfig, listener: &str, roles: Roles) -> Result<Arc<Self>, TlsError> {
        let in_use = IN_USE.get();
        for other in in_use.lock().iter().filter_map(Weak::upgrade) {
            let is_same = Arc::ptr_eq(&other.config, config) && other.listener.eq_ignore_ascii_case(listener);
            if is_same && other.roles.include(roles) {
                return Ok(other);
            }
        }
        let new = Arc::new(Self::new(config, listener, roles)?);
        let mut in_use = in_use.lock();
        in_use.retain(|other| other.strong_count() > 0);
        in_use.push(Arc::downgrade(&new));
        Ok(new)
    }

    fn new(config: &SharedConfig, listener: &str, roles: Roles) -> Result<Self, TlsError> {
        let initial = config.load_full();
        let files = stamps(&Settings { config: &initial, listener });
        let was_asked = Arc::default();
        let loaded = Arc::new(Stores::read(&initial, listener, roles)?.load(&was_asked)?);
        Ok(Self {
            config: config.clone(),
            listener: listener.to_owned(),
            roles,
            current: ArcSwap::from_pointee(Version {
                generation: 0,
                loaded,
                refusal: None,
                config: initial,
                files,
                retry_at: None,
            }),
            reloading: Mutex::default(),
            next_check: AtomicI64::new(host::clock::uptime().0 + CHECK_INTERVAL_MS),
            was_asked,
        })
    }

    /// Returns the current TLS configuration, after reloading it if necessary.
    pub(crate) async fn current(self: &Arc<Self>) -> Arc<Loaded> {
        let now = host::clock::uptime().0;
        let has_config_changed = !Arc::ptr_eq(&self.current.load().config, &self.config.load());
        let is_due = now >= self.next_check.load(Relaxed) && !self.reloading.is_locked();
        if has_config_changed || is_due {
            self.next_check.store(now + CHECK_INTERVAL_MS, Relaxed);
            let this = self.clone();
            // Reload on the blocking pool, so that other handshakes can continue meanwhile.
            let _ = host::task::blocking(move || this.reload_if_changed()).await;
        }
        self.current.load().loaded.clone()
    }

    /// Checks that a reload with `proposed` would succeed. Skips the check if the listener's `ssl.*` settings are
    /// unchanged.
    pub(crate) fn validate(&self, proposed: &NodeConfig) -> Result<(), TlsError> {
        let settings = Settings { config: proposed, listener: &self.listener };
        if !settings.differ_from(&self.config.load_full()) {
            return Ok(());
        }
        // An earlier change may still be pending. Apply it first.
        self.reload_if_changed();
        // Check the trust store even if the listener has `ssl.client.auth=none`: the console may use it too.
        stores::trusted(&settings)?;
        // A stored config may fail this check already. That must not stand in the way of a new certificate.
        if self.roles.serves && crate::check_client_trust(&self.config.load_full(), &self.listener).is_ok() {
            crate::check_client_trust(proposed, &self.listener)?;
        }
        let new = Stores::read(&Arc::new(proposed.clone()), &self.listener, self.roles)?;
        self.tried(&self.current.load_full().loaded.stores, new).map(drop)
    }

    /// Loads new stores if they may replace the old ones.
    fn tried(&self, old: &Stores, new: Stores) -> Result<Arc<Loaded>, TlsError> {
        let loaded = Arc::new(new.load(&self.was_asked)?);
        let new = &loaded.stores;
        let settings = new.settings();
        is_compatible(&settings, old, new).map_err(|reason| settings.invalid(&reason))?;
        let was_asked = self.was_asked.load(Relaxed);
        let failed = |reason| TlsError::Handshake(format!("{}: {reason}", settings.owner()));
        trial::check_no_worse(old, new, was_asked).map_err(failed)?;
        Ok(loaded)
    }

    /// Returns the newest stores that work. If they are not entirely those of `config`, also returns the reason.
    fn newest(&self, before: &Arc<Loaded>, config: &Arc<NodeConfig>) -> (Arc<Loaded>, Option<TlsError>) {
        let old = &before.stores;
        let attempt = |new: Result<Stores, TlsError>| self.tried(old, new?);
        let error = match attempt(Stores::read(config, &self.listener, self.roles)) {
            Ok(loaded) => return (loaded, None),
            Err(error) => error,
        };
        // Try the new trust store with the old key store, and then the reverse. A bad key store must not delay the
        // removal of a CA from the trust store, and a bad trust store must not prevent the renewal of a certificate.
        let partial = attempt(old.with_trust_of(config)).or_else(|_| attempt(old.with_keys_of(config)));
        (partial.unwrap_or_else(|_| before.clone()), Some(error))
    }

    pub(crate) fn reload_if_changed(&self) {
        let _reloading = self.reloading.lock();
        let (before, config) = (self.current.load_full(), self.config.load_full());
        let listener = &self.listener;
        let files = stamps(&Settings { config: &config, listener });
        let now = host::clock::uptime().0;
        let is_unchanged = files == before.files && Arc::ptr_eq(&config, &before.config);
        if is_unchanged && before.retry_at.is_none_or(|at| now < at) {
            return;
        }
        let (loaded, error) = self.newest(&before.loaded, &config);
        if loaded.stores.certificate() != before.loaded.stores.certificate() {
            tracing::info!(listener, "the certificate was reloaded");
        }
        if loaded.stores.trusted != before.loaded.stores.trusted {
            tracing::info!(listener, "the trust store was reloaded");
        }
        if !is_unchanged && let Some(error) = &error {
            tracing::warn!(listener, %error, "the new TLS configuration is invalid; the previous one stays in effect");
        }
        let retry_at = match error {
            // A fix such as `chmod` need not change a `FileStamp`.
            Some(TlsError::File { .. }) => Some(now + CHECK_INTERVAL_MS),
            // The new certificate may become valid, or the old one expire.
            Some(TlsError::Handshake(_)) => Some(now + RETRIAL_INTERVAL_MS),
            _ => None,
        };
        let refusal = error.map(|error| error.to_string());
        let generation = before.generation + 1;
        self.current.store(Arc::new(Version { generation, loaded, refusal, config, files, retry_at }));
    }
}

fn stamps(settings: &Settings<'_>) -> [Option<FileStamp>; 2] {
    FILES.map(|key| host::fs::stamp(settings.text(key)?).ok())
}

/// Rejects a new certificate that changes the subject or drops an alternative name, unless the settings allow it. A
/// certificate with the wrong names would lock out all clients (`SslFactory.CertificateEntries.ensureCompatible`).
fn is_compatible(settings: &Settings<'_>, before: &Stores, after: &Stores) -> Result<(), String> {
    let (Some(before), Some(after)) = (before.certificate(), after.certificate()) else { return Ok(()) };
    let is_allowed = |key: &str| settings.flag(key);
    let (old, new) = (distinguished_name(before), distinguished_name(after));
    if old != new && !is_allowed("ssl.allow.dn.changes") {
        let (old, new) = (old.unwrap_or_default(), new.unwrap_or_default());
        return Err(format!("the subject of the certificate is {new} instead of {old} (ssl.allow.dn.changes=false)"));
    }
    let (old, new) = (subject_alternative_names(before), subject_alternative_names(after));
    if !old.is_subset(&new) && !is_allowed("ssl.allow.san.changes") {
        return Err(
            "the certificate lacks alternative names of the previous one (ssl.allow.san.changes=false)".to_owned()
        );
    }
    Ok(())
}

impl std::fmt::Debug for Reloading {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Reloading({})", self.listener)
    }
}
