//! Tests a key store and a trust store with handshakes in memory, before connections depend on them
//! (`SslEngineValidator`).
//!
//! The node cannot see its peers' stores, so it uses its own stores for both sides of each handshake. Such a check can
//! fail in a cluster that works, because some nodes do not trust their own certificate. So new stores are refused only
//! if they fail a check that the stores in use pass.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};

use crate::loaded::Stores;
use crate::own_keys::OwnKeys;
use crate::path_rules::{self, Role};
use crate::{client, expiry, server, verifier};

/// More round trips than any handshake takes.
const MAX_ROUND_TRIPS: usize = 8;

pub(crate) const NO_CHAIN: &str = "the certificate comes without its chain, and no CA of the trust store or the system has \
                                   signed it: add the certificate of its issuer to the key store";

type Outcome = Result<(), Box<dyn Error>>;

/// The checks, in order. The failure of an earlier check often explains the failures of later ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Check {
    Dates,
    ServerUsage,
    ClientUsage,
    Serving,
    TrustedAsServer,
    TrustedAsClient,
    HostName,
}

impl Check {
    fn failure(self) -> &'static str {
        match self {
            Self::Dates => "peers would refuse this node",
            Self::ServerUsage => "the certificate is not for servers (serverAuth)",
            Self::ClientUsage => "the certificate is not for clients (clientAuth), but the nodes log in with it",
            Self::Serving => "no client could connect",
            Self::TrustedAsServer => "a node with this trust store would refuse this node as a server",
            Self::TrustedAsClient => "a node with this trust store would refuse this node as a client",
            Self::HostName => "other nodes would refuse this node at its advertised address",
        }
    }
}

/// Returns true if the node presents its certificate as a TLS client when it connects to other nodes. `was_asked` is
/// true if another node has asked for a client certificate.
pub(crate) fn logs_in(stores: &Stores, was_asked: bool) -> bool {
    // Assume that the other nodes configure this listener as this node does.
    let is_asked = stores.settings().client_auth() != "none" || (was_asked && !stores.roles.serves);
    stores.roles.connects && is_asked
}

/// Returns the checks that the stores fail, with the reasons.
pub(crate) fn failures(stores: &Stores, was_asked: bool) -> BTreeMap<Check, String> {
    let logs_in = logs_in(stores, was_asked);
    let mut failures = BTreeMap::new();
    let mut note = |check: Check, outcome: Outcome| {
        if let Err(error) = outcome {
            failures.insert(check, format!("{}: {error}", check.failure()));
        }
    };
    if stores.roles.serves || logs_in {
        note(Check::Dates, check_dates(stores));
    }
    if stores.roles.serves {
        note(Check::ServerUsage, check_usage(stores, Role::Server));
        // We do not know which CAs the clients trust, so use a client that trusts this node's own certificates.
        let trusting = Stores { trusted: own_certificates(stores), ..stores.clone() };
        note(Check::Serving, try_server(stores, &trusting, None));
    }
    if stores.roles.serves && stores.roles.connects {
        note(Check::TrustedAsServer, try_server(stores, stores, None));
        if let Some(host) = verified_host(stores) {
            note(Check::HostName, try_server(stores, stores, Some(host)));
        }
    }
    if logs_in {
        note(Check::ClientUsage, check_usage(stores, Role::Client));
        note(Check::TrustedAsClient, try_client(stores));
    }
    failures
}

/// Fails if the new stores fail a check that the old ones pass.
pub(crate) fn check_no_worse(old: &Stores, new: &Stores, was_asked: bool) -> Result<(), String> {
    if new.roles.connects && !new.roles.serves {
        check_trusts_controllers(old, new)?;
    }
    let after = failures(new, was_asked);
    let has_lost_chain = new.roles.serves && lacks_chain(new, old) && !lacks_chain(old, old);
    if after.is_empty() && !has_lost_chain {
        return Ok(());
    }
    let before = failures(old, was_asked);
    // An expired certificate works in no role, so any valid one is better.
    if before.contains_key(&Check::Dates) && !after.contains_key(&Check::Dates) {
        return Ok(());
    }
    match after.into_iter().find(|(check, _)| !before.contains_key(check)) {
        Some((_, reason)) => Err(reason),
        None if has_lost_chain => Err(NO_CHAIN.to_owned()),
        None => Ok(()),
    }
}

