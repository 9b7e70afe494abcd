//! The ways in which a node fails, and how it comes back.

use anyhow::{Context, Result};

use super::stage::Stage;
use crate::kit::programs;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    Kill,
    Hang,
    /// The node loses its links to the other nodes. Clients still reach it.
    Cut,
    LostDisk,
    EmptyDisks,
    Stop,
}

impl Failure {
    pub const ALL: [Self; 6] = [Self::Kill, Self::Hang, Self::Cut, Self::LostDisk, Self::EmptyDisks, Self::Stop];

    pub fn text(self) -> &'static str {
        match self {
            Self::Kill => "is killed",
            Self::Hang => "hangs",
            Self::Cut => "is cut off",
            Self::LostDisk => "loses a disk",
            Self::EmptyDisks => "returns with empty disks",
            Self::Stop => "is stopped",
        }
    }

    /// Returns true if requests may get neither a response nor a closed connection. Such a failure lasts for a fixed
    /// time. The others last until all applications work again.
    pub fn is_silent(self) -> bool {
        matches!(self, Self::Hang | Self::Cut)
    }

    pub fn begin(self, stage: &mut Stage) -> Result<()> {
        let victim = stage.victim;
        match self {
            Self::Kill | Self::EmptyDisks => stage.cluster.kill(victim)?,
            Self::Hang => stage.cluster.process(victim)?.pause(),
            Self::Cut => {
                let network = stage.cluster.network().context("the nodes have no proxy network")?;
                for other in stage.others() {
                    network.cut(victim, other);
                }
            }
            Self::LostDisk => stage.disks.get(&victim).context("the node has no second disk")?.cut()?,
            Self::Stop => stage.cluster.stop(victim)?,
        }
        Ok(())
    }

    /// Brings the node back. Disks are replaced as docs/disks.md says.
    pub fn end(self, stage: &mut Stage) -> Result<()> {
        let victim = stage.victim;
        match self {
            Self::Kill | Self::Stop => stage.cluster.start_again(victim)?,
            Self::Hang => stage.cluster.process(victim)?.resume(),
            Self::Cut => stage.cluster.network().context("the nodes have no proxy network")?.heal(),
            Self::LostDisk => {
                stage.cluster.stop(victim)?;
                // Unmounting leaves an empty directory.
                stage.disks.remove(&victim);
                let node = &stage.cluster.server(victim)?.node;
                let id = format!("--cluster-id={}", node.layout().cluster_id);
                let config = node.properties().display().to_string();
                programs::ottla(&["format", &id, "--config", &config, "--ignore-formatted"], b"")?.ok()?;
                stage.cluster.start_again(victim)?;
            }
            Self::EmptyDisks => {
                std::fs::remove_dir_all(stage.cluster.log_dir(victim)?)?;
                stage.cluster.start_again(victim)?;
            }
        }
        Ok(())
    }
}
