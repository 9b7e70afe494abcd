//! `ottla idle`: keeps a container running without a node.
//!
//! The image has no shell and no `sleep`. The chart's maintenance pods run this command instead, so that `kubectl exec`
//! can run `ottla metadata salvage` and `restore` on the volume of a stopped node.

use anyhow::Context;
use host::signals::Stop;

use crate::{Failure, serve};

/// Waits for SIGTERM or Ctrl-C.
pub fn idle() -> Result<(), Failure> {
    let runtime = host::task::runtime().context("the runtime cannot be started")?;
    runtime.block_on(async {
        // The first process of a container ignores a signal for which it has no handler.
        let mut stop = Stop::listen().context("signal handlers cannot be installed")?;
        serve::print_ready("no node runs in this container; waiting for a signal to stop");
        stop.requested().await;
        Ok(())
    })
}
