//! Nodes that no client uses must sleep.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::harness::Harness;
use super::{Entry, Tier};
use crate::crash::node_failures::state;
use crate::kit::broker::Node;
use crate::kit::process::{Process, wake_ups_per_second};
use crate::kit::{Cluster, Kind, Layout};
use crate::raw::{Connection, admin};
use crate::wait::eventually;

const WINDOW: Duration = Duration::from_secs(2);

pub fn entries() -> Vec<Entry> {
    vec![
        Entry::isolated("wake-ups of an idle node", one_node).tier(Tier::Ci),
        Entry::isolated("wake-ups of an idle cluster", three_nodes).tier(Tier::Ci),
    ]
}

fn one_node(harness: &Harness, name: &str) -> Result<String> {
    let broker = Node::new(&harness.folder(name)?, Layout::default())?.start(Kind::Ottla)?;
    admin::create(&mut Connection::open(&broker.address())?, "idle", 12)?;
    falls_asleep(&[broker.process()], 20.0)
}

fn three_nodes(harness: &Harness, name: &str) -> Result<String> {
    let cluster = Cluster::start(Kind::Ottla, &harness.folder(name)?, &Layout::default())?;
    state::create(&mut Connection::open(&cluster.nodes()[0].address())?, "idle", 12)?;
    falls_asleep(&Vec::from_iter(cluster.running().map(|broker| broker.process())), 240.0)
}

/// One quiet window suffices: a node that waits for a processor takes its load for a heavy one.
fn falls_asleep(processes: &[&Process], most: f64) -> Result<String> {
    eventually("the nodes sleep", || {
        let rate = wake_ups_per_second(processes, WINDOW)?;
        ensure!(rate <= most, "{rate} wake-ups a second, and at most {most} are allowed");
        Ok(format!("{rate} a second"))
    })
}
