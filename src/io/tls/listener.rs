//! The stores of a node's listeners, and what the operator must know about them.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use config::NodeConfig;
use host::troubles::Trouble;

use crate::expiry::{self, Validity};
use crate::loaded::Roles;
use crate::reload::Reloading;
use crate::{SharedConfig, TlsError, trial};

/// The stores of a listener that a node serves, connects to, or both.
#[derive(Clone, Debug)]
pub struct ListenerTls(Arc<Reloading>);

impl ListenerTls {
    /// Reads the key stores and trust stores of all listeners with TLS. A [`crate::ServerTls`] or [`crate::ClientTls`]
    /// that is created later from the same `shared` configuration reuses these stores.
    ///
    /// # Errors
    /// An `ssl.*` setting is missing or invalid, or a store cannot be read.
    pub fn of_node(shared: &SharedConfig) -> Result<Vec<Self>, TlsError> {
        let config = shared.load_full();
        let listeners = &config.listeners;
        let served = Vec::from_iter(listeners.all.iter().map(|listener| &listener.name));
        let mut connected = Vec::from_iter(listeners.controller_names.first());
        if config.is_broker {
            connected.push(&listeners.inter_broker);
        }
        let only_connected = connected.iter().filter(|name| !served.contains(name));
        let mut all = Vec::new();
        for name in served.iter().chain(only_connected) {
            if listeners.protocol(name).has_tls() {
                let roles = Roles { serves: served.contains(name), connects: connected.contains(name) };
                all.push(Self(Reloading::shared(shared, name, roles)?));
            }
        }
        Ok(all)
    }

    /// Returns the listener's name.
    pub fn name(&self) -> &str {
        &self.0.listener
    }

    /// Validates a dynamic configuration change without applying it (`SslFactory.validateReconfiguration`). Does
    /// blocking disk I/O if an `ssl.*` setting of the listener changes.
    ///
    /// # Errors
    /// As for [`Self::of_node`]. Also fails if a handshake would stop working, or if the new certificate changes the
    /// subject or drops a subject alternative name, unless the settings allow that.
    pub fn validate(&self, proposed: &NodeConfig) -> Result<(), TlsError> {
        self.0.validate(proposed)
    }

    /// Reloads the stores if they have changed. Blocks on the disk.
    pub fn reload(&self) {
        self.0.reload_if_changed();
    }

    /// Returns why the last change was not applied in full.
    pub fn refusal(&self) -> Option<String> {
        self.0.current.load().refusal.clone()
    }

    /// Returns a number that changes with each reload.
    pub fn generation(&self) -> u64 {
        self.0.current.load().generation
    }

    /// Returns the first expiry among the certificates in use and their issuers, in seconds since 1970.
    pub fn expiry(&self) -> Option<u64> {
        self.dates().first().map(Validity::end)
    }

    /// Tests the stores in use, and returns their current and upcoming problems. Costs the CPU time of a few
    /// handshakes.
    pub fn examine(&self) -> Vec<(Trouble, String)> {
        let dates = self.dates();
        if let Some(expired) = dates.iter().find(|it| it.is_essential && it.has_ended()) {
            return vec![(Trouble::CertificateExpired, expired.to_string())];
        }
        let expiring = Vec::from_iter(dates.iter().filter(|it| it.ends_soon()).map(Validity::to_string));
        let mut troubles = Vec::new();
        if !expiring.is_empty() {
            troubles.push((Trouble::CertificateExpiring, expiring.join(", ")));
        }
        let stores = &self.0.current.load_full().loaded.stores;
        // Skip the test handshakes if there is no private key. That is a valid setup: a broker needs no key for
        // controllers that request a client certificate but do not require one.
        if stores.keys.is_some()
            && let Some((_, reason)) = trial::failures(stores, self.0.was_asked.load(Relaxed)).pop_first()
        {
            troubles.push((Trouble::Handshake, reason));
        }
        troubles
    }

    /// Looks for faults in the certificate for which a running node would refuse it as a renewal. Does not report
    /// problems with trust or host names. Returns a warning if the certificate seems to lack its chain: a node refuses
    /// that if its current certificate has a chain.
    ///
    /// # Errors
    /// The certificate cannot work, whichever CAs the peers trust: for example, it has expired or has the wrong key
    /// usage.
    pub fn check_as_renewal(&self) -> Result<Option<&'static str>, String> {
        let stores = &self.0.current.load_full().loaded.stores;
        if stores.keys.is_none() {
            return Ok(None);
        }
        match trial::failures(stores, false).pop_first() {
            Some((check, reason)) if check <= trial::Check::Serving => Err(reason),
            None if stores.roles.serves && trial::lacks_chain(stores, stores) => Ok(Some(trial::NO_CHAIN)),
            _ => Ok(None),
        }
    }

    fn dates(&self) -> Vec<Validity> {
        let stores = &self.0.current.load_full().loaded.stores;
        let is_presented = stores.roles.serves || trial::logs_in(stores, self.0.was_asked.load(Relaxed));
        if is_presented { expiry::of(stores) } else { Vec::new() }
    }
}
