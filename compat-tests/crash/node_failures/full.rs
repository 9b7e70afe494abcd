//! A crash test round that fills the disk of a node's only log directory, so that the node exits. Then space is freed
//! and the node is restarted.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::Cluster;
use super::figures::ms;

/// The mount option that sets the disk size. The disk is large enough for the records of a few test rounds.
const SIZE: &str = "size=256m";
/// Time limit for a node to exit by itself once its disk is full.
const ENDS: Duration = Duration::from_secs(20);

/// A small tmpfs that is mounted over a directory. It is unmounted on drop.
#[derive(Debug)]
pub struct SmallDisk(PathBuf);

impl SmallDisk {
    /// # Errors
    /// Mounting is not permitted; it requires root.
    pub fn mount(at: &Path) -> Result<Self> {
        std::fs::create_dir_all(at)?;
        let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", SIZE, "ottla-judge"]).arg(at).output()?;
        ensure!(mounted.status.success(), "{}", String::from_utf8_lossy(&mounted.stderr).trim());
        Ok(Self(at.to_owned()))
    }

    fn filler(&self) -> PathBuf {
        self.0.join("filler")
    }

    /// Fills the disk completely.
    fn fill(&self) -> Result<()> {
        let mut filler = std::fs::File::create(self.filler())?;
        let mut piece = vec![7; 1 << 20];
        while !piece.is_empty() {
            if filler.write(&piece).is_err() {
                piece.truncate(piece.len() / 2);
            }
        }
        Ok(())
    }

    fn clear(&self) -> Result<()> {
        Ok(std::fs::remove_file(self.filler())?)
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmount lazily (`-l`), because a process may still be using the disk.
        let _ = Command::new("umount").arg("-l").arg(&self.0).output();
    }
}

impl Cluster<'_> {
    /// Fills the disk of node 1 under load, then frees the space and restarts the node. The full disk must make the
    /// node exit with status 1. A node that kept running would be listed as a live broker although it could not serve
    /// any partition.
    pub fn full_round(&mut self) -> Result<String> {
        let target = self.choose_node(1)?;
        let id = target.id;
        let event = format!("{id} ({}) has a full disk", target.role);
        let disk = self.disk.as_ref().context("no small disk is mounted")?;
        let at = self.run.now();
        self.timelines.iter().for_each(|timeline| timeline.discard_before(at));
        disk.fill()?;
        let time_to_leave = self.wait_without(id, at, &event)?;
        let ended = self.nodes.process(id)?.wait(ENDS);
        let ended = ended.with_context(|| format!("{event}, but still runs after {} s", ENDS.as_secs()))?;
        ensure!(ended.code() == Some(1), "{event}, and exited with {ended} instead of status 1");
        let mut summary = format!("{event}:");
        summary += &self.measure_outage("full disk", &target, at)?;
        summary += &format!(" in no ISR after {} ms;", ms(time_to_leave));
        summary += &format!(" exited with {ended};");
        self.nodes.kill(id)?;
        self.disk.as_ref().context("no small disk is mounted")?.clear()?;
        let (time_to_rejoin, longest_gap) = self.restart(id)?;
        self.figures.add("back in every ISR after a full disk", time_to_rejoin);
        self.figures.add("longest response gap while one comes back", longest_gap);
        Ok(summary + &format!(" back in every ISR {} ms after restarting with free space", ms(time_to_rejoin)))
    }
}
