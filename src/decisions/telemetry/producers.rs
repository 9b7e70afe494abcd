//! Tracks the clients that write to each topic. Kafka's standard APIs do not expose this.

use std::net::IpAddr;

use model::{KafkaPrincipal, Timestamp, cut};
use parking_lot::{Mutex, RwLock};

use crate::traffic::{Counted, Window};

/// The maximum number of clients tracked per topic. At the limit, a new client replaces the client that has recently
/// written the least (see `Writes::weight`).
const MAX_PRODUCERS: usize = 50;
/// The maximum length of a stored client id or principal, in bytes.
const MAX_TEXT: usize = 200;
/// The length of the time windows in which writes are counted, in milliseconds. Rates cover the current and the
/// previous window.
const INTERVAL_MS: i64 = 30_000;

/// The clients that write to a topic. Recording a write of a known client takes only a read lock on the list, and the
/// lock of that client's entry.
#[derive(Debug, Default)]
pub struct TopicProducers(RwLock<Vec<Tracked>>);

#[derive(Debug)]
struct Tracked {
    client_id: String,
    address: IpAddr,
    principal: KafkaPrincipal,
    writes: Mutex<Writes>,
}

/// What one client has written.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Writes {
    first: Timestamp,
    last: Timestamp,
    /// The index of the current window.
    interval: i64,
    /// The amount written in the current window.
    present: Produced,
    /// The amount written in the previous window.
    before: Produced,
    /// The bytes of the last three minutes. The windows of all clients of a topic start at the same time, so that their
    /// rates add up to the topic's rate.
    traffic: Window,
    /// The bytes that the client has written, halved at the end of each interval. When the list of clients is full, a
    /// new client replaces the one with the lowest weight, and inherits that weight. This is the Space-Saving
    /// algorithm: with 50 entries, a client that writes more than a fiftieth of the bytes always stays in the list.
    weight: u64,
}

/// The identity of a client.
#[derive(Clone, Copy, Debug)]
pub struct ProducerClient<'a> {
    /// The `client.id`.
    pub client_id: &'a str,
    /// The address.
    pub address: IpAddr,
    /// The principal.
    pub principal: &'a KafkaPrincipal,
}

/// A client that writes to a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicProducer {
    /// The `client.id`.
    pub client_id: String,
    /// The address.
    pub address: IpAddr,
    /// The principal.
    pub principal: KafkaPrincipal,
    /// The time of its last write.
    pub last: Timestamp,
    writes: Writes,
}

/// An amount of produced data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Produced {
    /// The number of records.
    pub records: u64,
    /// The size of the record batches, in bytes.
    pub bytes: u64,
}

impl TopicProducers {
    /// Counts the records that a request wrote to the topic. `now` must always come from the same monotonic clock.
    pub fn record(&self, client: ProducerClient<'_>, produced: Produced, now: Timestamp) {
        if let Some(known) = self.0.read().iter().find(|tracked| tracked.is(client)) {
            known.writes.lock().add(produced, now);
            return;
        }
        let mut all = self.0.write();
        // Look again: another request of this client may have added the entry while we waited for the write lock.
        if let Some(known) = all.iter_mut().find(|tracked| tracked.is(client)) {
            known.writes.get_mut().add(produced, now);
            return;
        }
        let origin = all.first_mut().map_or(now, |tracked| tracked.writes.get_mut().traffic.origin);
        let mut writes = Writes::new(origin, now);
        if all.len() >= MAX_PRODUCERS {
            writes.weight = remove_lightest(&mut all, now);
        }
        writes.add(produced, now);
        all.push(Tracked::new(client, writes));
    }

    /// Returns the clients, in no particular order.
    pub fn list(&self, now: Timestamp) -> Vec<TopicProducer> {
        self.0.read().iter().map(|tracked| tracked.describe(now)).collect()
    }
}

/// Removes the client with the lowest weight, and returns that weight. If there is a tie, removes the client whose last
/// write is oldest.
fn remove_lightest(all: &mut Vec<Tracked>, now: Timestamp) -> u64 {
    let ranks = all.iter_mut().enumerate().map(|(index, tracked)| {
        let writes = tracked.writes.get_mut();
        writes.advance(now);
        (writes.weight, writes.last, index)
    });
    let Some((weight, _, index)) = ranks.min() else { return 0 };
    all.swap_remove(index);
    weight
}

impl Writes {
    fn new(origin: Timestamp, now: Timestamp) -> Self {
        Self {
            first: now,
            last: now,
            interval: now.0.div_euclid(INTERVAL_MS),
            present: Produced::default(),
            before: Produced::default(),
            traffic: Window::new(origin),
            weight: 0,
        }
    }

    fn add(&mut self, produced: Produced, now: Timestamp) {
        self.advance(now);
        self.last = now;
        self.present.add(produced);
        self.traffic.add(produced.bytes, now);
        self.weight += produced.bytes;
    }

