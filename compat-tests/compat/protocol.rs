//! Checks that compare Ottla with Apache Kafka: the formats of messages, the responses, and the outcomes of loads.

pub mod differential;
pub mod message_formats;
pub mod outcomes;

use super::{Entry, Phase, Tier, harness};
