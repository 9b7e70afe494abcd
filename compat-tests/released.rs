//! Earlier releases of Ottla: their programs, and the data directories that they wrote.

mod archive;
pub mod automatic_minimum;
mod contents;
pub mod directories;
mod epoch_headers;
mod hole;
pub mod incidents;
pub mod kept_offsets;
pub mod queues_and_tiers;
pub mod schemas_and_mirrors;

use std::path::PathBuf;
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};

use crate::kit::cache::{cached, run};
use crate::kit::paths;

/// A released format, and the commit that released it.
pub struct Release {
    pub format: u32,
    commit: &'static str,
}

pub const RELEASES: &[Release] = &[
    Release { format: 1, commit: "de9c6e04d3fce680e227952fb68b6fba9e46d72a" },
    Release { format: 2, commit: "d19583a038cdd5bd149ed6b74fd7a5d36315e5bf" },
    Release { format: 3, commit: "0c15748f1aa944065e569389e1185132aeeaff90" },
    Release { format: 4, commit: "d947ef7d7c4be434ecee95d531fc891f5623da84" },
    Release { format: 5, commit: "c856eed75fdba279a75314d9a08c8ad8e1d48be3" },
    Release { format: 6, commit: "3bebff5decfcf68fb137759eb25bcd3d581073d9" },
    Release { format: 7, commit: "230e5cd99bbf26a713aa42d4bc40f00b583f4246" },
    Release { format: 8, commit: "6af1581f230d948a22ec884d1a59ec7aca3b26e5" },
    Release { format: 9, commit: "fc172d30f88a6a996fbd096ced723b7a5f4dc43d" },
];

/// The number of nodes of a stored cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Size {
    One,
    Three,
}

impl Release {
    pub fn has_transactions_and_security(&self) -> bool {
        self.format >= 2
    }

    /// Returns true if the release has share groups, streams groups and tiered storage.
    pub fn has_queues_and_tiers(&self) -> bool {
        self.format >= 3
    }

    pub fn has_dynamic_quorum(&self) -> bool {
        self.format >= 3
    }

    pub fn has_schemas_and_mirrors(&self) -> bool {
        self.format >= 4
    }

    /// Returns true if the release turns damage into holes.
    pub fn has_holes(&self) -> bool {
        self.format >= 4
    }

    pub fn has_topic_rules(&self) -> bool {
        self.format >= 5
    }

    /// Returns true if the release's directories hold a compacted topic with epoch headers. Only a log with several
    /// replicas keeps such headers.
    pub fn has_epoch_headers(&self, size: Size) -> bool {
        self.format >= 7 && size == Size::Three
    }

    /// Returns true if the release's archive has the directories of each [`incidents::Incident`].
    pub fn has_incidents(&self) -> bool {
        self.format >= 8
    }

    /// Returns true if the release's archive has the directories of [`automatic_minimum`] and of [`kept_offsets`].
    pub fn has_safe_defaults(&self) -> bool {
        self.format >= 9
    }

    /// Returns the release's `ottla`, which is built from the git history on first use.
    ///
    /// # Errors
    /// The clone lacks the commit, or the build fails.
    pub fn program(&self) -> Result<PathBuf> {
        static ONE_BUILD: Mutex<()> = Mutex::new(());
        let _building = ONE_BUILD.lock().unwrap_or_else(PoisonError::into_inner);
        let dir = cached(&format!("ottla-format-{}", self.format), &[("commit", self.commit)], |dir| {
            let sources = dir.join("sources");
            let mut clone = Command::new("git");
            clone.args(["clone", "--quiet", "--no-checkout"]).arg(paths::checkout()?).arg(&sources);
            run(clone, dir)?;
            let mut checkout = Command::new("git");
            checkout.args(["checkout", "--quiet", self.commit]);
            run(checkout, &sources).context("this check needs the whole git history")?;
            // Build without optimization, which takes a fraction of the time.
            let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
            cargo.args(["build", "--quiet", "--locked", "--manifest-path", "src/cli/Cargo.toml"]);
            cargo.args(["--target-dir", "target"]);
            cargo.args(["--config", "profile.dev.package.'*'.opt-level=0", "--config", "profile.dev.debug=false"]);
            cargo.env("CARGO_INCREMENTAL", "0");
            run(cargo, &sources)?;
            std::fs::rename(sources.join("target/debug/ottla"), dir.join("ottla"))?;
            Ok(std::fs::remove_dir_all(sources)?)
        })?;
        Ok(dir.join("ottla"))
    }
}
