//! Kills and restarts the nodes of a three-node cluster, one at a time, while clients run.

use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use seed::Dice;

use crate::kit::{Cluster, Kind, Stopwatch, topology};
use crate::pause;

/// Time to wait before each kill.
const INTERVAL: Duration = Duration::from_secs(10);

/// How long a killed node stays down: about the startup time of a JVM. If the node came back immediately, librdkafka
/// would pass the node's NOT_COORDINATOR error on to the application, and librdkafka's tests count that as a failure.
const OUTAGE: Duration = Duration::from_secs(3);

/// Starts three nodes with auto topic creation enabled.
///
/// # Errors
/// A node does not start.
pub fn start(kind: Kind, dir: &Path) -> Result<Cluster> {
    start_with(kind, dir, &[])
}

/// As [`start`], with more settings.
///
/// # Errors
/// A node does not start.
pub fn start_with(kind: Kind, dir: &Path, more: &[(&'static str, &'static str)]) -> Result<Cluster> {
    let settings = [
        ("transaction.state.log.replication.factor", "3"),
        ("transaction.state.log.min.isr", "2"),
        ("share.coordinator.state.topic.replication.factor", "3"),
        ("share.coordinator.state.topic.min.isr", "2"),
        ("auto.create.topics.enable", "true"),
    ];
    let mut nodes = topology::combined(kind, dir, &[&settings, more].concat())?;
    nodes.start_nodes(&nodes.ids())?;
    Ok(nodes)
}

/// Repeatedly waits 10 seconds, then kills and restarts a random node, until `work` ends. Returns the result of `work`
/// and the number of kills.
///
/// # Errors
/// `work` fails, or a node panics or does not restart.
pub fn during<T: Send>(nodes: &mut Cluster, work: impl FnOnce() -> Result<T> + Send) -> Result<(T, usize)> {
    let (sender, receiver) = channel::<()>();
    let mut rng = Dice::seeded();
    let (result, kills) = std::thread::scope(|scope| {
        let work = scope.spawn(move || {
            // Hold the sender until `work` returns or panics. Dropping the sender ends the kill loop below.
            let _sender = sender;
            work()
        });
        let mut kills = 0;
        let mut result = Ok(());
        while result.is_ok() && receiver.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
            kills += 1;
            result = kill_one(nodes, &mut rng);
        }
        let work = work.join().map_err(|_| anyhow!("the workload panicked"));
        (result.and_then(|()| work?), kills)
    });
    nodes.check_health()?;
    Ok((result?, kills))
}

fn kill_one(nodes: &mut Cluster, rng: &mut Dice) -> Result<()> {
    let ids = nodes.ids();
    let id = ids.get(rng.index(ids.len())).context("the cluster has no nodes")?;
    nodes.kill(*id)?;
    pause::until(Stopwatch::start(), OUTAGE);
    nodes.start_nodes(&[*id])
}
