//! What a release stores only after an operator's action or an accident. Since format 8, the archive has the
//! directories of single nodes for each such incident.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::directories::{CONTENTS, SOURCE_PORT, copy, folder_name};
use super::schemas_and_mirrors::{fields, run};
use super::{Release, archive, contents};
use crate::differential::difference;
use crate::kit::broker::{Broker, Node};
use crate::kit::{Kind, Layout, port, programs};
use crate::raw::{Connection, admin};
use crate::wait::eventually;

const TOPIC: &str = "orders";
const RECORDS: &str = "one\ntwo\n";
const APPLIED_FILE: &str = "topics:\n  - name: orders\n    partitions: 1\n    configs:\n      retention.ms: 1h\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Incident {
    /// The node has applied a file with `OTTLA_APPLY`. Then the operator has lifted the retention of its topic.
    AppliedFile,
    /// One of two disks was replaced, and `ottla format` has given up its partition.
    GivenUpDisk,
    /// The source of a mirror has lost its records, so the failed copy has the only ones.
    FailedCopy,
}

impl Incident {
    pub const ALL: [Self; 3] = [Self::AppliedFile, Self::GivenUpDisk, Self::FailedCopy];

    /// Returns the incident's folder in the archive.
    pub fn name(self) -> &'static str {
        match self {
            Self::AppliedFile => "applied-file",
            Self::GivenUpDisk => "given-up-disk",
            Self::FailedCopy => "failed-copy",
        }
    }

    /// Plays the incident with the release, and stores the nodes' directories in `stored`.
    pub(super) fn write(self, release: &Release, dir: &Path, stored: &Path) -> Result<()> {
        let _ports = eventually("no other check uses the fixed ports", port::reserve_fixed)?;
        let mut brokers = start(&self.nodes(Some(release.program()?), dir)?)?;
        match self {
            Self::AppliedFile => lift_retention(&brokers[0].address())?,
            Self::GivenUpDisk => give_up_disk(&mut brokers)?,
            Self::FailedCopy => fail_copy(&mut brokers)?,
        }
        let lines = eventually("the release serves its contents", || self.describe(&brokers[0].address()))?;
        for broker in brokers {
            let node = broker.stop()?;
            for (index, log_dir) in node.log_dirs().iter().enumerate() {
                copy(log_dir, &stored_dir(stored, &node, index))?;
            }
        }
        Ok(std::fs::write(stored.join(CONTENTS), lines.join("\n") + "\n")?)
    }

    /// Starts the build under test on a copy of the stored directories. It must serve what the release served.
    ///
    /// # Errors
    /// A node does not start, or serves something else.
    pub fn open(self, release: &Release, dir: &Path) -> Result<String> {
        let stored = archive::unpack(release, dir, self.name())?;
        let nodes = self.nodes(None, dir)?;
        for node in &nodes {
            for (index, log_dir) in node.log_dirs().iter().enumerate() {
                copy(&stored_dir(&stored, node, index), log_dir)?;
            }
        }
        let expected = Vec::from_iter(std::fs::read_to_string(stored.join(CONTENTS))?.lines().map(str::to_owned));
        let _ports = eventually("no other check uses the fixed ports", port::reserve_fixed)?;
        let brokers = start(&nodes)?;
        // A node says that it is ready only after it has applied its file.
        eventually("the node is ready", || {
            ensure!(nodes[0].log_text(Kind::Ottla).contains("is ready"), "its log does not say so");
            Ok(())
        })?;
        eventually("the node serves the release's contents", || {
            let lines = difference(&expected, &self.describe(&brokers[0].address())?);
            ensure!(lines.is_empty(), "the contents differ (-: the release, +: under test)\n{}", lines.join("\n"));
            Ok(())
        })?;
        Ok(format!("{} lines compared", expected.len()))
    }

    /// Returns the node that is described, and then the source of its mirror, if it has one.
    fn nodes(self, program: Option<PathBuf>, dir: &Path) -> Result<Vec<Node>> {
        let mut layout = Layout { program, ..Layout::default() }
            .with("offsets.topic.num.partitions", "1")
            .with("log.retention.ms", "-1");
        let mut nodes = Vec::new();
        match self {
            Self::AppliedFile => {
                let file = dir.join("cluster.yaml");
                std::fs::create_dir_all(dir)?;
                std::fs::write(&file, APPLIED_FILE)?;
                layout.environment.push(("OTTLA_APPLY", file.display().to_string()));
            }
            Self::GivenUpDisk => layout.dirs = 2,
            Self::FailedCopy => {
                let source = Layout { node_id: 1, cluster_id: "c291cmNlLW9mLW1pcnJvcg".to_owned(), ..layout.clone() };
                nodes.push(Node::at(&dir.join("source"), source, SOURCE_PORT, port::free()?)?);
            }
        }
        nodes.insert(0, Node::new(&dir.join("node"), layout)?);
        Ok(nodes)
    }

    fn describe(self, address: &str) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        for record in run(address, &format!("consume {TOPIC} --from earliest --until latest --json"), "")?.lines() {
            lines.push(fields(record, &["/partition", "/offset", "/value"])?);
        }
        lines.sort();
        lines.extend(contents::overrides(&mut Connection::open(address)?, 2, TOPIC)?);
        if self == Self::FailedCopy {
            lines.push(format!("has failed: {}", has_failed(address)?));
        }
        Ok(lines)
    }
}

