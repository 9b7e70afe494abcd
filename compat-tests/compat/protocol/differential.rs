//! Sends the same requests to the broker under test as to Apache Kafka, and compares the decoded responses.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use checks::Need;

use super::harness::Harness;
use super::{Entry, Phase, Tier};
use crate::differential::{self, SCRIPTS, Script};
use crate::kit::Kind;

/// The script whose reads must be prompt while commits wait.
const TROUBLE: &str = "groups in trouble";
const READ_LIMIT: Duration = Duration::from_millis(100);

pub fn entries() -> Vec<Entry> {
    let mut entries = Vec::new();
    for script in SCRIPTS {
        let entry = Entry::isolated(format!("differential {}", script.name), with_recording).needs(&[]);
        entries.push(match script.name {
            // This script waits for offsets to expire, which takes at least a minute.
            "retention" => entry.tier(Tier::Ci).in_phase(Phase::Waiting),
            TROUBLE => entry.tier(Tier::Test).bounding_time(),
            _ => entry.tier(Tier::Test),
        });
        entries.push(Entry::isolated(format!("recording of {}", script.name), is_current).tier(Tier::All));
    }
    let live = [
        Entry::isolated("differential starts", |harness, name| {
            differential::starts(&harness.folder(name)?, harness.options.against)
        }),
        Entry::isolated("differential random sequences", |harness, name| {
            differential::random_sequences(&harness.folder(name)?, harness.options.against)
        })
        .tier(Tier::Ci),
        Entry::shared("differential authorizer", |harness, name| differential::authorizer(&harness.folder(name)?))
            .tier(Tier::Ci),
        Entry::isolated("differential records of groups", |harness, name| {
            differential::records(&harness.folder(name)?, harness.options.against, &harness.tools)
        }),
    ];
    entries.extend(live.map(|entry| entry.needs(&[Need::Java])));
    entries
}

fn script(check: &str, prefix: &str) -> Result<&'static Script> {
    SCRIPTS.iter().find(|script| check.strip_prefix(prefix) == Some(script.name)).context("there is no such script")
}

fn with_recording(harness: &Harness, name: &str) -> Result<String> {
    let (script, judged) = (script(name, "differential ")?, harness.options.against);
    let steps = (script.run)(judged, &harness.folder(name)?)?;
    if script.name == TROUBLE && judged == Kind::Ottla {
        for read in steps.iter().filter(|it| it.label.contains("in trouble") && !it.label.contains("OffsetCommit")) {
            ensure!(read.took_ms <= harness.allow(READ_LIMIT).as_millis(), "`{}` took {} ms", read.label, read.took_ms);
        }
    }
    script.compare(&steps, judged, harness.options.show)
}

/// Checks that a running Apache Kafka responds as recorded. With `--record`, renews the recording instead.
fn is_current(harness: &Harness, name: &str) -> Result<String> {
    let (script, folder) = (script(name, "recording of ")?, harness.folder(name)?);
    if harness.options.record {
        return script.record(&folder).map(|()| "renewed".to_owned());
    }
    script.compare(&(script.run)(Kind::Kafka, &folder)?, Kind::Kafka, harness.options.show)
}
