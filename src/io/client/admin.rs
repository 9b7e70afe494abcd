//! Questions and changes of an administrator (Kafka's `Admin`). The tools, the console and mirrors all use these calls.
//!
//! A cluster often answers only in part: a broker is down, or ACLs hide an item. So a call about named items returns an
//! [`Answer`] for each, and a call that lists items returns a [`Listing`]. Neither gives up its values unless the caller
//! also takes what is missing.

pub mod acls;
mod answer;
pub mod configs;
pub mod coordinators;
pub mod groups;
pub mod log_dirs;
pub mod offsets;
pub mod producers;
pub mod transactions;

pub use answer::{Answer, Gap, Listing};
