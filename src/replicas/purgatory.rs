//! Where operations wait for a partition to change, instead of polling it (`DelayedOperationPurgatory`).

mod delayed_fetch;
mod limit;
mod watchers;

pub use delayed_fetch::{DelayedFetch, DelayedFetches, FetchIsolation};
pub use limit::DelayedFetchLimit;
pub use watchers::Watchers;