fn start(nodes: &[Node]) -> Result<Vec<Broker>> {
    nodes.iter().map(|node| node.start(Kind::Ottla)).collect()
}

fn stored_dir(stored: &Path, node: &Node, index: usize) -> PathBuf {
    stored.join(folder_name(node)).join(format!("data-{index}"))
}

fn lift_retention(address: &str) -> Result<()> {
    eventually("the file's topic exists", || admin::wait_served(&mut Connection::open(address)?, TOPIC, 1))?;
    run(address, &format!("produce {TOPIC}"), RECORDS)?;
    run(address, &format!("topic alter {TOPIC} --config retention.ms=-1"), "").map(drop)
}

fn give_up_disk(brokers: &mut Vec<Broker>) -> Result<()> {
    let broker = brokers.remove(0);
    let address = broker.address();
    let write = |records| {
        (0..2).try_for_each(|index| run(&address, &format!("produce {TOPIC} --partition {index}"), records).map(drop))
    };
    run(&address, &format!("topic create {TOPIC} -p 2"), "")?;
    write(RECORDS)?;
    let node = broker.stop()?;
    let replaced = node.log_dirs().pop().context("the node has no log directory")?;
    let has_partition = (0..2).any(|index| replaced.join(format!("{TOPIC}-{index}")).exists());
    ensure!(has_partition, "{} has no partition", replaced.display());
    std::fs::remove_dir_all(&replaced)?;
    std::fs::create_dir(&replaced)?;
    let mut format = std::process::Command::new(node.layout().program.as_ref().context("no release")?);
    format.args(["format", "--ignore-formatted", "--standalone", "--cluster-id", &node.layout().cluster_id]);
    format.arg("--config").arg(node.properties());
    checks::shell::output(format)?;
    brokers.push(node.start(Kind::Ottla)?);
    write("later\n")
}

fn fail_copy(brokers: &mut Vec<Broker>) -> Result<()> {
    let source = brokers.remove(1);
    let from = source.address();
    let address = brokers[0].address();
    run(&from, &format!("topic create {TOPIC} -p 1"), "")?;
    run(&from, &format!("produce {TOPIC}"), RECORDS)?;
    run(&address, &format!("mirror create old --topics {TOPIC} --from {from}"), "")?;
    run(&address, "mirror describe old --wait", "")?;
    let node = source.stop()?;
    std::fs::remove_dir_all(node.log_dirs()[0].join(format!("{TOPIC}-0")))?;
    brokers.push(node.start(Kind::Ottla)?);
    eventually("the copy fails", || {
        ensure!(has_failed(&address)? == "true", "it is running");
        Ok(())
    })?;
    // The source's log now starts beyond the copy's end. A mirror that forgot the failure would empty the copy.
    run(&from, &format!("produce {TOPIC}"), &"other\n".repeat(6))?;
    admin::delete_records(&mut Connection::open(&from)?, TOPIC, 0, 5)
}

fn has_failed(address: &str) -> Result<String> {
    let mirror = programs::ottla(&["mirror", "describe", "old", "--json", "-b", address], &[])?;
    fields(&mirror.stdout, &["/topics/0/partitions/0/has_failed"])
}
