//! Three-node clusters in which all nodes run the same contender (a broker being benchmarked).
//! Every contender gets the same configuration.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::contender::{Contender, Running, Site};
use crate::crash::node_failures::state;
use crate::kit::{Cluster, Layout, Stopwatch};
use crate::pause;
use crate::raw::{Connection, admin};

/// Time limit for the nodes to find each other and for all replicas to get in sync.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// Maps each node id to the partitions that the node leads.
type Led = BTreeMap<i32, Vec<i32>>;

/// A cluster of three nodes. Dropping it kills the running ones.
pub struct Three {
    pub name: Contender,
    sites: BTreeMap<i32, Site>,
    nodes: BTreeMap<i32, Running>,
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
        let layout = layout.with("auto.create.topics.enable", "false");
        let nodes = Cluster::prepare(dir, &layout)?;
        let sites = nodes.iter().map(|node| Ok((node.layout().node_id, Site::on(name, node.clone())?)));
        let mut three = Self { name, sites: sites.collect::<Result<_>>()?, nodes: BTreeMap::new() };
        three.start_all()?;
        Ok(three)
    }

    /// Starts all stopped nodes and waits until they respond. They must start in parallel, because no node responds
    /// until a majority is running.
    ///
    /// # Errors
    /// A node does not start.
    pub fn start_all(&mut self) -> Result<()> {
        let down: Vec<_> = self.sites.iter().filter(|(id, _)| !self.nodes.contains_key(id)).collect();
        let started = std::thread::scope(|scope| {
            let starts: Vec<_> = down.iter().map(|(id, site)| (**id, scope.spawn(|| site.start()))).collect();
            starts.into_iter().map(|(id, start)| Ok((id, ended(start)?))).collect::<Result<Vec<_>>>()
        })?;
        self.nodes.extend(started);
        Ok(())
    }

    /// Kills one node (SIGKILL).
    ///
    /// # Errors
    /// The node is not running.
    pub fn kill(&mut self, id: i32) -> Result<()> {
        self.nodes.remove(&id).with_context(|| format!("node {id} is down"))?.kill();
        Ok(())
    }

    /// Shuts one node down (SIGTERM).
    ///
    /// # Errors
    /// The node is not running, or does not exit in time.
    pub fn stop(&mut self, id: i32) -> Result<()> {
        self.nodes.remove(&id).with_context(|| format!("node {id} is down"))?.stop().map(drop)
    }

    /// Returns the number of nodes, running or not.
    pub fn count(&self) -> usize {
        self.sites.len()
    }

    /// Returns the running nodes.
    pub fn running(&self) -> impl Iterator<Item = (i32, &Running)> {
        self.nodes.iter().map(|(id, it)| (*id, it))
    }

    /// Connects to a running node.
    ///
    /// # Errors
    /// No node is running, or the chosen node does not respond.
    pub fn any(&self) -> Result<Connection> {
        Connection::open(&self.nodes.values().next().context("no node is running")?.address())
    }

    /// Returns `host:port` of the running nodes, separated by commas.
    pub fn addresses(&self) -> String {
        self.nodes.values().map(Running::address).collect::<Vec<_>>().join(",")
    }

    /// Returns the total processor time of the running nodes.
    ///
    /// # Errors
    /// A node has exited.
    pub fn cpu(&self) -> Result<Duration> {
        self.nodes.values().map(|it| it.process.cpu()).sum()
    }

    /// Returns the mean resident memory of the running nodes.
    ///
    /// # Errors
    /// A node has exited.
    pub fn resident_mib(&self) -> Result<f64> {
        Ok(self.nodes.values().map(Running::resident_mib).sum::<Result<f64>>()? / self.nodes.len() as f64)
    }

    /// Creates a topic, and retries until the request succeeds. Unlike `create`, does not wait for the replicas.
    ///
    /// # Errors
    /// Time limit exceeded.
    pub fn make(&self, topic: &str, partitions: i32) -> Result<()> {
        let stopwatch = Stopwatch::start();
        loop {
            match self.any().and_then(|mut it| state::create(&mut it, topic, partitions)) {
                Ok(()) => return Ok(()),
                Err(error) => ensure!(stopwatch.left_of(TIMEOUT).is_some(), "{topic} cannot be created: {error:#}"),
            }
            pause::short();
        }
    }

    /// Creates a topic, and waits until all replicas are in sync and each node leads a third of the partitions.
    ///
    /// # Errors
    /// Time limit exceeded.
    pub fn create(&self, topic: &str, partitions: i32) -> Result<Led> {
        self.make(topic, partitions)?;
        let mut connection = self.any()?;
        let stopwatch = Stopwatch::start();
        loop {
            let mut led = Led::new();
            for ((_, partition), placed) in
                state::partitions(&mut connection)?.iter().filter(|((it, _), _)| it == topic)
            {
                if placed.in_sync.len() == self.count() {
                    led.entry(placed.leader).or_default().push(*partition);
                }
            }
            let is_in_sync = led.values().map(Vec::len).sum::<usize>() == partitions as usize;
            let is_even = led.values().all(|it| it.len() <= (partitions as usize).div_ceil(self.count()));
            if is_in_sync && is_even && self.serve(topic, &led, partitions)? {
                return Ok(led);
            }
            ensure!(stopwatch.left_of(TIMEOUT).is_some(), "{topic} is not ready; partitions by leader: {led:?}");
            pause::short();
        }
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
                let address = self.nodes.get(id).with_context(|| format!("node {id} is not running"))?.address();
                Ok((*id, scope.spawn(move || act(&address, work))))
            });
            let acts = acts.collect::<Result<Vec<_>>>()?;
            acts.into_iter().map(|(id, act)| Ok((id, ended(act)?))).collect()
        })
    }
}

fn ended<T>(thread: std::thread::ScopedJoinHandle<'_, Result<T>>) -> Result<T> {
    thread.join().unwrap_or_else(|_| anyhow::bail!("a thread panicked"))
}
