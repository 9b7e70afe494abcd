//! Tracks the clients that write to a topic, or those that read from it. Kafka's standard APIs do not expose this.

use std::net::IpAddr;

use model::{KafkaPrincipal, Timestamp, cut};
use parking_lot::{Mutex, RwLock};

use crate::traffic::{Counted, Window};

/// The maximum number of clients tracked per topic. At the limit, a new client replaces the client with the least
/// recent traffic (see `Usage::weight`).
const MAX_CLIENTS: usize = 50;
/// The usual minimum time between two replacements in a full list, in milliseconds (see `List::admits`).
const REPLACEMENT_INTERVAL_MS: i64 = 100;
/// The maximum length of a stored client id or principal, in bytes.
const MAX_TEXT: usize = 200;
/// The length of the time windows in which traffic is counted, in milliseconds. Rates cover the current and the
/// previous window.
const INTERVAL_MS: i64 = 30_000;

/// The producers or the consumers of a topic. A request takes the write lock on the list only to add its client.
#[derive(Debug, Default)]
pub struct TopicClients(RwLock<List>);

#[derive(Debug, Default)]
struct List {
    clients: Vec<Tracked>,
    /// When the newest client was added.
    added_at: Timestamp,
    /// The size of the request that added the newest client.
    added_bytes: u64,
}

#[derive(Debug)]
struct Tracked {
    client_id: String,
    address: IpAddr,
    principal: KafkaPrincipal,
    usage: Mutex<Usage>,
}

/// What one client has written or read.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Usage {
    first: Timestamp,
    last: Timestamp,
    /// The index of the current window.
    interval: i64,
    /// The amount in the current window.
    present: Amount,
    /// The amount in the previous window.
    before: Amount,
    /// The bytes of the last three minutes. The windows of all clients of a topic start at the same time, so that their
    /// rates add up to the topic's rate.
    traffic: Window,
    /// The client's bytes, halved at the end of each window. When the list of clients is full, a new client replaces
    /// the one with the lowest weight, as in the Space-Saving algorithm. The new client inherits that weight, so that
    /// it is not always the next to be replaced.
    weight: u64,
}

/// The identity of a client.
#[derive(Clone, Copy, Debug)]
pub struct ClientIdentity<'a> {
    /// The `client.id`.
    pub client_id: &'a str,
    /// The address.
    pub address: IpAddr,
    /// The principal.
    pub principal: &'a KafkaPrincipal,
}

/// A client that writes to a topic, or reads from it.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicClient {
    /// The `client.id`.
    pub client_id: String,
    /// The address.
    pub address: IpAddr,
    /// The principal.
    pub principal: KafkaPrincipal,
    /// The time of its last write or read.
    pub last: Timestamp,
    usage: Usage,
}

/// An amount of data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Amount {
    /// The number of records.
    pub records: u64,
    /// The size of the record batches, in bytes.
    pub bytes: u64,
}

impl TopicClients {
    /// Counts what a request wrote or read. `now` must always come from the same monotonic clock.
    pub fn record(&self, client: ClientIdentity<'_>, amount: Amount, now: Timestamp) {
        let list = self.0.read();
        if let Some(known) = list.clients.iter().find(|tracked| tracked.is(client)) {
            known.usage.lock().add(amount, now);
            return;
        }
        let is_admitted = list.admits(amount, now);
        drop(list);
        if is_admitted {
            self.0.write().add(client, amount, now);
        }
    }

    /// Returns the clients, in no particular order.
    pub fn list(&self, now: Timestamp) -> Vec<TopicClient> {
        self.0.read().clients.iter().map(|tracked| tracked.describe(now)).collect()
    }
}

