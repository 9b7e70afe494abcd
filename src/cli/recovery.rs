//! `ottla metadata`: backs the metadata up, and rebuilds it.

mod transfer;

use std::path::PathBuf;

use anyhow::Context;
use config::NodeConfig;
use host::clock;
use model::NodeId;
use quorum::recovery::{self, Archive, Choices};

use crate::{Failure, serve};
use transfer::{Output, read};

/// The commands of `ottla metadata`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Saves the metadata of a running cluster. Run it on any node: it logs in to the controllers as that node.
    Backup {
        #[command(flatten)]
        node: Node,
        #[command(flatten)]
        output: Output,
    },
    /// Checks that a file of these commands is complete and undamaged.
    Verify {
        /// The file, or `-` for the standard input.
        file: PathBuf,
    },
    /// Saves a stopped node's copy of the metadata, and what its partitions' logs reveal, as a file for `rebuild`.
    Salvage {
        #[command(flatten)]
        node: Node,
        #[command(flatten)]
        output: Output,
    },
    /// Builds new metadata from the files of `salvage` and `backup`, as a file for `restore`. Changes no node.
    ///
    /// Takes the most complete copy of the metadata, and corrects it with what the partitions' logs reveal.
    Rebuild {
        /// The file that `salvage` has written on each node, and any files from `backup`. One of them may be `-`,
        /// the standard input.
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        /// Starts from the copy of the metadata in this input file. Needed if the copies have diverged.
        #[arg(long, value_name = "FILE")]
        from: Option<PathBuf>,
        /// Rebuilds without these nodes, which cannot be salvaged. Data that only they have is lost.
        #[arg(long, value_name = "ID,...", value_delimiter = ',')]
        lost: Vec<i32>,
        /// The id of the topic to keep, if there are logs of several topics with the same name; may be repeated.
        #[arg(long = "topic-id", value_name = "ID", allow_hyphen_values = true)]
        topic_ids: Vec<String>,
        /// Keeps retention and compaction on, even if the metadata may be out of date.
        ///
        /// By default they are suspended in that case, because old settings could delete records.
        #[arg(long)]
        keep_retention: bool,
        #[command(flatten)]
        output: Output,
    },
    /// Installs rebuilt metadata on a stopped node. The node's former metadata is kept in a renamed directory.
    Restore {
        #[command(flatten)]
        node: Node,
        /// The file that `rebuild` has written, or `-` for the standard input.
        file: PathBuf,
    },
}

#[derive(Debug, clap::Args)]
pub struct Node {
    /// The node's configuration file. By default, uses the settings of the single node that plain `ottla` runs.
    #[arg(long, short, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Overrides a key of the configuration file, as `key=value`; may be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    overrides: Vec<String>,
}

impl Command {
    /// Runs the command, and prints what it has done.
    pub fn run(self) -> Result<(), Failure> {
        match self {
            Self::Backup { node, output } => {
                let runtime = host::task::runtime().context("the runtime cannot be started")?;
                output.write(&runtime.block_on(broker::back_up_metadata(node.read()?))?)?;
            }
            Self::Verify { file } => {
                let Archive { cluster_id, end, .. } = read(&file)?;
                serve::print_ready(&format!("complete: the metadata of cluster {cluster_id} up to offset {end}"));
            }
            Self::Salvage { node, output } => {
                output.write(&recovery::salvage(&broker::stopped_node(&node.read()?)?, clock::now())?)?;
            }
            Self::Rebuild { files, from, lost, topic_ids, keep_retention, output } => {
                let mut archives = Vec::new();
                for file in files {
                    archives.push((file.display().to_string(), read(&file)?));
                }
                let from = from.map(|file| file.display().to_string());
                let choices = Choices {
                    from,
                    lost: lost.into_iter().map(NodeId).collect(),
                    topic_ids,
                    keeps_retention: keep_retention,
                };
                output.write(&recovery::rebuild(&archives, &choices, clock::now())?)?;
            }
            Self::Restore { node, file } => {
                let node = broker::stopped_node(&node.read()?)?;
                if let Some(former) = recovery::restore(&node, &read(&file)?)? {
                    serve::print_ready(&format!("the former copy is in {}", former.display()));
                }
                serve::print_ready(&format!("node {} has the rebuilt metadata", node.id));
            }
        }
        Ok(())
    }
}

impl Node {
    fn read(&self) -> Result<NodeConfig, Failure> {
        serve::read(self.config.as_deref(), &self.overrides)
    }
}
