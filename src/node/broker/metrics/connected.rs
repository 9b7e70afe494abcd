//! Lists the clients that are connected to this broker, and counts the bytes of each principal. Both are for
//! `ottla client list`, and the bytes also for the metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use host::sync::Mutex;
use model::{Timestamp, cut};
use net::{ByteCounts, Meter};
use requests::Connection;
use telemetry::{Page, metrics};
use wire::Session;
use wire::own_fields::{ClientConnection, ConnectedClients, PrincipalBytes};

/// The number of principals that have counters of their own. Tokens and certificates can name any number of principals.
const MAX_PRINCIPALS: usize = 500;
/// The name under which all further principals are counted.
const OTHERS: &str = "(others)";
/// When all counters are taken, a principal without connections gives up its own if it has not connected for this long.
const KEPT_MS: i64 = 60 * 60 * 1_000;
/// Principals and client ids are truncated to this length.
const MAX_NAME_BYTES: usize = 300;

/// The open connections by their number.
type Open = Arc<Mutex<BTreeMap<u64, Arc<Client>>>>;

#[derive(Default)]
pub struct Connected {
    open: Open,
    principals: Mutex<Principals>,
}

struct Client {
    session: Arc<Session>,
    client_id: Box<str>,
    mechanism: &'static str,
    is_node: bool,
    since: Timestamp,
    meter: Arc<Meter>,
}

/// A connection, which is listed until this is dropped.
pub struct Listed {
    open: Open,
    number: u64,
}

impl Drop for Listed {
    fn drop(&mut self) {
        self.open.lock().remove(&self.number);
    }
}

#[derive(Default)]
struct Principals(BTreeMap<String, Principal>);

struct Principal {
    /// Each of the principal's connections holds a reference.
    bytes: Arc<ByteCounts>,
    /// The time of its latest new connection, by the monotonic clock.
    connected_at: Timestamp,
}

impl Principals {
    /// Returns the counters for a new connection.
    fn connect(&mut self, mut name: &str, now: Timestamp) -> Arc<ByteCounts> {
        if !self.0.contains_key(name) && self.0.len() >= MAX_PRINCIPALS {
            self.0.retain(|_, it| Arc::strong_count(&it.bytes) > 1 || now.ms_since(it.connected_at) < KEPT_MS);
            if self.0.len() >= MAX_PRINCIPALS {
                name = OTHERS;
            }
        }
        let new = || Principal { bytes: Arc::default(), connected_at: now };
        let principal = self.0.entry(name.to_owned()).or_insert_with(new);
        principal.connected_at = now;
        principal.bytes.clone()
    }
}

impl Connected {
    /// Lists a connection whose client has logged in. From now on its bytes count for its principal, unless the client
    /// is another node: replication would hide what the applications cost.
    pub fn add(&self, connection: &Connection, client_id: &str, is_node: bool) -> Listed {
        let session = connection.shared_session();
        let meter = connection.peer.meter.clone();
        if !is_node {
            let principal = session.principal.to_string();
            meter.add_to(self.principals.lock().connect(cut(&principal, MAX_NAME_BYTES), host::clock::uptime()));
        }
        let client = Client {
            session,
            client_id: cut(client_id, MAX_NAME_BYTES).into(),
            mechanism: connection.mechanism(),
            is_node,
            since: host::clock::now(),
            meter,
        };
        let number = connection.peer.number;
        self.open.lock().insert(number, Arc::new(client));
        Listed { open: self.open.clone(), number }
    }

    pub fn report(&self) -> ConnectedClients {
        // Copy the list first, so that new connections need not wait until the report is built.
        let clients = Vec::from_iter(self.open.lock().values().cloned());
        let connections = clients.iter().map(|client| client.describe()).collect();
        ConnectedClients { connections, principals: self.principal_bytes(), ..ConnectedClients::default() }
    }

    fn principal_bytes(&self) -> Vec<PrincipalBytes> {
        let mut all = Vec::new();
        for (name, principal) in &self.principals.lock().0 {
            all.push(PrincipalBytes {
                principal: name.clone(),
                bytes_in: principal.bytes.received.get().cast_signed(),
                bytes_out: principal.bytes.sent.get().cast_signed(),
                ..PrincipalBytes::default()
            });
        }
        all
    }

    pub(super) fn write(&self, page: &mut Page) {
        let all = self.principal_bytes();
        let mut family = page.family(&metrics::PRINCIPAL_BYTES_IN);
        for it in &all {
            family.add(&[("principal", &it.principal)], it.bytes_in as f64);
        }
        let mut family = page.family(&metrics::PRINCIPAL_BYTES_OUT);
        for it in &all {
            family.add(&[("principal", &it.principal)], it.bytes_out as f64);
        }
    }
}

impl Client {
    fn describe(&self) -> ClientConnection {
        let (software_name, software_version) = self.session.software();
        ClientConnection {
            principal: cut(&self.session.principal.to_string(), MAX_NAME_BYTES).to_owned(),
            client_id: self.client_id.to_string(),
            host: self.session.host(),
            listener: self.session.listener.to_string(),
            mechanism: self.mechanism.to_owned(),
            software_name: software_name.to_owned(),
            software_version: software_version.to_owned(),
            is_node: self.is_node,
            since: self.since,
            bytes_in: self.meter.counts().received.get().cast_signed(),
            bytes_out: self.meter.counts().sent.get().cast_signed(),
            ..ClientConnection::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn principals_beyond_the_limit_share_counters_until_others_have_left() {
        let mut principals = Principals::default();
        let still_connected = principals.connect("User:0", Timestamp(0));
        still_connected.received.add(7);
        for number in 1..2 * MAX_PRINCIPALS {
            principals.connect(&format!("User:{number}"), Timestamp(0)).received.add(1);
        }
        assert_eq!(principals.0.len(), MAX_PRINCIPALS + 1);
        assert_eq!(principals.0[OTHERS].bytes.received.get(), MAX_PRINCIPALS as u64);
        assert_eq!(principals.connect("User:1", Timestamp(1)).received.get(), 1);

        principals.connect("User:late", Timestamp(KEPT_MS));
        assert_eq!(Vec::from_iter(principals.0.keys()), ["User:0", "User:1", "User:late"]);
        assert_eq!(principals.0["User:0"].bytes.received.get(), 7);
    }
}
