//! The steps of `docs/migrate.md` under load: every node of a Kafka cluster becomes an Ottla node, and then goes back.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use seed::Dice;

use super::figures::ms;
use super::nodes::Nodes;
use super::{Act, Cluster, transactions, under_load};
use crate::kit::jars::Release;
use crate::kit::{Kind, programs};

/// Migrates three brokers and a dedicated controller, which connect to each other over SASL_SSL. Returns how long the
/// clients had to wait in each step.
///
/// # Errors
/// `ottla migrate check` finds an obstacle, a node does not come back, or something is lost, duplicated or moved.
pub fn there_and_back(release: Release, dir: &Path) -> Result<String> {
    let mut nodes = Nodes::under(Kind::Kafka, &[Kind::Kafka; 3], release, dir, true)?;
    nodes.start(&nodes.ids())?;
    let mut steps = Vec::new();
    let summary = under_load(nodes, (None, BTreeMap::new()), &mut Dice::seeded(), |cluster| {
        let migrate = |cluster: &mut Cluster<'_>| {
            cluster.wait_in_sync()?;
            check(&cluster.nodes)?;
            for kind in [Kind::Ottla, Kind::Kafka] {
                steps.extend(switch(cluster, kind).with_context(|| format!("on the way to {}", kind.name()))?);
            }
            Ok(())
        };
        transactions::run(cluster, migrate).map(drop)
    })?;
    Ok(format!("{summary}; longest wait of a client: {}", steps.join(", ")))
}

fn check(nodes: &Nodes) -> Result<()> {
    let node = &nodes.server(1)?.node;
    let file = node.properties().display().to_string();
    let text = programs::ottla(&["migrate", "check", "-b", &node.address(), "--config", &file], b"")?.ok()?;
    ensure!(text.lines().any(|line| line.starts_with("ready to migrate: 3 brokers")), "`ottla migrate check`: {text}");
    Ok(())
}

/// Switches the brokers one at a time, and then the controller.
fn switch(cluster: &mut Cluster<'_>, kind: Kind) -> Result<Vec<String>> {
    let mut steps = Vec::new();
    for id in cluster.nodes.ids() {
        let from = cluster.run.now();
        cluster.nodes.set_kind(id, kind);
        cluster.kill_node(id, Act::Term).with_context(|| format!("broker {id}"))?;
        steps.push(format!("broker {id} to {} {} ms", kind.name(), ms(cluster.longest_gap(from))));
    }
    let from = cluster.run.now();
    cluster.nodes.restart_controllers_as(kind)?;
    // Only a working controller can take a broker out of the ISRs, and put it back.
    cluster.kill_node(1, Act::Term).context("under the new controller")?;
    steps.push(format!("controller to {} {} ms", kind.name(), ms(cluster.longest_gap(from))));
    Ok(steps)
}