    fn advance(&mut self, now: Timestamp) {
        let interval = now.0.div_euclid(INTERVAL_MS);
        // Never move backwards: requests read the clock before taking the lock, so times may arrive out of order.
        if interval <= self.interval {
            return;
        }
        let present = std::mem::take(&mut self.present);
        self.before = if interval == self.interval + 1 { present } else { Produced::default() };
        self.weight >>= (interval - self.interval).min(63);
        self.interval = interval;
    }
}

impl Tracked {
    fn new(client: ProducerClient<'_>, writes: Writes) -> Self {
        let text = |text| cut(text, MAX_TEXT).to_owned();
        let KafkaPrincipal { principal_type, name } = client.principal;
        Self {
            client_id: text(client.client_id),
            address: client.address,
            principal: KafkaPrincipal { principal_type: text(principal_type), name: text(name) },
            writes: Mutex::new(writes),
        }
    }

    fn describe(&self, now: Timestamp) -> TopicProducer {
        let mut writes = *self.writes.lock();
        writes.advance(now);
        TopicProducer {
            client_id: self.client_id.clone(),
            address: self.address,
            principal: self.principal.clone(),
            last: writes.last,
            writes,
        }
    }

    fn is(&self, client: ProducerClient<'_>) -> bool {
        self.address == client.address
            && self.client_id == cut(client.client_id, MAX_TEXT)
            && self.principal.name == cut(&client.principal.name, MAX_TEXT)
            && self.principal.principal_type == cut(&client.principal.principal_type, MAX_TEXT)
    }
}

impl TopicProducer {
    /// Returns the bytes that the client wrote in the last three minutes. The period is shorter if the first write to
    /// the topic was less than three minutes ago.
    pub fn traffic(&self, now: Timestamp) -> Counted {
        self.writes.traffic.all(now)
    }

    /// Returns the amount that the client wrote in the current and the previous window, and the length of that period
    /// in milliseconds. The period is 30 to 60 seconds long, or shorter for a new client.
    pub fn recent(&self, now: Timestamp) -> (Produced, i64) {
        let mut produced = self.writes.before;
        produced.add(self.writes.present);
        let begin = (now.0.div_euclid(INTERVAL_MS) - 1) * INTERVAL_MS;
        (produced, (now.0 - begin.max(self.writes.first.0)).max(1_000))
    }
}

impl Produced {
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

    fn write(producers: &TopicProducers, client_id: &str, records: u64, seconds: i64) {
        let (address, principal) = (Ipv4Addr::LOCALHOST.into(), &KafkaPrincipal::anonymous());
        let client = ProducerClient { client_id, address, principal };
        producers.record(client, Produced { records, bytes: 10 * records }, Timestamp(seconds * 1_000));
    }

    fn recent(producers: &TopicProducers, seconds: i64) -> Vec<(String, u64, i64)> {
        let now = Timestamp(seconds * 1_000);
        let line = |producer: TopicProducer| {
            let (produced, interval_ms) = producer.recent(now);
            (producer.client_id, produced.records, interval_ms / 1_000)
        };
        producers.list(now).into_iter().map(line).collect()
    }

    #[test]
    fn recent_records_are_counted_per_client() {
        let producers = TopicProducers::default();
        write(&producers, "a", 5, 100);
        write(&producers, "b", 1, 110);
        write(&producers, "a", 7, 125);
        let line = |client: &str, records, seconds| (client.to_owned(), records, seconds);
        assert_eq!(recent(&producers, 130), [line("a", 12, 30), line("b", 1, 20)]);
        write(&producers, "b", 0, 155);
        write(&producers, "b", 0, 149);
        assert_eq!(recent(&producers, 155), [line("a", 7, 35), line("b", 0, 35)]);
        assert_eq!(recent(&producers, 500), [line("a", 0, 50), line("b", 0, 50)]);
    }

    #[test]
    fn a_busy_client_is_counted_among_hundreds_of_others() {
        let producers = TopicProducers::default();
        for second in 0..60 {
            for client in 0..200 {
                write(&producers, &client.to_string(), 1, second);
            }
            if second >= 20 {
                write(&producers, "busy", 20, second);
            }
        }
        let now = Timestamp(60_000);
        let busy = producers.list(now).into_iter().find(|it| it.client_id == "busy").unwrap();
        assert_eq!(busy.traffic(now), Counted { bytes: 40 * 200, measured_ms: 60_000 });
    }

    #[test]
    fn many_distinct_client_ids_take_bounded_memory() {
        let producers = TopicProducers::default();
        for client in 0..200 {
            write(&producers, &format!("{client}{}", "x".repeat(30_000)), 1, client);
        }
        let listed = producers.list(Timestamp(200_000));
        assert_eq!(listed.len(), MAX_PRODUCERS);
        assert!(listed.iter().all(|it| it.client_id.len() == MAX_TEXT && it.last.0 >= 150_000));
    }
}
