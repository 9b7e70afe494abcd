//! Handlers of the broker's APIs, one file per API or family of APIs.

mod admin;
mod audit;
mod auto_topic_creation;
mod cut_off;
mod groups;
mod records;
mod security;
mod share;
mod transactions;
