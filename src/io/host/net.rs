//! Sockets: listeners, and streams that split into a read half and a write half for use by separate tasks.

mod listener;
pub mod names;
mod reserved_port;
mod stream;

pub use listener::{BoundSocket, Listener};
pub use reserved_port::ReservedPort;
pub use std::net::Shutdown;
pub use stream::{ReadHalf, Stream, WriteHalf};

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;

use dns_lookup::{AddrFamily, AddrInfoHints, LookupErrorKind, SockType};

/// Socket options, named after the keys of Kafka's configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SocketOptions {
    /// `socket.listen.backlog.size`: connections that may wait to be accepted.
    pub listen_backlog: i32,
    /// `socket.send.buffer.bytes`; -1 keeps the system's default.
    pub send_buffer_bytes: i32,
    /// `socket.receive.buffer.bytes`; -1 keeps the system's default.
    pub receive_buffer_bytes: i32,
    /// The limit for the bytes that wait in the send buffer: see [`Stream::limit_unsent`].
    pub max_unsent_bytes: Option<u32>,
}

impl Default for SocketOptions {
    fn default() -> Self {
        Self { listen_backlog: 50, send_buffer_bytes: 102_400, receive_buffer_bytes: 102_400, max_unsent_bytes: None }
    }
}

/// Returns the addresses of a host name or IP literal, in the resolver's order. The list is never empty. To
/// connect to another node, use [`names::look_up`].
pub async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let add_context = |e: io::Error| io::Error::new(e.kind(), format!("{host}:{port}: {e}"));
    if let Ok(ip) = host.parse() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    ask_resolver(host, port).await.map_err(add_context)
}

async fn ask_resolver(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if_simulated!(process => crate::simulation::resolve(&process, host, port).await);
    let name = host.to_owned();
    crate::task::blocking(move || resolve_blocking(&name, port)).await.map_err(io::Error::other)?
}

/// Works like [`resolve`], for a thread that may block.
///
/// # Errors
/// The kind is `NotFound` only if the name server has answered that the name has no address.
pub fn resolve_blocking(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    with_second_query(|family| ask_c_library(host, port, family))
}

/// Asks for the addresses of both families, and if that fails, for the IPv4 addresses alone.
///
/// Some name servers answer a query for IPv4 addresses, and return an error for IPv6. glibc and Java then use the
/// answer that they have. musl, with which the packages are linked, fails the whole lookup.
fn with_second_query(ask: impl Fn(Option<AddrFamily>) -> io::Result<Vec<SocketAddr>>) -> io::Result<Vec<SocketAddr>> {
    let first_error = match ask(None) {
        Ok(found) => return Ok(found),
        Err(error) => error,
    };
    match ask(Some(AddrFamily::Inet)) {
        // The name may have only IPv6 addresses. So if the server has failed at the first query, the name is not unknown.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(first_error),
        result => result,
    }
}

/// Calls `getaddrinfo`, and blocks until it returns. The error has the kind `NotFound` if the name server has answered
/// that the name has no address. The standard library's lookup does not tell that answer from a failure of the server.
fn ask_c_library(host: &str, port: u16, family: Option<AddrFamily>) -> io::Result<Vec<SocketAddr>> {
    let mut hints = AddrInfoHints { socktype: SockType::Stream.into(), ..AddrInfoHints::default() };
    if let Some(family) = family {
        hints.address = family.into();
    }
    let entries = dns_lookup::getaddrinfo(Some(host), None, Some(hints)).map_err(|error| match error.kind() {
        LookupErrorKind::NoName | LookupErrorKind::NoData => io::Error::new(io::ErrorKind::NotFound, error.to_string()),
        _ => io::Error::from(error),
    })?;
    let mut found = Vec::new();
    for entry in entries {
        let mut address = entry?.sockaddr;
        address.set_port(port);
        found.push(address);
    }
    if found.is_empty() {
        return Err(io::Error::new(io::ErrorKind::NotFound, "the name has no address"));
    }
    Ok(found)
}

/// Returns whether this machine supports IPv6, so that one socket can accept both IPv4 and IPv6 connections.
pub fn has_ipv6() -> bool {
    if_simulated!(_ => false);
    socket2::Socket::new(socket2::Domain::IPV6, socket2::Type::STREAM, None).is_ok()
}

