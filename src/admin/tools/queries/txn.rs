//! Transactions and their producers.

pub mod hanging;
pub mod list;
pub mod producers;
