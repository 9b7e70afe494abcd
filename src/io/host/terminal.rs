//! The terminal: who gets its signals, and hidden input while the user types a secret.

use std::io::{self, IsTerminal as _};

use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

/// Returns true if a process is in the foreground of this process's terminal, where Ctrl-C reaches it.
pub fn is_foreground(pid: u32) -> bool {
    let pid = i32::try_from(pid).ok().and_then(rustix::process::Pid::from_raw);
    let group = std::fs::File::open("/dev/tty").ok().and_then(|terminal| rustix::termios::tcgetpgrp(terminal).ok());
    group.is_some() && group == rustix::process::getpgid(pid).ok()
}

/// Disables terminal echo on standard input until dropped. If a signal kills the process, echo stays off. To prevent
/// that, catch signals with [`Stop`](crate::signals::Stop).
#[derive(Debug)]
pub struct HiddenInput(Termios);

impl HiddenInput {
    /// Hides the input. Returns `None` if the standard input is not a terminal.
    ///
    /// # Errors
    /// The terminal settings cannot be read or changed.
    pub fn start() -> io::Result<Option<Self>> {
        if !io::stdin().is_terminal() {
            return Ok(None);
        }
        let before = tcgetattr(io::stdin())?;
        let mut hidden = before.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        hidden.local_modes.insert(LocalModes::ECHONL);
        // Use `Flush` to discard pending input: it has already been echoed, so it must not become part of the secret.
        tcsetattr(io::stdin(), OptionalActions::Flush, &hidden)?;
        Ok(Some(Self(before)))
    }
}

impl Drop for HiddenInput {
    fn drop(&mut self) {
        // Ignore errors: if the terminal is gone, there is nothing to restore.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}
