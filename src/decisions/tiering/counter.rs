//! Decides whether a cluster may delete from its store, or whether another cluster uses that store.
//!
//! A clone that is started from disk snapshots has the original's cluster id, its claim, and its list of remote
//! segments. It must never delete those segments while the original runs. So a cluster keeps a *counter* in two places,
//! `__remote_log_metadata` and the store, and keeps advancing it. The clone's metadata stays at the value of the
//! snapshot, while the original raises the value in the store.
//!
//! An advance commits the new value to the metadata first, and writes it to the store second. So a cluster never puts a
//! value into the store that its own metadata lacks, however its brokers crash or race. A higher value in the store is
//! therefore *foreign*. A lower value, or none, proves nothing: an advance was interrupted, the store was restored from
//! a backup, or Apache Kafka has filled it.
//!
//! | event | original's metadata | store | clone's metadata |
//! |---|---|---|---|
//! | the snapshot is taken | 7 | 7 | 7 |
//! | the clone starts and waits, and the original advances | 8 | 8 | 7 |
//! | the clone reads the store | 8 | 8 | 7, overtaken by 8 |

use std::time::Duration;

use bytes::Bytes;
use model::{NodeId, Timestamp};
use wire::schema::EncodeError;

use crate::claim::{StoreClaim, decode_note, encode_note};

/// The value follows one of these prefixes, in the name of a topic that does not exist.
const ADVANCED: &str = "__ottla_counter_";
const SEEN: &str = "__ottla_seen_counter_";

/// A record about the counter. It is encoded like a [`StoreClaim`], and is in the same partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CounterRecord {
    /// The cluster is about to write this value to the store.
    Advanced(u64),
    /// A broker has read this value in the store, and does not know it as the cluster's.
    Seen(u64),
}

impl CounterRecord {
    /// Encodes the record's value. Each claim has a counter of its own, so that unrelated clusters can share a store.
    ///
    /// # Errors
    /// A field is too long.
    pub fn encode(self, claim: StoreClaim, broker: NodeId, now: Timestamp) -> Result<Bytes, EncodeError> {
        let name = match self {
            Self::Advanced(value) => format!("{ADVANCED}{value}"),
            Self::Seen(value) => format!("{SEEN}{value}"),
        };
        encode_note(name, claim.0, broker, now)
    }

    /// Decodes a record's value; `None` if it is not about a counter.
    pub fn decode(value: &[u8]) -> Option<(StoreClaim, Self)> {
        let (name, id) = decode_note(value)?;
        let record = match name.strip_prefix(ADVANCED) {
            Some(number) => Self::Advanced(number.parse().ok()?),
            None => Self::Seen(name.strip_prefix(SEEN)?.parse().ok()?),
        };
        Some((StoreClaim(id), record))
    }
}

/// The counter as `__remote_log_metadata` has it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counter {
    /// The highest value to which this cluster has advanced.
    own: u64,
    /// The highest value of another cluster. It is remembered until this cluster advances past it, so a store that
    /// loses its counter does not set a clone free.
    foreign: Option<u64>,
}

impl Counter {
    /// Replays a record.
    pub fn apply(&mut self, record: CounterRecord) {
        match record {
            CounterRecord::Advanced(value) => {
                self.own = self.own.max(value);
                self.foreign = self.foreign.filter(|foreign| *foreign >= self.own);
            }
            CounterRecord::Seen(value) if value > self.own => self.foreign = self.foreign.max(Some(value)),
            // The value is the cluster's own. The broker had read outdated metadata, from a leader that was replaced.
            CounterRecord::Seen(_) => {}
        }
    }

    /// Returns true if the metadata says that another cluster has got ahead.
    pub fn is_overtaken(self) -> bool {
        self.foreign.is_some()
    }

    /// Returns the record to write if the value in the store is the first sign of another cluster.
    pub fn record_for(self, stored: Option<u64>) -> Option<CounterRecord> {
        if self.is_overtaken() {
            return None;
        }
        self.foreign_in(stored).map(CounterRecord::Seen)
    }

    fn foreign_in(self, stored: Option<u64>) -> Option<u64> {
        stored.filter(|stored| *stored > self.own)
    }
}

/// What a broker knows when it decides. Read the store first, and the metadata second. In the opposite order, another
/// broker could advance between the two reads, and its value would seem foreign.
#[derive(Clone, Copy, Debug)]
pub struct Reading {
    /// The counter in the store, if there is one.
    pub stored: Option<u64>,
    /// The counter in the metadata.
    pub recorded: Counter,
    /// `ottla.remote.storage.adopt.counter`: the foreign value at which the operator has declared the store to be this
    /// cluster's. The declaration holds for exactly that value. So it has no effect while the other cluster goes on
    /// advancing, and none in a later clone that inherits the setting.
    pub adopted: Option<u64>,
    /// True until the broker has run for [`Timing::start_wait`].
    pub is_starting: bool,
}

/// What a broker may do in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Another cluster has advanced the counter to this value. Neither advance nor delete.
    Overtaken(u64),
    /// Neither advance nor delete yet, so that a running original has the time to get ahead.
    Wait,
    /// Advance to this value now, and delete only once the store shows a value of this cluster.
    AdvanceFirst(u64),
    /// The store is this cluster's. The next advance goes to this value.
    Own(u64),
}

/// Decides what a broker may do in the store.
pub fn decide(Reading { stored, recorded, adopted, is_starting }: Reading) -> Verdict {
    let foreign = recorded.foreign.max(recorded.foreign_in(stored));
    match foreign {
        Some(foreign) if adopted != Some(foreign) => Verdict::Overtaken(foreign),
        _ if is_starting => Verdict::Wait,
        Some(foreign) => Verdict::AdvanceFirst(foreign.saturating_add(1)),
        // A counter that the broker may not read can look like a missing one, so a missing one permits no deletion.
        None if stored.is_none() => Verdict::AdvanceFirst(recorded.own.saturating_add(1)),
        None => Verdict::Own(recorded.own.saturating_add(1)),
    }
}

/// The times of the protocol, which all follow from the longest time between two advances.
///
/// No broker is elected to advance, because that one might run Apache Kafka or lack access to the store. Instead every
/// broker reads the store's counter regularly, and advances it if nobody else does. With the default of a minute, a
/// broker notices a change within 15 seconds, and advances 45 seconds later.
#[derive(Clone, Copy, Debug)]
pub struct Timing(pub Duration);

impl Timing {
    /// Returns for how long a broker neither advances nor deletes after its start.
    pub fn start_wait(self) -> Duration {
        self.0.saturating_mul(2)
    }

    /// Returns the longest pause between two reads of the store's counter.
    pub fn between_reads(self) -> Duration {
        self.0 / 4
    }

    /// Returns for how long a broker must have seen the same value before it advances without an upload.
    pub fn idle_time(self) -> Duration {
        self.0 - self.between_reads()
    }

    /// Returns the shortest pause between two advances of a broker. The uploads within it share one advance, because
    /// Google Cloud Storage takes only one write to an object in a second.
    pub fn between_advances(self) -> Duration {
        self.0 / 60
    }
}
