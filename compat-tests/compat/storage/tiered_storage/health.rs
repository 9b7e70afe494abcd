//! `ottla cluster health` tells of a broker with another store, of a follower that cannot free its disk, and of copies
//! that lag. Each remedy ends its problem, and keeps all records.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::accounts::is_mark;
use super::history::History;
use super::{MIB, Shape, broker_keys};
use crate::compat::harness::Harness;
use crate::kit::remote_store::{Folder, Store};
use crate::kit::{Cluster, Kind, programs, topology};
use crate::wait::eventually;

const QUOTA: &str = "remote.log.manager.copy.max.bytes.per.second";

pub fn run(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let (store, other) = (Folder(dir.join("store")), Folder(dir.join("other")));
    let mut nodes = topology::combined(Kind::Ottla, &dir, &[])?;
    nodes.configure(&nodes.ids(), &broker_keys(vec![url(&store.0)]))?;
    nodes.start_nodes(&nodes.ids())?;
    let address = nodes.server(2)?.node.address();
    let ottla = |arguments: &[&str]| programs::ottla(&[arguments, &["-b", &address]].concat(), b"");
    let health = || ottla(&["cluster", "health", "--max-disk-usage", "100"]);
    let says = |words: [&str; 2]| {
        eventually("health tells of the problem", || {
            let report = health()?.stdout;
            ensure!(report.lines().any(|line| words.iter().all(|word| line.contains(word))), "it says {report}");
            Ok(())
        })
    };
    let is_mended = |history: &mut History| {
        Shape::SMALL.wait_until_tiered(history)?;
        history.verify(0)?;
        eventually("the cluster is healthy", || health()?.ok().map(drop))
    };
    let mut history = Shape::SMALL.create(&nodes.address_list(), "t", &[1, 2, 3])?;
    history.write(3 * MIB)?;
    is_mended(&mut history)?;

    lead_with(&mut nodes, &mut history, &other.0)?;
    history.write(3 * MIB)?;
    says(["cannot identify the store", "not the cluster's store"])?;
    ensure!(other.objects()?.is_empty(), "broker 1 has written to another store");
    lead_with(&mut nodes, &mut history, &store.0)?;
    is_mended(&mut history).context("with the right URL")?;

    // With the mark, broker 1 copies to the other store, as one that knows no marks would.
    for mark in store.objects()?.into_keys().filter(|key| is_mark(key)) {
        std::fs::write(other.0.join(mark), "")?;
    }
    lead_with(&mut nodes, &mut history, &other.0)?;
    history.write(3 * MIB)?;
    says(["cannot delete local copies", "broker 1 has recorded a copy"])?;
    history.leader.move_to(2)?;
    history.write(2 * MIB)?;
    Shape::SMALL.wait_until_tiered(&mut history)?;
    history.verify(0).context("with a follower as the leader")?;
    lead_with(&mut nodes, &mut history, &store.0)?;
    is_mended(&mut history).context("on the broker that had another store")?;

    ottla(&["config", "set", "--broker-defaults", &format!("{QUOTA}=1")])?.ok()?;
    history.write(10 * MIB)?;
    says(["is behind in copying segments", QUOTA])?;
    ottla(&["config", "unset", "--broker-defaults", QUOTA])?.ok()?;
    is_mended(&mut history).context("without the quota")?;
    Ok(format!("{} records outlived three problems and their remedies", history.end()))
}

fn url(store: &Path) -> (&'static str, String) {
    ("ottla.remote.storage.url", format!("file://{}", store.display()))
}

/// Restarts broker 1 with this store, and makes it the leader.
fn lead_with(nodes: &mut Cluster, history: &mut History, store: &Path) -> Result<()> {
    nodes.stop(1)?;
    nodes.configure(&[1], &[url(store)])?;
    nodes.start_nodes(&[1])?;
    history.leader.wait_for_isr(&[1, 2, 3])?;
    history.leader.move_to(1)
}
