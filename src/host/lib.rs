//! The operating system: sockets, files, clocks, randomness, tasks, signals and the terminal.
//!
//! All I/O goes through this crate, so that a simulated machine can replace the implementation without changes to its
//! callers. Types are concrete; there are no traits to implement. The sans-I/O crates (`controller`, `groups`,
//! `replication`) do not use it: they get the time and random values as arguments.

pub mod clock;
pub mod environment;
pub mod fs;
pub mod limits;
pub mod net;
mod os;
pub mod process;
pub mod random;
pub mod service;
pub mod signals;
pub mod sync;
pub mod system;
pub mod task;
pub mod terminal;
