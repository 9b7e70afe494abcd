//! Fuzzes the certificate chain that a peer presents in a handshake. The input's first part is the trusted
//! certificate, and the others are the chain.

use std::time::Duration;

use tls::fuzzing::accepts_chain;

/// A day in 2033.
const NOW: Duration = Duration::from_secs(2_000_000_000);
/// A CA with the name of one in the corpus, and another key.
const STRANGER: &[u8] = include_bytes!("../stranger.der");

pub fn check(data: &[u8]) -> bool {
    let parts = super::parts(data);
    let [trusted, leaf, issuers @ ..] = &parts[..] else { return false };
    let name = tls::distinguished_name(leaf);
    tls::subject_alternative_names(leaf);
    let is_accepted = accepts_chain(trusted, leaf, issuers, NOW);
    if is_accepted {
        assert!(name.is_some(), "an accepted certificate should have a name for its principal");
        let is_forged = *leaf != STRANGER && accepts_chain(STRANGER, leaf, issuers, NOW);
        assert!(!is_forged, "a chain should be accepted only through its own CA");
    }
    is_accepted
}
