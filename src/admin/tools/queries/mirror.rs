//! The mirrors that a cluster runs.

pub mod copies;
pub mod orders;
pub mod remainders;
pub mod status;
