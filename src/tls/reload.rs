//! Certificate rotation without a restart (`SslFactory.reconfigure`, KIP-226). Before a handshake, the TLS
//! configuration is reloaded if a setting or a store file has changed. Apache Kafka, by contrast, reloads a changed
//! file only after an IncrementalAlterConfigs request.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use arc_swap::ArcSwap;
use config::NodeConfig;
use host::fs::FileStamp;
use host::troubles::Trouble;
use rustls::pki_types::CertificateDer;

use crate::settings::{Settings, SslSettings};
use crate::{TlsError, distinguished_name, stores, subject_alternative_names};

/// The node's current configuration, swapped at each dynamic change.
pub type SharedConfig = Arc<ArcSwap<NodeConfig>>;

/// The minimum interval between checks for changed files, in milliseconds.
const CHECK_INTERVAL_MS: i64 = 1_000;

/// The configuration keys whose values are file paths.
const FILES: [&str; 2] = ["ssl.keystore.location", "ssl.truststore.location"];

/// A client or server TLS configuration, with the certificate that it presents.
pub(crate) struct Loaded<T> {
    pub(crate) tls: Arc<T>,
    pub(crate) certificate: Option<CertificateDer<'static>>,
}

/// Loads a client or server TLS configuration.
type Read<T> = fn(&Settings<'_>) -> Result<Loaded<T>, TlsError>;

/// A TLS configuration that is reloaded when its files or settings change.
pub(crate) struct Reloading<T> {
    config: SharedConfig,
    listener: String,
    read: Read<T>,
    current: ArcSwap<Version<T>>,
    /// The time of the next check for changed files, as a value of [`host::clock::uptime`].
    next_check: AtomicI64,
}

struct Version<T> {
    loaded: Loaded<T>,
    config: Arc<NodeConfig>,
    files: [Option<FileStamp>; 2],
    /// True if a file could not be read. If so, the next check retries even if the files look unchanged, because a fix
    /// such as `chmod` need not change a [`FileStamp`].
    needs_retry: bool,
}

impl<T: Send + Sync + 'static> Reloading<T> {
    pub(crate) fn new(config: &SharedConfig, listener: &str, read: Read<T>) -> Result<Arc<Self>, TlsError> {
        let initial = config.load_full();
        let settings = Settings { config: &initial, listener };
        let files = stamps(&settings);
        let version = Version { files, loaded: read(&settings)?, config: initial.clone(), needs_retry: false };
        Ok(Arc::new(Self {
            config: config.clone(),
            listener: listener.to_owned(),
            read,
            current: ArcSwap::from_pointee(version),
            next_check: AtomicI64::new(host::clock::uptime().0 + CHECK_INTERVAL_MS),
        }))
    }

    /// Returns the current TLS configuration, after reloading it if necessary. An invalid new configuration is logged,
    /// and the previous one stays in effect.
    pub(crate) async fn current(self: &Arc<Self>) -> Arc<T> {
        let now = host::clock::uptime().0;
        let has_config_changed = !Arc::ptr_eq(&self.current.load().config, &self.config.load());
        if has_config_changed || now >= self.next_check.load(Relaxed) {
            self.next_check.store(now + CHECK_INTERVAL_MS, Relaxed);
            let this = self.clone();
            // Reload on the blocking pool, so that other handshakes can continue meanwhile.
            let _ = host::task::blocking(move || this.reload_if_changed()).await;
        }
        self.current.load().loaded.tls.clone()
    }

    /// Checks that a reload with `proposed` would succeed. Skips the check if the listener's `ssl.*` settings are
    /// unchanged.
    pub(crate) fn validate(&self, proposed: &NodeConfig) -> Result<(), TlsError> {
        let settings = Settings { config: proposed, listener: &self.listener };
        if !settings.differ_from(&self.config.load_full()) {
            return Ok(());
        }
        // Reloads normally wait for the next handshake, so an earlier change may still be pending. Apply it first.
        self.reload_if_changed();
        // Check the trust store even if the listener has `ssl.client.auth=none`: connections to other nodes use it too.
        stores::trusted(&settings)?;
        self.read_compatible(&settings, &self.current.load_full().loaded).map(drop)
    }

    fn read_compatible(&self, settings: &Settings<'_>, before: &Loaded<T>) -> Result<Loaded<T>, TlsError> {
        let loaded = (self.read)(settings)?;
        is_compatible(settings, before, &loaded).map_err(|reason| settings.invalid(&reason))?;
        Ok(loaded)
    }

    fn reload_if_changed(&self) {
        let (before, config) = (self.current.load_full(), self.config.load_full());
        let settings = Settings { config: &config, listener: &self.listener };
        let files = stamps(&settings);
        let is_unchanged = files == before.files && Arc::ptr_eq(&config, &before.config);
        if is_unchanged && !before.needs_retry {
            return;
        }
        let listener = &self.listener;
        let result = self.read_compatible(&settings, &before.loaded);
        let needs_retry = matches!(result, Err(TlsError::File { .. }));
        let subject = format!("the new TLS configuration of the listener {listener}");
        let loaded = match result {
            Ok(loaded) => {
                Trouble::Config.end(subject);
                if loaded.certificate != before.loaded.certificate {
                    tracing::info!(listener, "the certificate was reloaded");
                }
                loaded
            }
            // A retry has failed too. Do not log the failure again.
            Err(_) if is_unchanged && needs_retry => return,
            Err(error) => {
                tracing::warn!(listener, %error, "the new TLS configuration is invalid; the previous one stays in effect");
                Trouble::Config.begin(subject, &error);
                Loaded { tls: before.loaded.tls.clone(), certificate: before.loaded.certificate.clone() }
            }
        };
        self.current.store(Arc::new(Version { loaded, config: config.clone(), files, needs_retry }));
    }
}

