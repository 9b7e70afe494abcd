//! Simulated machines: several nodes on one thread, with virtual time, and with every choice drawn from one seed.
//!
//! Create a [`World`], add [`Machine`]s, start a process on each, and run the world. Whatever such a process asks of
//! this crate goes to its machine. All other code in the same program still gets the operating system. See
//! `docs/internals/simulation.md`.

mod content;
mod dice;
mod disk;
mod dns;
mod file_system;
mod files;
mod machine;
mod network;
mod process;
mod scheduler;
mod sockets;
mod step;
#[cfg(test)]
mod tests;
mod trace;
mod world;

pub use dice::Delay;
pub use disk::DiskFaults;
pub use dns::DnsFaults;
pub use file_system::{Image, Names};
pub use machine::{Crash, Machine, Timing};
pub use world::World;

pub(crate) use dns::resolve;
pub(crate) use file_system::FileSystem;
pub(crate) use files::{Files, Mode, OpenFile};
pub(crate) use process::{Process, note_panic, process};
pub(crate) use scheduler::scheduled;
pub(crate) use sockets::{Io, Port, Socket, Writer};
pub(crate) use step::{is_any_waiting, is_in_step, wait_for_lock, wait_ms};

/// The number of processors of every machine.
pub(crate) const PROCESSORS: usize = 2;
/// The limit on open files of a process, unless [`Machine::limit_open_files`] sets another.
const OPEN_FILES: u64 = 4096;

/// Returns the machine that the calling code runs on.
pub fn current() -> Option<Machine> {
    process().map(|process| process.machine.clone())
}
