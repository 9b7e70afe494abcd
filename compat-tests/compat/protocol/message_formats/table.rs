//! Generates the table of APIs in `docs/compatibility.md`: the API versions that Apache Kafka and Ottla support.

use std::fmt::Write as _;

use anyhow::Result;

use super::Versions;
use crate::compat::support::page;
use crate::kit::jars;
use crate::schema::{Schemas, Versions as Range};

/// Returns one row for each API that Kafka's brokers serve.
///
/// # Errors
/// An API has no schema.
pub fn markdown(schemas: &Schemas, ours: &Versions, theirs: &Versions) -> Result<String> {
    let served = schemas.all().filter(|it| it.role == "request" && it.on_brokers && it.versions != Range::NONE);
    let mut all: Versions = served.filter_map(|it| Some((it.key?, (it.versions.min, it.versions.max)))).collect();
    let unadvertised: Vec<i16> = all.keys().filter(|key| !theirs.contains_key(key)).copied().collect();
    all.extend(theirs);
    let count = |all: &Versions| all.values().map(|(low, high)| i32::from(high - low) + 1).sum::<i32>();
    let mut out = format!(
        "As of {}: {} of the {} APIs of Apache Kafka {}'s brokers, in {} versions (Kafka: {}). If the Ottla column is empty, Ottla does not support the API.\n\n",
        page::today(),
        ours.len(),
        all.len(),
        jars::VERSION,
        count(ours),
        count(&all)
    );
    out.push_str("| key | API | Apache Kafka | Ottla |\n|---:|---|---|---|\n");
    let range = |range: Option<&(i16, i16)>| match range {
        None => String::new(),
        Some((low, high)) if low == high => low.to_string(),
        Some((low, high)) => format!("{low}-{high}"),
    };
    for (key, versions) in &all {
        let note = if unadvertised.contains(key) { " (advertised only with a plugin for client metrics)" } else { "" };
        let name = name(schemas, *key)?;
        writeln!(out, "| {key} | {name} | {}{note} | {} |", range(Some(versions)), range(ours.get(key)))?;
    }
    Ok(out)
}

/// Returns Kafka's name of an API.
///
/// # Errors
/// There is no such API.
pub fn name(schemas: &Schemas, key: i16) -> Result<&str> {
    let request = schemas.of(key, "request")?;
    Ok(request.name.strip_suffix("Request").unwrap_or(&request.name))
}
