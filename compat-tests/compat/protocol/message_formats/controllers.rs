//! Checks that the controller listener serves the APIs of Apache Kafka's controllers, up to their newest versions.
//! An older version is not enough: it may lack a field that Kafka's brokers need in order to be unfenced.

use anyhow::{Context, Result, bail};

use super::{table, versions_of};
use crate::compat::harness::Harness;
use crate::schema::{Schemas, Versions};

/// Controller APIs that Ottla does not serve, grouped by reason.
const MISSING: &[(&str, &[&str])] = &[(
    "all voters of a quorum run Ottla, and use their own messages",
    &["Vote", "BeginQuorumEpoch", "EndQuorumEpoch"],
)];

pub fn run(harness: &Harness, _: &str) -> Result<String> {
    let schemas = Schemas::kafka()?;
    let ours = versions_of(&harness.judged()?.controller().context("the harness started no controller")?)?;
    let mut faults = Vec::new();
    let mut missing = 0;
    for schema in schemas.all().filter(|it| it.role == "request" && it.on_controllers && it.versions != Versions::NONE)
    {
        let key = schema.key.context("a request schema has no API key")?;
        let (name, theirs) = (table::name(schemas, key)?, schema.versions);
        let is_listed = MISSING.iter().any(|(_, names)| names.contains(&name));
        missing += usize::from(is_listed);
        match ours.get(&key) {
            None if is_listed => {}
            None => faults.push(format!("{name} {theirs:?} is not served")),
            Some(_) if is_listed => faults.push(format!("{name} is served, but listed as missing")),
            // Accept a minimum version above Apache Kafka's: no Kafka release with KRaft uses the versions that Ottla
            // leaves out.
            Some((low, high)) if *low >= theirs.min && *high == theirs.max => {}
            Some((low, high)) => faults.push(format!("{name} has versions {low}-{high}, Apache Kafka has {theirs:?}")),
        }
    }
    if harness.judges_ottla() && !faults.is_empty() {
        bail!("{}", faults.join("\n"));
    }
    Ok(format!("{} APIs are served in their newest versions; {missing} APIs are not served", ours.len()))
}
