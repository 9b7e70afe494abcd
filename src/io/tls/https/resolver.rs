//! Name lookups for ureq, by the same rules as for connections between nodes.

use std::sync::mpsc;

use ureq::Error;
use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::NextTimeout;

#[derive(Debug)]
pub(super) struct HostResolver;

impl Resolver for HostResolver {
    fn resolve(&self, uri: &Uri, _: &Config, timeout: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        let (name, port) =
            name_and_port(uri).ok_or_else(|| Error::BadUri("it needs a scheme and a host".to_owned()))?;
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
