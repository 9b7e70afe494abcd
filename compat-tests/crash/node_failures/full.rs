//! A crash test round that fills the disk of a node's only log directory, and then frees the space.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::figures::ms;
use super::state::Partitions;
use super::{TOPIC, UnderLoad};
use crate::kit::Kind;

/// The mount option that sets the disk size. The disk is large enough for the records of a few test rounds.
const SIZE: &str = "size=256m";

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
}

/// Writes a file that takes all space of its disk.
pub fn fill(path: &Path) -> Result<()> {
    let mut filler = std::fs::File::create(path)?;
    let mut piece = vec![7; 1 << 20];
    while !piece.is_empty() {
        if filler.write(&piece).is_err() {
            piece.truncate(piece.len() / 2);
        }
    }
    Ok(())
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmount lazily (`-l`), because a process may still be using the disk.
        let _ = Command::new("umount").arg("-l").arg(&self.0).output();
    }
}

impl UnderLoad<'_> {
    /// Fills the disk of node 1 under load. The topic must go on without the node, which must keep running, and catch
    /// up by itself when the space is freed. Apache Kafka exits, and is restarted.
    pub fn full_round(&mut self) -> Result<String> {
        let target = self.choose_node(1)?;
        let id = target.id;
        let event = format!("{id} ({}) has a full disk", target.role);
        let filler = self.disk.as_ref().context("no small disk is mounted")?.filler();
        let at = self.run.now();
        self.timelines.iter().for_each(|timeline| timeline.discard_before(at));
        fill(&filler)?;
        let has_left =
            |all: &Partitions| all.iter().all(|((topic, _), it)| topic != TOPIC || !it.in_sync.contains(&id));
        self.wait_until("the node is in no ISR of the topic", id, has_left).with_context(|| event.clone())?;
        let left_at = self.run.now();
        self.wait_for_responses(left_at, &event)?;
        let mut summary = format!("{event}:");
        summary += &self.measure_outage("full disk", &target, at)?;
        summary += &format!(" in no ISR of the topic after {} ms;", ms(left_at.saturating_sub(at)));

        std::fs::remove_file(filler)?;
        let time_to_rejoin = if self.nodes.has(Kind::Kafka) {
            self.nodes.kill(id)?;
            self.restart(id)?.0
        } else {
            self.wait_back_in_sync(id, self.run.now())?
        };
        self.figures.add("back in every ISR after a full disk", time_to_rejoin);
        Ok(summary + &format!(" back in every ISR {} ms after the space was freed", ms(time_to_rejoin)))
    }
}
