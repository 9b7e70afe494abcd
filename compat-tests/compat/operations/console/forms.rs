//! Checks in a browser that the console's forms do what they show, and say what has happened.
//! `clients/node/console-forms.mjs` has a part for each check. The script makes its own topics and faults, with the
//! program and the process ids in its environment.

use anyhow::Result;
use checks::Need;

use super::pages::{Check, browse, first, layout_of_three, process_ids, run};
use crate::compat::harness::Harness;
use crate::compat::{Entry, Tier};
use crate::kit::{Broker, Cluster, Kind};

pub fn entries() -> Vec<Entry> {
    let entry = |name: &str, check: Check, tier| {
        Entry::isolated_with(name, check, run).tier(tier).needs(&[Need::Node, Need::Chromium])
    };
    vec![
        entry("console confirms what it showed, once", confirmations, Tier::Slice),
        entry("console starts, steers and finishes moves", moves, Tier::All),
    ]
}

fn confirmations(harness: &Harness, name: &str) -> Result<String> {
    let broker = Broker::start(Kind::Ottla, &harness.folder(name)?, layout_of_three())?;
    browse(harness, &broker, "confirmations", Vec::new())
}

fn moves(harness: &Harness, name: &str) -> Result<String> {
    // A drain needs a broker to spare, so the internal topics get only two replicas.
    let layout = layout_of_three()
        .with("offsets.topic.replication.factor", "2")
        .with("transaction.state.log.replication.factor", "2")
        .with("transaction.state.log.min.isr", "1");
    let cluster = Cluster::start(Kind::Ottla, &harness.folder(name)?, &layout)?;
    browse(harness, first(&cluster)?, "moves", vec![process_ids(&cluster)])
}