/// Returns true if a certificate probably lacks its intermediate CA, without which clients cannot verify it. We assume
/// so if the certificate comes without a chain, and no known root CA has signed it. The known roots are those in the
/// trust store, those of the operating system, and those in the certificate chains of `known`.
pub(crate) fn lacks_chain(stores: &Stores, known: &Stores) -> bool {
    let mut chains = stores.keys.iter().flat_map(|keys| keys.chains());
    if !chains.any(|chain| matches!(chain, [leaf] if !expiry::is_self_issued(leaf))) || check_dates(stores).is_err() {
        return false;
    }
    let is_signed_by = |trusted| try_server(stores, &Stores { trusted, ..stores.clone() }, None).is_ok();
    let mut roots = crate::stores::trusted(&stores.settings()).ok().flatten().unwrap_or_default();
    roots.extend(stores.trusted.iter().cloned());
    let in_chains = known.keys.iter().flat_map(|keys| keys.chains()).flatten();
    roots.extend(in_chains.filter(|certificate| expiry::is_self_issued(certificate)).cloned());
    !is_signed_by(roots) && !is_signed_by(rustls_native_certs::load_native_certs().certs)
}

/// Checks that a broker would still trust its controllers with the new trust store. The controllers' certificates are
/// not available here, so we test the broker's own certificate in their place. The check is skipped if the old trust
/// store did not trust the broker's certificate either.
fn check_trusts_controllers(old: &Stores, new: &Stores) -> Result<(), String> {
    if try_server(old, old, None).is_err() || try_server(old, new, None).is_ok() {
        return Ok(());
    }
    try_server(new, new, None).map_err(|error| format!("this node would refuse the controllers: {error}"))
}

fn check_dates(stores: &Stores) -> Outcome {
    for dates in expiry::of(stores) {
        if dates.is_essential && (dates.has_ended() || !dates.has_begun()) {
            return Err(dates.to_string().into());
        }
    }
    Ok(())
}

/// Checks that one of the certificates may be used in a role.
fn check_usage(stores: &Stores, role: Role) -> Outcome {
    let mut outcome = Ok(());
    for certificate in own_certificates(stores) {
        // A peer that has the certificate itself in its trust store ignores its usages.
        if stores.trusted.contains(&certificate) || expiry::is_self_issued(&certificate) {
            return Ok(());
        }
        outcome = path_rules::check_leaf(&certificate, role);
        if outcome.is_ok() {
            break;
        }
    }
    Ok(outcome?)
}

/// Returns the name that other nodes expect in the certificate, if the settings tell it.
fn verified_host(stores: &Stores) -> Option<&str> {
    if !stores.settings().checks_names() {
        return None;
    }
    let config = &stores.config;
    let is_controller = config.listeners.controller_names.contains(&stores.listener);
    if is_controller && let Some(voter) = config.voters.iter().find(|voter| voter.id == config.node_id.0) {
        return Some(&voter.address.host);
    }
    let mut advertised = config.listeners.advertised.iter().chain(&config.listeners.advertised_controller);
    advertised.find(|listener| listener.name == stores.listener)?.host.as_deref()
}

fn own_certificates(stores: &Stores) -> Vec<CertificateDer<'static>> {
    let Some(keys) = &stores.keys else { return Vec::new() };
    keys.chains().filter_map(<[_]>::first).cloned().collect()
}

fn keys(stores: &Stores) -> Result<Arc<OwnKeys>, &'static str> {
    stores.keys.clone().ok_or("there is no key store")
}

/// Tries whether `peer` accepts `node` as a server.
fn try_server(node: &Stores, peer: &Stores, host: Option<&str>) -> Outcome {
    let server = server::build(&node.settings(), keys(node)?, None)?;
    let client = client::build(&peer.settings(), None, peer.trusted.clone(), host.is_some())?;
    handshake(server, client, host)
}

/// Tries whether a peer with the same stores accepts `node` as a client.
fn try_client(node: &Stores) -> Outcome {
    let verifier = verifier::of_clients(node.trusted.clone(), true);
    let server = server::build(&node.settings(), keys(node)?, Some(verifier))?;
    let client = client::build(&node.settings(), node.keys.clone(), own_certificates(node), false)?;
    handshake(server, client, None)
}

fn handshake(server: ServerConfig, client: ClientConfig, host: Option<&str>) -> Outcome {
    let name = ServerName::try_from(host.unwrap_or("localhost").to_owned())?;
    let mut client = Connection::from(ClientConnection::new(Arc::new(client), name)?);
    let mut server = Connection::from(ServerConnection::new(Arc::new(server))?);
    for _ in 0..MAX_ROUND_TRIPS {
        deliver(&mut client, &mut server)?;
        deliver(&mut server, &mut client)?;
        if !client.is_handshaking() && !server.is_handshaking() {
            return Ok(());
        }
    }
    Err("the handshake does not end".into())
}

fn deliver(from: &mut Connection, to: &mut Connection) -> Outcome {
    let mut bytes = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut bytes)?;
    }
    let mut rest = &bytes[..];
    while !rest.is_empty() && to.read_tls(&mut rest)? > 0 {
        to.process_new_packets()?;
    }
    Ok(())
}
