//! Reads a new password.

use std::io::{self, BufRead as _, Read as _, Write as _};

use host::terminal::HiddenInput;

use crate::frame::error::ToolError;

/// The maximum length of a password.
const MAX_BYTES: u64 = 64 << 10;

/// Reads a new password. On a terminal, prompts twice with echo off; otherwise reads the first line of stdin.
///
/// # Errors
/// The password is empty, the two inputs differ, or stdin cannot be read.
pub async fn read(user: &str) -> Result<String, ToolError> {
    let password = match HiddenInput::start().map_err(unreadable)? {
        None => line().await?,
        Some(_hidden) => {
            // Catch signals, so that the process does not exit with terminal echo turned off.
            let mut stop = crate::frame::report::interruption::take_over();
            tokio::select! {
                biased;
                _ = stop.requested() => {
                    crate::frame::report::note("");
                    return Err(ToolError::Usage("interrupted".to_owned()));
                }
                typed = typed_twice(user) => typed?,
            }
        }
    };
    if password.is_empty() {
        return Err(ToolError::Usage("the password is empty".to_owned()));
    }
    if password.trim() != password {
        crate::frame::report::note("warning: the password starts or ends with white space, which is part of it");
    }
    Ok(password)
}

/// Returns the whole value of an environment variable as a new password.
///
/// # Errors
/// The variable is unset, empty or not UTF-8.
pub fn from_variable(name: &str) -> Result<String, ToolError> {
    match std::env::var(name) {
        Ok(password) if !password.is_empty() => Ok(password),
        // Leave the name out of the message. With `--password-env $SECRET`, the name would be the password itself.
        _ => Err(ToolError::Usage("the variable that --password-env names is unset, empty or not UTF-8".to_owned())),
    }
}

async fn typed_twice(user: &str) -> Result<String, ToolError> {
    prompt(&format!("New password for {user}: "))?;
    let password = line().await?;
    prompt("Retype the password: ")?;
    match line().await? == password {
        true => Ok(password),
        false => Err(ToolError::Usage("the passwords differ".to_owned())),
    }
}

fn prompt(text: &str) -> Result<(), ToolError> {
    let mut out = io::stderr().lock();
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(unreadable)
}

/// Reads a line on a blocking thread, so that signals can be handled meanwhile.
async fn line() -> Result<String, ToolError> {
    let read = host::task::blocking(|| {
        let mut line = Vec::new();
        io::stdin().lock().take(MAX_BYTES + 1).read_until(b'\n', &mut line).map(|_| line)
    });
    let line = read.await.map_err(io::Error::other).flatten().map_err(unreadable)?;
    if line.len() as u64 > MAX_BYTES {
        return Err(ToolError::Usage(format!("the password is longer than {} KiB", MAX_BYTES >> 10)));
    }
    // Refuse UTF-16, because the read may have ended in the middle of one of its characters.
    let line = crate::frame::input::without_mark("stdin".as_ref(), &line)?;
    let line = crate::frame::input::decode("stdin".as_ref(), line)?;
    Ok(line.lines().next().unwrap_or_default().to_owned())
}

fn unreadable(error: io::Error) -> ToolError {
    ToolError::Usage(format!("the password cannot be read: {error}"))
}
