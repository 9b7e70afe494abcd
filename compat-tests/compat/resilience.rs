//! Checks that records survive failures, through crash recovery, replication, mirrors and backups.

pub mod backups;
pub mod faults;
pub mod mirrors;
pub mod replication;

use super::{Entry, Phase, Tier, entry, harness};
