//! Where operations wait for a partition to change, instead of polling it (`DelayedOperationPurgatory`).

mod alarm;
mod delayed_fetch;
mod limit;
mod watchers;

pub use alarm::Alarm;
pub(crate) use alarm::Alarms;
pub use delayed_fetch::{DelayedFetch, DelayedFetches, FetchIsolation};
pub use limit::DelayedFetchLimit;
pub use watchers::Watchers;
