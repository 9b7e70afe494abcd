//! Counts what clients have created in the last ten minutes, by principal and client id.
//!
//! Java's clients number their ids (`producer-1`, `producer-2`), so an application that leaks clients uses a new id
//! each time. Ids that differ only in numbers are therefore counted together. When the table is full, new clients are
//! counted under `*`, so that nothing goes uncounted.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

use model::{Timestamp, cut};
use parking_lot::Mutex;

use crate::ClientIdentity;

/// The length of the window.
pub const WINDOW_MINUTES: usize = 10;
/// The maximum number of client id patterns that are counted separately: for one principal, and (below) in total.
const MAX_OF_PRINCIPAL: usize = 200;
const MAX_CLIENTS: usize = 2_000;
/// The maximum length of a stored client id or principal, in bytes.
const MAX_TEXT: usize = 200;
const ANY: &str = "*";

/// The counts for one kind of thing that clients create, such as topics. Times must come from a monotonic clock.
#[derive(Debug, Default)]
pub struct Creations(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    /// The counts by principal, and then by the pattern of the client id.
    clients: BTreeMap<String, BTreeMap<String, Counts>>,
    len: usize,
    /// The minute in which idle clients were last removed.
    swept: i64,
    total: u64,
}

#[derive(Debug)]
struct Counts {
    /// One count for each minute of the window. The current minute comes first.
    by_minute: [u64; WINDOW_MINUTES],
    minute: i64,
    /// The client id, as long as only one id has matched this pattern; `None` after that.
    only_id: Option<String>,
    address: IpAddr,
}

/// The clients with one principal and similar client ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Creator {
    /// The principal, such as `User:alice`.
    pub principal: String,
    /// The `client.id`, with `*` for the parts that differ.
    pub client_id: String,
    /// The latest address.
    pub address: IpAddr,
    /// The number of things that these clients have created in the window.
    pub count: u64,
}

impl Creations {
    /// Adds to the count of a client, and returns its count in the window.
    pub fn add(&self, client: ClientIdentity<'_>, count: u64, now: Timestamp) -> u64 {
        let minute = minute_of(now);
        let client_id = cut(client.client_id, MAX_TEXT);
        let mut principal =
            format!("{:.20}:{}", client.principal.principal_type, cut(&client.principal.name, MAX_TEXT));
        let mut pattern = pattern_of(client_id);
        let mut table = self.0.lock();
        table.total += count;
        table.sweep(minute);
        let of_principal = table.clients.get(&principal);
        let is_full = table.len >= MAX_CLIENTS || of_principal.is_some_and(|ids| ids.len() >= MAX_OF_PRINCIPAL);
        if is_full && !of_principal.is_some_and(|ids| ids.contains_key(&pattern)) {
            pattern = ANY.to_owned();
            if of_principal.is_none() {
                principal = ANY.to_owned();
            }
        }
        let Table { clients, len, .. } = &mut *table;
        let counts = clients.entry(principal).or_default().entry(pattern).or_insert_with(|| {
            *len += 1;
            let only_id = Some(client_id.to_owned());
            Counts { by_minute: [0; WINDOW_MINUTES], minute, only_id, address: client.address }
        });
        counts.advance(minute);
        counts.by_minute[0] += count;
        counts.address = client.address;
        if counts.only_id.as_deref() != Some(client_id) {
            counts.only_id = None;
        }
        counts.sum()
    }

    /// Returns the count of all clients since the start.
    pub fn total(&self) -> u64 {
        self.0.lock().total
    }

    /// Returns the `max` clients with the highest counts, the highest first.
    pub fn busiest(&self, max: usize, now: Timestamp) -> Vec<Creator> {
        let mut table = self.0.lock();
        table.sweep(minute_of(now));
        let mut all = Vec::new();
        for (principal, ids) in &table.clients {
            all.extend(ids.iter().map(|(pattern, counts)| (principal, pattern, counts)));
        }
        all.sort_by_key(|(.., counts)| Reverse(counts.sum()));
        let creators = all.into_iter().take(max).map(|(principal, pattern, counts)| Creator {
            principal: principal.clone(),
            client_id: counts.only_id.as_ref().unwrap_or(pattern).clone(),
            address: counts.address.to_canonical(),
            count: counts.sum(),
        });
        creators.collect()
    }
}

