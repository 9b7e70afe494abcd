//! A controller's voter: elects a leader with the other voters, and replicates the metadata log (`KafkaRaftClient` as a
//! voter, KIP-595).
//!
//! [`handle`] is the public side. It loads the voter with [`start`], and runs the event loop in [`driver`], which makes
//! the leader the [`active_controller`]. [`raft`] adapts openraft, whose messages go through a [`transport`]. [`read`]
//! serves observers. [`reconfiguration`] prepares each [`change`] of the voter set.

pub(crate) mod activation;
mod active_controller;
pub(crate) mod change;
pub(crate) mod describe;
mod driver;
mod failure;
pub(crate) mod handle;
pub(crate) mod raft;
mod raft_instance;
pub(crate) mod read;
pub(crate) mod reconfiguration;
pub(crate) mod start;
pub(crate) mod transport;
