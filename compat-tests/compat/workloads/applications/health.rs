//! Checks that `ottla cluster health` does not warn about the group of an application that works.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::super::harness::Harness;
use crate::kit::{Layout, Stopwatch, programs};
use crate::pause;

/// `ottla.group.stall.ms` with tight limits. A broker looks at its groups ten times in this time.
const STALL: Duration = Duration::from_secs(3);

/// Returns the layout of a broker that warns about a group soon enough for a check to see it.
pub fn layout(harness: &Harness) -> Layout {
    Layout::default().with("ottla.group.stall.ms", &harness.allow(STALL).as_millis().to_string())
}

/// Fails if health warns about any group. Checks nothing unless the harness has started Ottla.
pub fn ensure_no_warning(harness: &Harness, address: &str) -> Result<()> {
    if !harness.judges_ottla() {
        return Ok(());
    }
    // Ignore the exit code: a full disk on the test machine says nothing about the application.
    let output = programs::ottla(&["cluster", "health", "--json", "--bootstrap-server", address], b"")?;
    let health: Value = serde_json::from_str(&output.stdout).with_context(|| output.stderr.clone())?;
    ensure!(health["is_healthy"].is_boolean(), "health has failed: {health}");
    ensure!(health["groups"].is_null(), "health warns about a group that is working: {}", health["groups"]);
    Ok(())
}

/// Keeps asking health for longer than a stall takes to be reported. Call this when the application has read everything
/// and still runs: its group then lags by transaction markers, which are no reason for a warning.
pub fn ensure_no_warning_while_idle(harness: &Harness, address: &str) -> Result<()> {
    if !harness.judges_ottla() {
        return Ok(());
    }
    let since = Stopwatch::start();
    for round in 1..=15 {
        pause::until(since, harness.allow(STALL) * round / 10);
        ensure_no_warning(harness, address)?;
    }
    Ok(())
}