fn stamps(settings: &Settings<'_>) -> [Option<FileStamp>; 2] {
    FILES.map(|key| host::fs::stamp(settings.text(key)?).ok())
}

/// Rejects a new certificate that changes the subject or drops an alternative name, unless the settings allow it. A
/// certificate with the wrong names would lock out all clients (`SslFactory.CertificateEntries.ensureCompatible`).
fn is_compatible<T>(settings: &Settings<'_>, before: &Loaded<T>, after: &Loaded<T>) -> Result<(), String> {
    let (Some(before), Some(after)) = (&before.certificate, &after.certificate) else { return Ok(()) };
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

impl<T> std::fmt::Debug for Reloading<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Reloading({})", self.listener)
    }
}

#[cfg(test)]
mod tests {
    use config::preset;

    use super::*;

    #[tokio::test]
    async fn a_reload_is_retried_after_an_io_error() {
        static READS: AtomicI64 = AtomicI64::new(0);
        fn read(_: &Settings<'_>) -> Result<Loaded<i64>, TlsError> {
            match READS.fetch_add(1, Relaxed) {
                1 => {
                    let error = std::io::ErrorKind::PermissionDenied.into();
                    Err(TlsError::File { owner: "listener TLS".into(), path: "store".into(), error })
                }
                number => Ok(Loaded { tls: Arc::new(number), certificate: None }),
            }
        }
        let new_config = || Arc::new(NodeConfig::from_settings(preset::single_node()).unwrap());
        let shared: SharedConfig = Arc::new(ArcSwap::new(new_config()));
        let reloading = Reloading::<i64>::new(&shared, "TLS", read).unwrap();
        shared.store(new_config());
        // The first reload fails, the second succeeds, and the third is skipped because nothing has changed.
        for expected in [0, 2, 2] {
            reloading.next_check.store(i64::MIN, Relaxed);
            assert_eq!(*reloading.current().await, expected);
        }
    }
}
