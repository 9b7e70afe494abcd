//! The operating system: sockets, files, clocks, randomness, tasks, signals and the terminal.
//!
//! All I/O goes through this crate, so that a simulated machine can replace the implementation without changes to its
//! callers. Types are concrete; there are no traits to implement. The sans-I/O crates (`controller`, `groups`,
//! `replication`) do not use it: they get the time and random values as arguments.

/// Returns `$result` from the calling function if that runs in a simulated process. Compiles to nothing without the
/// feature `simulation`.
macro_rules! if_simulated {
    ($process:pat => $result:expr) => {
        #[cfg(feature = "simulation")]
        if let Some($process) = $crate::simulation::process() {
            return $result;
        }
    };
}

/// Unwraps an enum that holds either a real or a simulated file or socket. Evaluates to the real one. If the enum holds
/// a simulated one, returns `$result` from the calling function instead. Without the feature `simulation`, the enum has
/// only one variant, so the macro costs nothing.
macro_rules! real_or {
    ($kind:ident, $value:expr, $simulated:pat => $result:expr) => {{
        #[cfg(feature = "simulation")]
        let real = match $value {
            $kind::Real(real) => real,
            $kind::Simulated($simulated) => return $result,
        };
        #[cfg(not(feature = "simulation"))]
        let $kind::Real(real) = $value;
        real
    }};
}

pub mod clock;
pub mod environment;
pub mod fs;
pub mod limits;
pub mod memory;
pub mod net;
mod os;
pub mod process;
pub mod random;
pub mod refusals;
pub mod service;
pub mod signals;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod sync;
pub mod system;
pub mod task;
pub mod terminal;
pub mod troubles;
