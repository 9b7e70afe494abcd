//! Signals that request a shutdown.

use std::io;

pub use rustix::process::Signal as Kind;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// A listener that catches SIGTERM and SIGINT (Ctrl-C) from the moment it is created.
#[derive(Debug)]
pub struct Stop {
    term: Signal,
    int: Signal,
}

impl Stop {
    /// Starts to catch both signals. Call it inside the Tokio runtime.
    pub fn listen() -> io::Result<Self> {
        Ok(Self { term: signal(SignalKind::terminate())?, int: signal(SignalKind::interrupt())? })
    }

    /// Waits for the next signal and returns its name. May be called again, for a second Ctrl-C.
    pub async fn requested(&mut self) -> &'static str {
        tokio::select! {
            biased;
            _ = self.term.recv() => "SIGTERM",
            _ = self.int.recv() => "SIGINT",
        }
    }
}

/// Sends a signal to a process. Returns false if there is no such process. Without a signal, only checks for it.
pub fn send(pid: u32, signal: Option<Kind>) -> bool {
    let Some(pid) = i32::try_from(pid).ok().and_then(rustix::process::Pid::from_raw) else { return false };
    match signal {
        Some(signal) => rustix::process::kill_process(pid, signal).is_ok(),
        None => rustix::process::test_kill_process(pid).is_ok(),
    }
}

#[cfg(test)]
mod tests {
    use rustix::process::{Signal, getpid, kill_process};

    #[tokio::test]
    async fn each_signal_is_returned_by_name() {
        let mut stop = super::Stop::listen().unwrap();
        for (signal, name) in [(Signal::TERM, "SIGTERM"), (Signal::INT, "SIGINT")] {
            kill_process(getpid(), signal).unwrap();
            assert_eq!(stop.requested().await, name);
        }
    }
}
