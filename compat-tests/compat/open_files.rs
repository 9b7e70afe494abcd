//! A broker with more partitions than it may have open files writes, reads and recovers all of them.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;

use anyhow::{Result, ensure};
use serde_json::json;

use super::harness::Harness;
use super::{Entry, Tier};
use crate::kit::broker::Node;
use crate::kit::{Kind, Layout, Stopwatch, paths, programs};

const TOPICS: usize = 10;

pub fn entries() -> Vec<Entry> {
    vec![
        Entry::isolated("1,000 partitions with 200 open files", |harness, name| run(harness, name, 1_000, 200))
            .needs(&[])
            .tier(Tier::Test),
        Entry::isolated("50,000 partitions with 20,000 open files", |harness, name| run(harness, name, 50_000, 20_000))
            .needs(&[])
            .tier(Tier::All),
    ]
}

fn run(harness: &Harness, name: &str, partitions: usize, limit: usize) -> Result<String> {
    let (folder, each) = (harness.folder(name)?, partitions / TOPICS);
    let limited = folder.join("limited");
    std::os::unix::fs::symlink(paths::ottla()?, folder.join("ottla"))?;
    std::fs::write(&limited, format!("#!/bin/sh\nulimit -n {limit} && exec \"${{0%/*}}/ottla\" \"$@\"\n"))?;
    std::fs::set_permissions(&limited, std::fs::Permissions::from_mode(0o755))?;
    let mut node = Node::new(&folder, Layout::default())?;
    node.set_program(Some(limited));
    let address = node.address();
    let ottla = |line: &str, input: &str| {
        let words: Vec<&str> = line.split(' ').chain(["-b", &address, "--timeout", "5m"]).collect();
        programs::ottla(&words, input.as_bytes())?.ok()
    };
    let value = |round: usize, topic: usize, partition: usize| format!("{round}/{topic}/{partition}");

    let broker = node.start(Kind::Ottla)?;
    for topic in 0..TOPICS {
        ottla(&format!("topic create t{topic} --partitions {each}"), "")?;
    }
    let mut written = BTreeSet::new();
    let mut write_and_read = |round| {
        for topic in 0..TOPICS {
            let record =
                |partition| format!("{}\n", json!({"partition": partition, "value": value(round, topic, partition)}));
            ottla(&format!("produce t{topic} --from-json"), &(0..each).map(record).collect::<String>())?;
            written.extend((0..each).map(|partition| value(round, topic, partition)));
        }
        let read = ottla("consume t* --from earliest --until end", "")?;
        let (count, distinct) = (read.lines().count(), read.lines().map(str::to_owned).collect::<BTreeSet<_>>());
        ensure!(distinct == written && count == written.len(), "{count} records were read, of {}", written.len());
        Ok(())
    };
    write_and_read(0)?;
    broker.kill();
    let since = Stopwatch::start();
    let broker = node.start_without_format(Kind::Ottla)?;
    let recovered = since.elapsed();
    write_and_read(1)?;
    broker.kill();
    Ok(format!("recovered after {recovered:.1?}"))
}
