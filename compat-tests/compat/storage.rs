//! Checks of log compaction, tiered storage, and disks that fill up or stall.

pub mod compaction;
pub mod full_disks;
pub mod stalls;
pub mod tiered_storage;

use super::{Entry, Harness, Tier, entry, harness};
