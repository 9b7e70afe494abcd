//! Checks of what an operator uses: the command line tools, the web console, the metrics and the manual.

pub mod busy;
pub mod command_line;
pub mod console;
pub mod health;
pub mod hot_broker;
pub mod manual;
pub mod metrics;
pub mod questions;
pub mod replica_verification;
pub mod tool_scripts;

use super::{Entry, Tier, entry, harness};
