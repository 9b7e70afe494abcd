//! A control group with a memory limit, as a container has one.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use checks::Skipped;

use crate::wait;

/// A control group, which is removed when this is dropped. Drop its processes first.
pub struct MemoryLimit {
    group: PathBuf,
}

impl MemoryLimit {
    /// Creates a group. `name` must be unique within this process.
    ///
    /// # Errors
    /// [`Skipped`] if this process may not create one.
    pub fn new(name: &str, bytes: u64) -> Result<Self> {
        Self::create(name, bytes).map_err(|error| Skipped(format!("memory cannot be limited here: {error:#}")).into())
    }

    fn create(name: &str, bytes: u64) -> Result<Self> {
        let groups = std::fs::read_to_string("/proc/self/cgroup")?;
        let (parent, limit_file) = match groups.lines().find_map(|line| line.split_once(":memory:")) {
            Some((_, own)) => (PathBuf::from(format!("/sys/fs/cgroup/memory{own}")), "memory.limit_in_bytes"),
            // In version 2, a group that has processes cannot limit its children. So create a sibling.
            None => {
                let own = groups.lines().find_map(|line| line.strip_prefix("0::")).context("there is no cgroup")?;
                let (parent, _) = own.rsplit_once('/').unwrap_or_default();
                (PathBuf::from(format!("/sys/fs/cgroup{parent}")), "memory.max")
            }
        };
        let group = parent.join(format!("ottla-{}-{name}", std::process::id()));
        std::fs::create_dir(&group).with_context(|| group.display().to_string())?;
        let limit = Self { group };
        std::fs::write(limit.group.join(limit_file), bytes.to_string()).context(limit_file)?;
        Ok(limit)
    }

    /// Writes a script that runs `command`, a line of the shell, in this group.
    ///
    /// # Errors
    /// The script cannot be written.
    pub fn write_script(&self, path: &Path, command: &str) -> Result<()> {
        let processes = self.group.join("cgroup.procs");
        std::fs::write(path, format!("#!/bin/sh\necho $$ > '{}' && {command}\n", processes.display()))?;
        Ok(std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755))?)
    }
}

impl Drop for MemoryLimit {
    fn drop(&mut self) {
        // Killed processes take a moment to leave the group. If it stays, it is empty and harmless.
        let _ = wait::eventually("the cgroup is removed", || Ok(std::fs::remove_dir(&self.group)?));
    }
}
