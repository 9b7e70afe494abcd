//! Signals that request a shutdown.

use std::io;

pub use rustix::process::Signal as Kind;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The name that [`Stop::requested`] returns for SIGHUP.
pub const HANGUP: &str = "SIGHUP";

/// A listener that catches SIGTERM and SIGINT (Ctrl-C) from the moment it is created.
#[derive(Debug)]
pub struct Stop {
    term: Signal,
    int: Signal,
    hangup: Option<Signal>,
}

impl Stop {
    /// Starts to catch both signals. Call it inside the Tokio runtime.
    pub fn listen() -> io::Result<Self> {
        Ok(Self { term: signal(SignalKind::terminate())?, int: signal(SignalKind::interrupt())?, hangup: None })
    }

    /// As [`Stop::listen`], but catches SIGHUP too, unless the process ignores it, as under `nohup`. If the system does
    /// not tell whether it is ignored, SIGHUP is left alone.
    pub fn listen_with_hangup() -> io::Result<Self> {
        let mut stop = Self::listen()?;
        if is_ignored(Kind::HUP) == Some(false) {
            stop.hangup = Some(signal(SignalKind::hangup())?);
        }
        Ok(stop)
    }

    /// Waits for the next signal and returns its name. May be called again, for a second Ctrl-C.
    pub async fn requested(&mut self) -> &'static str {
        let hangup = async {
            match &mut self.hangup {
                Some(hangup) => hangup.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            _ = self.term.recv() => "SIGTERM",
            _ = self.int.recv() => "SIGINT",
            _ = hangup => HANGUP,
        }
    }
}

/// Returns whether this process ignores a signal, or `None` if the system does not tell, as only Linux does. A process
/// inherits this: for example, a script's background jobs ignore Ctrl-C. Ask before the signal is caught, because a
/// caught signal is not ignored any more.
pub fn is_ignored(signal: Kind) -> Option<bool> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    let mask = u64::from_str_radix(mask.trim(), 16).ok()?;
    Some(mask & (1 << (signal.as_raw() - 1)) != 0)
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
