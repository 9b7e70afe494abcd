//! The memory budget of a node, which keeps it within the limit of its container.
//!
//! Each pool, cache and queue that is counted in bytes is a row of one table, [`Pool`], and takes its size from there.
//! A pool's users share it in one of two ways:
//!
//! | type | when the pool is full | for example |
//! |---|---|---|
//! | [`Budget`] | a user waits until others have released memory | reads from remote storage |
//! | [`Division`] | nobody waits, and each user takes less | fetchers, of which one may be stuck on its disk |
//!
//! Every pool admits one item that is larger than the pool, such as a huge batch. Otherwise that item could never be
//! served, and a lower limit would make stored data unreadable.

mod budget;
mod division;
mod pools;

pub use budget::{Budget, Reservation};
pub use division::{Division, Part};
pub use pools::{Pool, SHARES};
