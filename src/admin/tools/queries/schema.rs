//! Reads and copies the schemas of a registry.

pub mod client;
pub mod listing;
pub mod settings;
pub mod transfer;
pub mod version;