impl Table {
    fn sweep(&mut self, minute: i64) {
        if minute <= self.swept {
            return;
        }
        self.swept = minute;
        for ids in self.clients.values_mut() {
            ids.values_mut().for_each(|counts| counts.advance(minute));
            ids.retain(|_, counts| counts.sum() > 0);
        }
        self.clients.retain(|_, ids| !ids.is_empty());
        self.len = self.clients.values().map(BTreeMap::len).sum();
    }
}

impl Counts {
    fn advance(&mut self, minute: i64) {
        let passed = (minute - self.minute).clamp(0, WINDOW_MINUTES as i64) as usize;
        self.by_minute.rotate_right(passed);
        self.by_minute[..passed].fill(0);
        self.minute = self.minute.max(minute);
    }

    fn sum(&self) -> u64 {
        self.by_minute.iter().sum()
    }
}

fn minute_of(time: Timestamp) -> i64 {
    time.0.div_euclid(60_000)
}

/// Replaces each number, and each hexadecimal word such as a part of a UUID, with `*`.
fn pattern_of(client_id: &str) -> String {
    let mut pattern = String::with_capacity(client_id.len());
    for piece in client_id.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        let is_hexadecimal = word.len() >= 4 && word.chars().all(|c| c.is_ascii_hexdigit());
        for c in piece.chars() {
            let varies = c.is_ascii_digit() || (is_hexadecimal && c.is_ascii_hexdigit());
            if !varies {
                pattern.push(c);
            } else if !pattern.ends_with('*') {
                pattern.push('*');
            }
        }
    }
    pattern
}

#[cfg(test)]
mod tests {
    use model::KafkaPrincipal;

    use super::*;

    fn add(creations: &Creations, user: &str, client_id: &str, minute: i64) -> u64 {
        let principal = &KafkaPrincipal { principal_type: "User".to_owned(), name: user.to_owned() };
        let client = ClientIdentity { client_id, address: [10, 0, 0, 1].into(), principal };
        creations.add(client, 1, Timestamp(minute * 60_000))
    }

    fn busiest(creations: &Creations, max: usize, minute: i64) -> Vec<String> {
        let line = |it: Creator| format!("{} {} {}", it.principal, it.client_id, it.count);
        creations.busiest(max, Timestamp(minute * 60_000)).into_iter().map(line).collect()
    }

    /// Returns a name without digits.
    fn letters(number: usize) -> String {
        number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'k')).collect()
    }

    #[test]
    fn numbered_client_ids_are_counted_together_for_ten_minutes() {
        let creations = Creations::default();
        for (minute, client_id) in (0..).zip(["producer-1", "producer-22", "producer-3e4fa9c0", "app2"]) {
            add(&creations, "alice", client_id, minute);
        }
        assert_eq!(busiest(&creations, 5, 9), ["User:alice producer-* 3", "User:alice app2 1"]);
        assert_eq!(busiest(&creations, 1, 10), ["User:alice producer-* 2"]);
        assert!(busiest(&creations, 5, 13).is_empty());
        assert_eq!(creations.total(), 4);
    }

    #[test]
    fn a_full_table_still_counts_every_client() {
        let creations = Creations::default();
        for number in 0..1_000 {
            add(&creations, "alice", &letters(number), 0);
        }
        assert_eq!(add(&creations, "bob", "app", 0), 1, "one principal should not fill the table");
        assert_eq!(busiest(&creations, 1, 0), ["User:alice * 800"]);
        for number in 0..2 * MAX_CLIENTS {
            add(&creations, &letters(number), "app", 0);
        }
        assert_eq!(busiest(&creations, 1, 0), ["* app 2202"]);
        assert_eq!(creations.0.lock().len, MAX_CLIENTS + 1);
    }
}
