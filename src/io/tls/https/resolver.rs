//! Name lookups for ureq, by the same rules as for connections between nodes.

use std::sync::mpsc;

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use ureq::Error;
use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::NextTimeout;

/// How long the result of a lookup is used. ureq looks the name up for each request, even if it reuses a connection.
const MAX_AGE_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct HostResolver {
    last: Mutex<Option<Lookup>>,
}

#[derive(Debug)]
struct Lookup {
    name_and_port: (String, u16),
    addresses: ResolvedSocketAddrs,
    at: Instant,
}

impl Resolver for HostResolver {
    fn resolve(&self, uri: &Uri, _: &Config, timeout: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        let name_and_port =
            name_and_port(uri).ok_or_else(|| Error::BadUri("it needs a scheme and a host".to_owned()))?;
        if let Some(last) = &*self.last.lock()
            && last.name_and_port == name_and_port
            && last.at.elapsed_ms() < MAX_AGE_MS
        {
            return Ok(last.addresses.clone());
        }
        let (name, port) = name_and_port.clone();
        // A lookup cannot be cancelled. It gets a thread of its own, which is left behind after the timeout.
        let (sender, receiver) = mpsc::sync_channel(1);
        host::task::spawn_thread("resolver", move || sender.send(host::net::resolve_blocking(&name, port)).is_ok())?;
        let Ok(found) = receiver.recv_timeout(*timeout.after) else { return Err(Error::Timeout(timeout.reason)) };
        let mut addresses = self.empty();
        for address in found? {
            if addresses.try_push(address).is_err() {
                break;
            }
        }
        *self.last.lock() = Some(Lookup { name_and_port, addresses: addresses.clone(), at: monotonic() });
        Ok(addresses)
    }
}

/// Returns the host of a URL, without the brackets of an IPv6 address, and its port or that of its scheme.
fn name_and_port(uri: &Uri) -> Option<(String, u16)> {
    let address = DefaultResolver::host_and_port(uri.scheme()?, uri.authority()?)?;
    let (name, port) = address.rsplit_once(':')?;
    Some((name.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_without_a_port_has_that_of_its_scheme() {
        let split = |url: &str| name_and_port(&url.parse().unwrap());
        assert_eq!(split("https://login.invalid/keys"), Some(("login.invalid".to_owned(), 443)));
        assert_eq!(split("http://[::1]:8080/keys"), Some(("::1".to_owned(), 8080)));
        assert_eq!(split("/keys"), None);
    }
}
