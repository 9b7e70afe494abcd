//! The resolver of a simulated machine.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use super::Process;
use crate::task;

/// What goes wrong with a machine's lookups. Lookups of the machine's own name are not affected, as if that name were
/// in its hosts file.
#[derive(Clone, Debug, Default)]
pub struct DnsFaults {
    /// The time that each lookup takes.
    pub delay: Duration,
    /// True if each lookup fails, after its delay.
    pub fails: bool,
    /// Names with a wrong address.
    pub stale: BTreeMap<String, IpAddr>,
    /// Names that the name server does not know, like that of a pod which restarts.
    pub unknown: BTreeSet<String>,
}

/// Returns the address of a machine's name, or of `localhost`.
pub(crate) async fn resolve(process: &Process, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let is_local = host == process.machine.name() || host == "localhost";
    let faults = if is_local { DnsFaults::default() } else { process.machine.dns_faults() };
    if !faults.delay.is_zero() {
        task::sleep(faults.delay).await;
    }
    process.check_alive()?;
    if faults.fails {
        return Err(io::Error::other("the name server does not respond"));
    }
    if faults.unknown.contains(host) {
        return Err(io::Error::new(ErrorKind::NotFound, "the name server does not know this name"));
    }
    let right = process.core().network.lock().resolve(host);
    match faults.stale.get(host).copied().or(right) {
        Some(ip) => Ok(vec![SocketAddr::new(ip, port)]),
        None => Err(io::Error::new(ErrorKind::NotFound, "no machine has this name")),
    }
}
