//! The Go toolchain: the one that `cargo x setup` put in the cache, otherwise the system's.

use std::process::Command;

use anyhow::Result;

use super::paths;

/// Returns the `go` command. The system's `go` downloads a newer toolchain if a module needs it.
///
/// # Errors
/// No environment variable names a cache directory.
pub fn go() -> Result<Command> {
    let cached = paths::cache()?.join("tools/go/bin/go");
    if cached.is_file() {
        let mut go = Command::new(cached);
        // The cached toolchain is the pinned version, so stop it from downloading another one.
        go.env("GOTOOLCHAIN", "local").env_remove("GOROOT");
        return Ok(go);
    }
    let mut go = Command::new("go");
    go.env("GOTOOLCHAIN", "auto");
    Ok(go)
}
