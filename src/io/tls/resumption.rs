//! Lets a client resume a session only while its certificate is valid.
//!
//! A resumed handshake verifies no certificate: the client gets the identity of the earlier session, and new tickets
//! with which it can resume again. rustls's cache checks no dates, so an expired certificate could log in for ever.
//!
//! We therefore store each session together with the time at which its client's certificates expire. After that time
//! the session is not found, and the client must do a full handshake, in which it can present a renewed certificate.

use std::sync::Arc;

use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use rustls::server::StoresServerSessions;

use crate::expiry;

/// The view that one handshake has of its listener's session cache.
pub(crate) struct Sessions {
    /// Each value is the expiry in seconds since 1970, in eight bytes, followed by rustls's own encoding of a session.
    cache: Arc<dyn StoresServerSessions>,
    /// The keys and values of the sessions that this handshake has created. rustls does not say whose they are, so they
    /// wait here until the handshake is complete.
    created: Mutex<Vec<(Vec<u8>, Vec<u8>)>>,
}

impl Sessions {
    /// Returns the configuration for one handshake. Call [`Self::keep`] when that handshake has succeeded.
    pub(crate) fn of_handshake(listener: &ServerConfig) -> (Arc<ServerConfig>, Arc<Self>) {
        let sessions = Arc::new(Self { cache: listener.session_storage.clone(), created: Mutex::default() });
        let mut config = listener.clone();
        config.session_storage = sessions.clone();
        (Arc::new(config), sessions)
    }

    /// Makes the new sessions resumable until the first of the client's certificates expires.
    pub(crate) fn keep(&self, client_chain: Option<&[CertificateDer<'_>]>) {
        let created = std::mem::take(&mut *self.created.lock());
        let ends = client_chain.unwrap_or_default().iter().map(|certificate| expiry::end_of(certificate).unwrap_or(0));
        let end = ends.min().unwrap_or(u64::MAX);
        for (key, session) in created {
            self.cache.put(key, [&end.to_be_bytes()[..], &session].concat());
        }
    }
}

fn unless_expired(stored: &[u8]) -> Option<Vec<u8>> {
    let (end, session) = stored.split_first_chunk()?;
    if expiry::now() > u64::from_be_bytes(*end) {
        return None;
    }
    Some(session.to_vec())
}

impl StoresServerSessions for Sessions {
    fn put(&self, key: Vec<u8>, session: Vec<u8>) -> bool {
        self.created.lock().push((key, session));
        true
    }

    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        unless_expired(&self.cache.get(key)?)
    }

    fn take(&self, key: &[u8]) -> Option<Vec<u8>> {
        unless_expired(&self.cache.take(key)?)
    }

    fn can_cache(&self) -> bool {
        self.cache.can_cache()
    }
}

impl std::fmt::Debug for Sessions {
    /// Leaves out the sessions, which contain secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sessions").finish_non_exhaustive()
    }
}
