//! Tests of the log as a whole.

mod appending;
mod compacting;
mod compaction_crash;
mod compaction_model;
mod compaction_passes;
#[cfg(target_os = "linux")]
mod costs;
mod crashes;
mod damage;
mod diverging;
mod empty_batches;
mod failed_syncs;
mod head;
mod keyed;
mod kit;
mod misdirected;
mod model;
mod old_gzip;
mod power;
mod reading;
mod reading_on;
mod recovering;
mod repairing;
mod retaining;
mod slow_syncs;
mod tiered;
mod transactions;
