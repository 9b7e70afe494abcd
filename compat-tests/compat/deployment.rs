//! Checks that install Ottla, upgrade it, or put it in the place of Apache Kafka.

pub mod containers;
pub mod directory;
pub mod installation;
pub mod migration;
pub mod releases;

use super::{Entry, Options, Phase, Tier, harness};