impl List {
    /// Returns true if a request of `amount` may add its client to the list.
    ///
    /// If a topic has hundreds of clients, most requests come from clients that are not listed, and replacing an entry
    /// for each request would be slow. So a full list takes a new client only a few times a second. A request that is
    /// over twice as large as the last one admitted need not wait. Otherwise a busy client that sends few large
    /// requests would rarely get in among the many small requests of other clients.
    fn admits(&self, amount: Amount, now: Timestamp) -> bool {
        self.clients.len() < MAX_CLIENTS
            || now.ms_since(self.added_at) >= REPLACEMENT_INTERVAL_MS
            || amount.bytes > self.added_bytes.saturating_mul(2)
    }

    fn add(&mut self, client: ClientIdentity<'_>, amount: Amount, now: Timestamp) {
        // Look again: another request of this client may have added the entry while we waited for the write lock.
        if let Some(known) = self.clients.iter_mut().find(|tracked| tracked.is(client)) {
            known.usage.get_mut().add(amount, now);
            return;
        }
        let origin = self.clients.first_mut().map_or(now, |tracked| tracked.usage.get_mut().traffic.origin);
        let mut usage = Usage::new(origin, now);
        if self.clients.len() >= MAX_CLIENTS {
            usage.weight = remove_lightest(&mut self.clients, now);
        }
        usage.add(amount, now);
        self.clients.push(Tracked::new(client, usage));
        self.added_at = now;
        self.added_bytes = amount.bytes;
    }
}

/// Removes the client with the lowest weight, and returns that weight. If there is a tie, removes the client whose last
/// request is oldest.
fn remove_lightest(all: &mut Vec<Tracked>, now: Timestamp) -> u64 {
    let ranks = all.iter_mut().enumerate().map(|(index, tracked)| {
        let usage = tracked.usage.get_mut();
        usage.advance(now);
        (usage.weight, usage.last, index)
    });
    let Some((weight, _, index)) = ranks.min() else { return 0 };
    all.swap_remove(index);
    weight
}

impl Usage {
    fn new(origin: Timestamp, now: Timestamp) -> Self {
        Self {
            first: now,
            last: now,
            interval: now.0.div_euclid(INTERVAL_MS),
            present: Amount::default(),
            before: Amount::default(),
            traffic: Window::new(origin),
            weight: 0,
        }
    }

    fn add(&mut self, amount: Amount, now: Timestamp) {
        self.advance(now);
        self.last = now;
        self.present.add(amount);
        self.traffic.add(amount.bytes, now);
        self.weight += amount.bytes;
    }

    fn advance(&mut self, now: Timestamp) {
        let interval = now.0.div_euclid(INTERVAL_MS);
        // Never move backwards: requests read the clock before taking the lock, so times may arrive out of order.
        if interval <= self.interval {
            return;
        }
        let present = std::mem::take(&mut self.present);
        self.before = if interval == self.interval + 1 { present } else { Amount::default() };
        self.weight >>= (interval - self.interval).min(63);
        self.interval = interval;
    }
}

impl Tracked {
    fn new(client: ClientIdentity<'_>, usage: Usage) -> Self {
        let text = |text| cut(text, MAX_TEXT).to_owned();
        let KafkaPrincipal { principal_type, name } = client.principal;
        Self {
            client_id: text(client.client_id),
            address: client.address,
            principal: KafkaPrincipal { principal_type: text(principal_type), name: text(name) },
            usage: Mutex::new(usage),
        }
    }

    fn describe(&self, now: Timestamp) -> TopicClient {
        let mut usage = *self.usage.lock();
        usage.advance(now);
        TopicClient {
            client_id: self.client_id.clone(),
            address: self.address,
            principal: self.principal.clone(),
            last: usage.last,
            usage,
        }
    }

    fn is(&self, client: ClientIdentity<'_>) -> bool {
        self.address == client.address
            && self.client_id == cut(client.client_id, MAX_TEXT)
            && self.principal.name == cut(&client.principal.name, MAX_TEXT)
            && self.principal.principal_type == cut(&client.principal.principal_type, MAX_TEXT)
    }
}

impl TopicClient {
    /// Returns the client's bytes in the last three minutes. The period is shorter if the topic's first client was
    /// counted less than three minutes ago.
    pub fn traffic(&self, now: Timestamp) -> Counted {
        self.usage.traffic.all(now)
    }

