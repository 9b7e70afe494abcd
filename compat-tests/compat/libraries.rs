//! Checks that run client libraries against the broker, including the libraries' own test suites.

pub mod clients;
pub mod kcat;
pub mod serializers;
pub mod suites;

use super::{Entry, Options, Phase, Tier, harness};
