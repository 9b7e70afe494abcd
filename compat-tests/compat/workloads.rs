//! Checks that run whole applications, consumer groups and work queues on the broker.

pub mod applications;
pub mod groups;
pub mod queues;

use super::{Entry, Phase, Tier, harness};
