//! The promise that what users stored with a release opens in every later one, and that a cluster upgrades node by node
//! from the latest release.

use std::path::Path;

use anyhow::Result;

use super::harness::Harness;
use super::{Entry, Tier};
use crate::crash::node_failures::upgrade;
use crate::released::incidents::Incident;
use crate::released::{RELEASES, Release, Size, automatic_minimum, directories, kept_offsets};

pub fn entries() -> Vec<Entry> {
    let of = |release: &'static Release| {
        let format = release.format;
        let is_latest = RELEASES.last().is_some_and(|latest| latest.format == format);
        let tier = if is_latest { Tier::Test } else { Tier::Ci };
        [
            Entry::isolated_with(
                format!("released directory of one node, format {format}"),
                (release, Size::One),
                open,
            )
            .tier(tier),
            Entry::isolated_with(
                format!("released directories of three nodes, format {format}"),
                (release, Size::Three),
                open,
            )
            .tier(tier),
        ]
    };
    let mut entries = Vec::from_iter(RELEASES.iter().flat_map(of));
    if let Some(latest) = RELEASES.last() {
        let name = format!("rolling upgrade from format {}", latest.format);
        entries.push(Entry::isolated_with(name, latest, roll).tier(Tier::All));
    }
    for release in RELEASES.iter().filter(|release| release.has_incidents()) {
        for incident in Incident::ALL {
            let name = format!("released directories with {}, format {}", incident.name(), release.format);
            entries.push(Entry::isolated_with(name, (release, incident), open_after).tier(Tier::Test));
        }
    }
    for release in RELEASES.iter().filter(|release| release.has_safe_defaults()) {
        let name = |what: &str| format!("released directories with {what}, format {}", release.format);
        let minimum = (release, automatic_minimum::open as Open);
        entries.push(
            Entry::isolated_with(name("the automatic minimum and a backup"), minimum, open_with).tier(Tier::Test),
        );
        // This check preloads a library, which works only on Linux.
        let offsets = (release, kept_offsets::open as Open);
        entries.push(Entry::isolated_with(name("kept offsets"), offsets, open_with).tier(Tier::Ci));
    }
    entries.into_iter().map(|entry| entry.needs(&[])).collect()
}

/// Opens a folder of a release's archive in a directory.
type Open = fn(&Release, &Path) -> Result<String>;

fn open_with(harness: &Harness, name: &str, (release, open): (&'static Release, Open)) -> Result<String> {
    if harness.options.record {
        directories::write_if_missing(release, &harness.folder(name)?)?;
    }
    open(release, &harness.folder(name)?)
}

fn open_after(harness: &Harness, name: &str, (release, incident): (&'static Release, Incident)) -> Result<String> {
    if harness.options.record {
        directories::write_if_missing(release, &harness.folder(name)?)?;
    }
    incident.open(release, &harness.folder(name)?)
}

fn open(harness: &Harness, name: &str, (release, size): (&'static Release, Size)) -> Result<String> {
    if harness.options.record {
        directories::write_if_missing(release, &harness.folder(name)?)?;
    }
    directories::open(release, size, &harness.folder(name)?)
}

fn roll(harness: &Harness, name: &str, release: &'static Release) -> Result<String> {
    upgrade::run(release, &harness.folder(name)?)
}
