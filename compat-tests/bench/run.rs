//! Starts the brokers that workloads share, and runs the workloads on them. Only one contender runs at a time, because
//! the idle processes of another would affect the figures.

use std::path::Path;

use anyhow::Result;

use super::contender::{Contender, PROMPT_DELETION, Running, Site};
use super::plan::Plan;
use super::sheet::Sheet;
use super::three::Three;
use super::workloads::{Brokers, Workload};
use super::{steady, throughput};
use crate::raw::{Connection, admin};

/// The size of the topic that keeps the scrubber of [`Contender::Scrubbing`] busy.
const SCRUBBED_BYTES: u64 = 256 << 20;

/// Runs workloads that share their brokers, or one that starts its own. A failure is noted in the sheet, so that it
/// does not cost the rest of a long run.
///
/// # Errors
/// The folder cannot be made or removed.
pub fn group(dir: &Path, plan: &Plan, group: &[&Workload], contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    if let [workload] = group
        && let Brokers::Own(run) = workload.brokers
    {
        eprintln!("{}", workload.name);
        sheet.begin(workload.name);
        if let Err(error) = run(dir, plan, contenders, sheet) {
            sheet.fail(workload.name, &error);
        }
        return clear(dir);
    }
    for contender in contenders {
        let mut shared = Shared { contender: *contender, dir, cluster: None, node: None };
        for workload in group {
            eprintln!("{}: {}", workload.name, contender.text());
            sheet.begin(workload.name);
            if let Err(error) = shared.run(workload, plan, sheet) {
                sheet.fail(workload.name, &error.context(contender.text()));
                shared.end()?;
            }
        }
        shared.end()?;
    }
    Ok(())
}

/// The brokers of one contender, which are started for the first workload that needs them.
struct Shared<'a> {
    contender: Contender,
    dir: &'a Path,
    cluster: Option<Three>,
    node: Option<Running>,
}

impl Shared<'_> {
    fn run(&mut self, workload: &Workload, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
        // The write-back of an earlier workload must not disturb this one.
        rustix::fs::sync();
        match workload.brokers {
            Brokers::Cluster(run) => {
                let cluster = match self.cluster.take() {
                    Some(cluster) => cluster,
                    None => Three::start(self.contender, self.dir, steady::layout())?,
                };
                run(self.cluster.insert(cluster), self.dir, plan, sheet)
            }
            Brokers::Node(run) => {
                let node = match self.node.take() {
                    Some(node) => node,
                    None => start_node(self.contender, self.dir)?,
                };
                run(self.node.insert(node), plan, sheet)
            }
            Brokers::Own(run) => run(self.dir, plan, &[self.contender], sheet),
        }
    }

    /// Kills the brokers, and deletes their files.
    fn end(&mut self) -> Result<()> {
        self.cluster = None;
        self.node = None;
        clear(self.dir)
    }
}

fn start_node(contender: Contender, dir: &Path) -> Result<Running> {
    let node = Site::new(contender, dir, &PROMPT_DELETION)?.start()?;
    if contender == Contender::Scrubbing {
        admin::create(&mut Connection::open(&node.address())?, "scrubbed", 1)?;
        throughput::produce(&node.address(), "scrubbed", 1, SCRUBBED_BYTES)?;
    }
    Ok(node)
}

fn clear(dir: &Path) -> Result<()> {
    if dir.exists() {
        std::fs::remove_dir_all(dir)?;
    }
    Ok(())
}
