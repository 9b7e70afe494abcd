//! Finds the clients that have not been served for a while.

use std::collections::BTreeMap;

use super::Clients;
use crate::journal::Seconds;
use crate::plan::TOPIC;

/// Watches the clients over time.
#[derive(Default)]
pub struct Progress {
    /// By consumer and partition: its position, and when it last moved or had nothing to read.
    positions: BTreeMap<(String, i32), (i64, u64)>,
}

impl Progress {
    /// Names a client that has completed no work for `limit_ms`, or that has left a record unread for so long. Call it
    /// regularly.
    pub fn starved(&mut self, clients: &Clients, limit_ms: u64) -> Option<String> {
        let now_ms = clients.journal.now_ms();
        let idle = clients.task_that(|status| status.served_ms.is_some_and(|ms| now_ms - ms > limit_ms));
        idle.or_else(|| self.starved_consumer(clients, limit_ms))
    }

    /// A fetch without records completes too, so only the position shows that a consumer waits in the wrong place. One
    /// that reads committed records may wait for a transaction to time out.
    fn starved_consumer(&mut self, clients: &Clients, limit_ms: u64) -> Option<String> {
        let (now_ms, commits) = (clients.journal.now_ms(), clients.commits.lock());
        for consumer in clients.consumers.lock().iter().filter(|consumer| !consumer.is_committed) {
            for (partition, place) in (0..).zip(&*consumer.places.lock()) {
                let end = commits.named(TOPIC, partition).map_or(0, |committed| committed.end());
                let (position, since_ms) = self.positions.entry((consumer.name.clone(), partition)).or_default();
                if place.position != *position || place.position >= end {
                    (*position, *since_ms) = (place.position, now_ms);
                } else if now_ms - *since_ms > limit_ms {
                    let (name, since) = (&consumer.name, Seconds(*since_ms));
                    return Some(format!("{name} is at {position} of {end} in {TOPIC}-{partition} since {since} s"));
                }
            }
        }
        None
    }
}
