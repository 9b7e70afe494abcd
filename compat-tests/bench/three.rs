//! Three-node clusters in which all nodes run the same contender (a broker being benchmarked).
//! Every contender gets the same configuration.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};

use super::contender::Contender;
use crate::crash::node_failures::state;
use crate::kit::cluster::IDS;
use crate::kit::process::Process;
use crate::kit::{Broker, Cluster, Layout, topology};
use crate::raw::{Connection, admin};
use crate::wait::{self, ready_if};

/// Time limit for the nodes to find each other and for all replicas to get in sync.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// Maps each node id to the partitions that the node leads.
pub type Led = BTreeMap<i32, Vec<i32>>;

/// A cluster of three nodes. Dropping it kills the running ones.
pub struct Three {
    pub name: Contender,
    pub nodes: Cluster,
}

/// Runs `measure` on a new cluster for each contender and round. Only one cluster runs at a time, because idle nodes
/// of another contender would affect the figures.
///
/// # Errors
/// A node does not start, or `measure` fails.
pub fn rounds(
    dir: &Path,
    rounds: u64,
    contenders: &[Contender],
    mut measure: impl FnMut(&mut Three) -> Result<()>,
) -> Result<()> {
    for round in 0..rounds {
        for contender in contenders {
            let dir = dir.join(format!("{round}-{}", contender.text()));
            let mut cluster = Three::start(*contender, &dir, Layout::default()).with_context(|| contender.text())?;
            measure(&mut cluster).with_context(|| contender.text())?;
            // Kill the nodes by dropping the cluster. A controlled shutdown needs a majority of the controllers, so it
            // would not work for the last nodes.
            drop(cluster);
            std::fs::remove_dir_all(&dir)?;
        }
    }
    Ok(())
}

impl Three {
    /// # Errors
    /// A node does not start.
    pub fn start(name: Contender, dir: &Path, layout: Layout) -> Result<Self> {
        let layout = name.layout(layout.with("auto.create.topics.enable", "false"))?;
        let mut nodes = Cluster::of(name.kind(), topology::three(dir, &layout)?);
        nodes.start_nodes(&IDS)?;
        nodes.nodes().into_iter().try_for_each(|node| name.start_scraping(node))?;
        Ok(Self { name, nodes })
    }

    /// Starts a stopped node, and waits until it responds.
    ///
    /// # Errors
    /// The node does not start.
    pub fn restart(&mut self, id: i32) -> Result<()> {
        self.nodes.start_nodes(&[id])?;
        self.name.start_scraping(&self.nodes.server(id)?.node)
    }

    pub fn processes(&self) -> impl Iterator<Item = &Process> {
        self.nodes.running().map(Broker::process)
    }

    /// Returns the total processor time of the running nodes.
    ///
    /// # Errors
    /// A node has exited.
    pub fn cpu(&self) -> Result<Duration> {
        self.processes().map(Process::cpu).sum()
    }

    /// Returns the mean resident memory of the running nodes.
    ///
    /// # Errors
    /// A node has exited.
    pub fn resident_mib(&self) -> Result<f64> {
        let kib = self.processes().map(|it| Ok(it.resident_kib()?.0)).sum::<Result<u64>>()?;
        Ok(kib as f64 / 1024.0 / self.processes().count() as f64)
    }

    /// Creates a topic, and retries until the request succeeds. Unlike `create`, does not wait for the replicas.
    ///
    /// # Errors
    /// Time limit exceeded.
    pub fn make(&self, topic: &str, partitions: i32) -> Result<()> {
        wait::retry(TIMEOUT, || state::create(&mut self.nodes.any()?, topic, partitions))
            .with_context(|| format!("{topic} cannot be created"))
    }

    /// Creates a topic, and waits until all replicas are in sync and each node leads a third of the partitions.
    ///
    /// # Errors
    /// Time limit exceeded.
    pub fn create(&self, topic: &str, partitions: i32) -> Result<Led> {
        self.make(topic, partitions)?;
        self.wait_until_ready(topic, partitions, IDS.len())
    }

    /// Waits as [`Three::create`] does, for a topic with this number of replicas.
    ///
    /// # Errors
    /// Time limit exceeded.
    pub fn wait_until_ready(&self, topic: &str, partitions: i32, replicas: usize) -> Result<Led> {
        let mut connection = self.nodes.any()?;
        wait::until(TIMEOUT, || {
            let mut led = Led::new();
            for ((_, partition), placed) in
                state::partitions(&mut connection)?.iter().filter(|((it, _), _)| it == topic)
            {
                if placed.in_sync.len() == replicas {
                    led.entry(placed.leader).or_default().push(*partition);
                }
            }
            let is_in_sync = led.values().map(Vec::len).sum::<usize>() == partitions as usize;
            let is_even = led.values().all(|it| it.len() <= (partitions as usize).div_ceil(IDS.len()));
            let is_ready = is_in_sync && is_even && self.serve(topic, &led, partitions)?;
            ready_if!(is_ready, "{topic} is not ready; partitions by leader: {led:?}")?;
            Ok(led)
        })
    }

    /// Returns true if every leader answers ListOffsets for the partitions that it leads.
    fn serve(&self, topic: &str, led: &Led, partitions: i32) -> Result<bool> {
        let serving = self.each(led, |address, led| {
            let ends = admin::end_offsets(&mut Connection::open(address)?, topic, partitions)?;
            Ok(led.iter().all(|partition| ends.get(*partition as usize).is_some_and(Option::is_some)))
        })?;
        Ok(serving.into_values().all(|it| it))
    }

    /// Runs `act` in parallel for each entry of `works`, which is keyed by node id. `act` gets the node's address and
    /// the entry's value.
    ///
    /// # Errors
    /// `act` fails for a node.
    pub fn each<W: Sync, T: Send>(
        &self,
        works: &BTreeMap<i32, W>,
        act: impl Fn(&str, &W) -> Result<T> + Sync,
    ) -> Result<BTreeMap<i32, T>> {
        std::thread::scope(|scope| {
            let act = &act;
            let acts = works.iter().map(|(id, work)| {
                let address = self.nodes.broker(*id)?.address();
                Ok((*id, scope.spawn(move || act(&address, work))))
            });
            let acts = acts.collect::<Result<Vec<_>>>()?;
            acts.into_iter().map(|(id, act)| Ok((id, ended(act)?))).collect()
        })
    }
}

/// Waits for a thread.
///
/// # Errors
/// It has failed or panicked.
pub fn ended<T>(thread: std::thread::ScopedJoinHandle<'_, Result<T>>) -> Result<T> {
    thread.join().unwrap_or_else(|_| anyhow::bail!("a thread panicked"))
}
