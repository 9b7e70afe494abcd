//! The failover of a group's coordinator after days of commits.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use kafka_protocol::messages::FindCoordinatorRequest;

use super::commits::{check_committed, commit};
use super::contender::Contender;
use super::plan::Plan;
use super::sheet::{Aim, NOT_MORE, Sheet, Unit};
use super::three::{self, TIMEOUT, Three};
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::Connection;
use crate::wait;

const TOPIC: &str = "aged";
const GROUP: &str = "aged";
const PARTITIONS: i32 = 30;
/// One every five seconds for two days.
const COMMITS: usize = 2 * 86_400 / 5;
/// Apache Kafka takes one request of a connection at a time.
const CONNECTIONS: usize = 60;
/// More than `log.cleaner.backoff.ms`. In two real days, the cleaner would have had its turns.
const REST: Duration = Duration::from_secs(25);

/// # Errors
/// A node does not start, or the group gets no coordinator.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    three::rounds(dir, plan.rounds, contenders, |cluster| measure(cluster, sheet))
}

fn measure(cluster: &mut Three, sheet: &mut Sheet) -> Result<()> {
    cluster.create(TOPIC, PARTITIONS)?;
    let mut request = commit(GROUP, TOPIC, 0..PARTITIONS, 0)?;
    let (coordinator, address) = wait::retry(TIMEOUT, || commit_once(cluster, &request))?;
    let mut connections = (0..CONNECTIONS).map(|_| Connection::open(&address)).collect::<Result<Vec<_>>>()?;
    for _ in 0..COMMITS / CONNECTIONS {
        for connection in &mut connections {
            connection.send(&mut request)?;
        }
        for connection in &mut connections {
            check_committed(connection.receive()?)?;
        }
    }
    pause::until(Stopwatch::start(), REST);

    let killed = Stopwatch::start();
    cluster.nodes.kill(coordinator)?;
    wait::retry(TIMEOUT, || running_coordinator(cluster))?;
    let elected = Stopwatch::start();
    wait::retry(TIMEOUT, || commit_once(cluster, &request))?;
    for (from, since, aim) in
        [("coordinator killed", killed, Aim::NoMoreAndUnder(1000.0)), ("successor elected", elected, NOT_MORE)]
    {
        let title = format!("after two days of commits: {from}, until the next commit");
        sheet.add(&title, Unit::Milliseconds, aim, cluster.name, since.elapsed().as_secs_f64() * 1000.0);
    }
    Ok(())
}

/// Returns the id and the address of the group's coordinator.
fn running_coordinator(cluster: &Three) -> Result<(i32, String)> {
    let request = FindCoordinatorRequest::default().with_key(GROUP.into());
    let found = cluster.nodes.any()?.call(3, &request)?.node_id.0;
    let node = cluster.nodes.broker(found).context("the group has no coordinator")?;
    Ok((found, node.address()))
}

/// Returns the coordinator that has taken the commit.
fn commit_once(cluster: &Three, request: &[u8]) -> Result<(i32, String)> {
    let (id, address) = running_coordinator(cluster)?;
    check_committed(Connection::open(&address)?.exchange(request.to_vec())?)?;
    Ok((id, address))
}