/// Returns the address that Java would use: the first IPv4 one if there is any (`java.net.preferIPv6Addresses=false`).
pub fn preferred(addresses: &[SocketAddr]) -> Option<SocketAddr> {
    addresses.iter().find(|address| address.is_ipv4()).or(addresses.first()).copied()
}

/// Returns the fully qualified name of this machine, as Java finds it (`InetAddress.getCanonicalHostName`): resolves
/// the host name to an address, then does a reverse lookup. Returns the address itself if the lookup finds no name that
/// resolves back to that address. The first call blocks until the resolver responds.
///
/// # Errors
/// The host name has no address.
pub fn canonical_host_name() -> io::Result<String> {
    if_simulated!(process => Ok(process.machine.name().to_owned()));
    static NAME: OnceLock<String> = OnceLock::new();
    if let Some(name) = NAME.get() {
        return Ok(name.clone());
    }
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let addresses = |host: &str| resolve_blocking(host, 0);
    let name = canonical(&host, addresses, |address| dns_lookup::lookup_addr(&address).ok()).map_err(|error| {
        io::Error::new(error.kind(), format!("cannot resolve the host name of this machine, {host}: {error}"))
    })?;
    Ok(NAME.get_or_init(|| name).clone())
}

/// Returns the canonical name of `host`.
fn canonical(
    host: &str,
    forward_lookup: impl Fn(&str) -> io::Result<Vec<SocketAddr>>,
    reverse_lookup: impl Fn(IpAddr) -> Option<String>,
) -> io::Result<String> {
    let address = preferred(&forward_lookup(host)?).ok_or(io::ErrorKind::NotFound)?.ip();
    let resolves_back =
        |name: &String| forward_lookup(name).is_ok_and(|found| found.iter().any(|found| found.ip() == address));
    Ok(reverse_lookup(address).filter(resolves_back).unwrap_or_else(|| address.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_query_for_ipv6_hides_neither_an_ipv4_address_nor_a_failing_server() {
        use io::ErrorKind::{NotFound, Other};
        let ipv4 = Ok(SocketAddr::from(([192, 0, 2, 1], 0)));
        let ipv6 = Ok(SocketAddr::from(([0x2001, 0xdb8, 0, 0, 0, 0, 0, 1], 0)));
        for (for_both, for_ipv4, expected) in [
            (Err(Other), ipv4, ipv4),
            (Err(NotFound), ipv4, ipv4),
            (ipv6, Err(NotFound), ipv6),
            (Err(NotFound), Err(NotFound), Err(NotFound)),
            (Err(Other), Err(NotFound), Err(Other)),
            (Err(NotFound), Err(Other), Err(Other)),
        ] {
            let found = with_second_query(|family| {
                let answer = if family == Some(AddrFamily::Inet) { for_ipv4 } else { for_both };
                Ok(vec![answer?])
            });
            assert_eq!(found.map(|all| all[0]).map_err(|error| error.kind()), expected, "{for_both:?}, {for_ipv4:?}");
        }
    }

    /// Returns the canonical name of the host `vm`, given the lines of a hosts file.
    fn canonical_of_vm(hosts: &[(&str, &[&str])]) -> String {
        let addresses = |name: &str| {
            let found = hosts.iter().filter(|(_, names)| names.contains(&name));
            Ok(found.map(|(address, _)| SocketAddr::new(address.parse().unwrap(), 0)).collect())
        };
        let name = |address: IpAddr| {
            hosts.iter().find(|(at, _)| *at == address.to_string()).map(|(_, names)| names[0].to_owned())
        };
        canonical("vm", addresses, name).unwrap()
    }

    #[test]
    fn the_advertised_host_is_the_canonical_name_that_java_would_find() {
        assert_eq!(canonical_of_vm(&[("10.0.0.7", &["vm.example.com", "vm"])]), "vm.example.com");
        assert_eq!(canonical_of_vm(&[("127.0.0.1", &["localhost"]), ("127.0.0.1", &["vm"])]), "localhost");
        assert_eq!(canonical_of_vm(&[("::1", &["six", "vm"]), ("10.0.0.7", &["four", "vm"])]), "four");
        let moved = |name: &str| Ok(vec![([10, 0, 0, if name == "vm" { 7 } else { 8 }], 0).into()]);
        let name = canonical("vm", moved, |_| Some("old".to_owned())).unwrap();
        assert_eq!(name, "10.0.0.7", "a name that resolves to another address should be ignored");
    }
}
