//! Code that the checks of several subjects share. This module declares no checks.

pub mod differences;
pub mod dump;
pub mod kills;
pub mod output_comparison;
pub mod page;
pub mod state;

use super::harness;
