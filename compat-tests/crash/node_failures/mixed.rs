//! A cluster that mixes Apache Kafka brokers and Ottla brokers. The controller runs either Apache Kafka or Ottla.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use seed::Dice;

use super::choice::Act;
use super::under_load;
use crate::kit::broker::Kind;
use crate::kit::jars::Release;
use crate::kit::topology;

/// Kills and restarts each broker once under load. Afterwards the replicas must be equal, and contain every
/// acknowledged record exactly once.
///
/// # Errors
/// A broker does not start, is not unfenced, or does not come back into the ISR; a record is lost, duplicated or moved
/// to a different offset.
pub fn kill_each_broker(
    controller: Kind,
    brokers: &[Kind],
    (release, is_secure): (Release, bool),
    dir: &Path,
    rng: &mut Dice,
) -> Result<String> {
    let mut nodes = topology::under(controller, brokers, release, dir, is_secure)?;
    let ids = nodes.ids();
    nodes.start_nodes(&ids)?;
    let mut rounds = Vec::new();
    let summary = under_load(nodes, (None, BTreeMap::new()), rng, |cluster| {
        cluster.wait_in_sync().context("before the first broker is killed")?;
        for (id, kind) in ids.iter().zip(brokers) {
            let killed = cluster.kill_node(*id, Act::Kill);
            rounds.push(killed.with_context(|| format!("in the round that kills broker {id} ({})", kind.name()))?);
        }
        Ok(())
    })?;
    Ok(format!("{summary}; {}", rounds.join("; ")))
}