    /// Returns the client's amount in the current and the previous window, and the length of that period
    /// in milliseconds. The period is 30 to 60 seconds long, or shorter for a new client.
    pub fn recent(&self, now: Timestamp) -> (Amount, i64) {
        let mut amount = self.usage.before;
        amount.add(self.usage.present);
        let begin = (now.0.div_euclid(INTERVAL_MS) - 1) * INTERVAL_MS;
        (amount, (now.0 - begin.max(self.usage.first.0)).max(1_000))
    }
}

impl Amount {
    /// Adds `more` to these totals.
    pub fn add(&mut self, more: Self) {
        self.records += more.records;
        self.bytes += more.bytes;
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn write(clients: &TopicClients, client_id: &str, records: u64, seconds: i64) {
        let (address, principal) = (Ipv4Addr::LOCALHOST.into(), &KafkaPrincipal::anonymous());
        let client = ClientIdentity { client_id, address, principal };
        clients.record(client, Amount { records, bytes: 10 * records }, Timestamp(seconds * 1_000));
    }

    fn recent(clients: &TopicClients, seconds: i64) -> Vec<(String, u64, i64)> {
        let now = Timestamp(seconds * 1_000);
        let line = |client: TopicClient| {
            let (amount, interval_ms) = client.recent(now);
            (client.client_id, amount.records, interval_ms / 1_000)
        };
        clients.list(now).into_iter().map(line).collect()
    }

    #[test]
    fn recent_records_are_counted_per_client() {
        let clients = TopicClients::default();
        write(&clients, "a", 5, 100);
        write(&clients, "b", 1, 110);
        write(&clients, "a", 7, 125);
        let line = |client: &str, records, seconds| (client.to_owned(), records, seconds);
        assert_eq!(recent(&clients, 130), [line("a", 12, 30), line("b", 1, 20)]);
        write(&clients, "b", 0, 155);
        write(&clients, "b", 0, 149);
        assert_eq!(recent(&clients, 155), [line("a", 7, 35), line("b", 0, 35)]);
        assert_eq!(recent(&clients, 500), [line("a", 0, 50), line("b", 0, 50)]);
    }

    #[test]
    fn a_busy_client_is_counted_among_hundreds_of_others() {
        let clients = TopicClients::default();
        for second in 0..60 {
            for client in 0..200 {
                write(&clients, &client.to_string(), 1, second);
            }
            if second >= 20 {
                write(&clients, "busy", 20, second);
            }
        }
        let now = Timestamp(60_000);
        let busy = clients.list(now).into_iter().find(|it| it.client_id == "busy").unwrap();
        assert_eq!(busy.traffic(now), Counted { bytes: 40 * 200, measured_ms: 60_000 });
    }

    #[test]
    fn a_full_list_takes_a_new_client_only_after_a_while_or_for_a_much_larger_request() {
        let clients = TopicClients::default();
        for client in 0..MAX_CLIENTS {
            write(&clients, &client.to_string(), 1, 0);
        }
        let requests = [("early", 2, 0, false), ("large", 3, 0, true), ("later", 1, 1, true), ("next", 1, 1, false)];
        for (client_id, records, seconds, is_listed) in requests {
            write(&clients, client_id, records, seconds);
            assert_eq!(recent(&clients, seconds).iter().any(|it| it.0 == client_id), is_listed, "{client_id}");
        }
    }

    #[test]
    fn many_distinct_client_ids_take_bounded_memory() {
        let clients = TopicClients::default();
        for client in 0..200 {
            write(&clients, &format!("{client}{}", "x".repeat(30_000)), 1, client);
        }
        let listed = clients.list(Timestamp(200_000));
        assert_eq!(listed.len(), MAX_CLIENTS);
        assert!(listed.iter().all(|it| it.client_id.len() == MAX_TEXT && it.last.0 >= 150_000));
    }
}
