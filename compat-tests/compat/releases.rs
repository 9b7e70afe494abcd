//! The promise that what users stored with a release opens in every later one, and that a cluster upgrades node by node.

use anyhow::{Context, Result};

use super::harness::Harness;
use super::{Entry, Tier};
use crate::crash::node_failures::upgrade;
use crate::released::{RELEASES, Release, Size, directories};

pub fn entries() -> Vec<Entry> {
    let of = |release: &Release| {
        let format = release.format;
        [
            Entry::isolated(format!("released directory of one node, format {format}"), open).tier(Tier::Test),
            Entry::isolated(format!("released directories of three nodes, format {format}"), open).tier(Tier::Test),
            Entry::isolated(format!("rolling upgrade from format {format}"), roll).tier(Tier::All),
        ]
    };
    RELEASES.iter().flat_map(of).map(|entry| entry.needs(&[])).collect()
}

fn release(check: &str) -> Result<&'static Release> {
    RELEASES.iter().find(|it| check.ends_with(&format!("format {}", it.format))).context("there is no such release")
}

fn open(harness: &Harness, name: &str) -> Result<String> {
    let (release, size) = (release(name)?, if name.contains("one node") { Size::One } else { Size::Three });
    if harness.options.record {
        directories::write_if_missing(release, &harness.folder(name)?)?;
    }
    directories::open(release, size, &harness.folder(name)?)
}

fn roll(harness: &Harness, name: &str) -> Result<String> {
    upgrade::run(release(name)?, &harness.folder(name)?)
}
