//! Tests of streams groups.

mod heartbeats;
pub(super) mod kit;
mod other_requests;
mod random;
