//! The Java client produces to newly created topics on a three-node cluster. Every record must be acknowledged.
//!
//! The check targets a race: a broker that learns of a partition later than the client does may reject the producer's
//! first batch but accept the second (KAFKA-15591).

use std::path::Path;

use anyhow::{Context, Result};

use crate::kit::broker::Kind;
use crate::kit::tools::Tools;
use crate::kit::topology;

const TOPICS: &str = "240";
const RECORDS: &str = "50";

/// Sends 50 records to each of 240 new topics, `runs` times.
///
/// # Errors
/// A record was not acknowledged.
pub fn acknowledged(kind: Kind, dir: &Path, runs: usize) -> Result<String> {
    let mut nodes = topology::combined(kind, dir, &[])?;
    nodes.start_nodes(&nodes.ids())?;
    let (tools, addresses) = (Tools::default(), nodes.addresses());
    let mut results = Vec::new();
    for run in 1..=runs {
        let output = tools.run("NewTopics", &[&addresses, TOPICS, RECORDS])?;
        results.push(output.ok().with_context(|| format!("run {run}"))?.trim().to_owned());
    }
    nodes.check_health()?;
    results.dedup();
    Ok(format!("ran {runs} times: {}", results.join(", ")))
}
