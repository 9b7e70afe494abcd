//! Measures startup time: from launching a broker with an empty log directory until `kcat -L` succeeds.

use std::time::Duration;

use anyhow::{Result, bail};
use checks::Need;

use super::harness::Harness;
use super::{Entry, Phase};
use crate::kit::broker::Node;
use crate::kit::{Kind, Layout, programs};

/// Number of starts. A few are not enough: times vary widely.
const STARTS: usize = 20;

pub fn entries() -> Vec<Entry> {
    vec![
        Entry::isolated("start on an empty directory", run).needs(&[Need::Kcat]).in_phase(Phase::Alone).bounding_time(),
    ]
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    let kind = harness.options.against;
    let limit = harness.allow(Duration::from_millis(if kind == Kind::Kafka { 30_000 } else { 100 }));
    let mut took = Vec::new();
    for _ in 0..STARTS {
        let node = Node::new(&harness.folder(name)?, Layout::default())?;
        if kind == Kind::Kafka {
            // Format the log directories first: unlike Ottla, Apache Kafka does not do so at startup.
            node.format(kind)?;
        }
        let broker = node.start_without_format(kind)?;
        let output = programs::kcat(&broker.address(), &["-L", "-m", "10"], b"")?.ok()?;
        took.push(broker.process().started().elapsed());
        if !output.contains("1 brokers:") {
            bail!("kcat -L did not list exactly one broker:\n{output}");
        }
        if kind == Kind::Kafka {
            break;
        }
        broker.stop()?;
    }
    took.sort();
    // Compare only the fastest start with the limit, so that other load on the machine does not fail the check.
    match (took.first(), took.get(took.len() / 2)) {
        (Some(best), Some(median)) if *best <= limit => {
            Ok(format!("the fastest start took {best:.0?}, the median {median:.0?}"))
        }
        _ => bail!("every start took longer than {limit:?}: {took:?}"),
    }
}
