//! Checks of startup time, idle CPU use, and the limits on memory, open files and throughput.

pub mod idle;
pub mod inflating;
pub mod memory;
pub mod open_files;
pub mod quotas;
pub mod start;

use super::{Entry, Phase, Tier, entry, harness};
