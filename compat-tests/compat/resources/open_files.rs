//! A broker with more partitions or connections than it may have open files writes, reads and recovers its logs, and
//! lets its peers and probes in.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use serde_json::json;

use super::harness::Harness;
use super::{Entry, Tier};
use crate::crash::node_failures::state;
use crate::kit::broker::Node;
use crate::kit::{Cluster, Kind, Layout, Stopwatch, http, metrics, paths, programs, topology};
use crate::raw::Connection;

const TOPICS: usize = 10;
const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0];

pub fn entries() -> Vec<Entry> {
    vec![
        Entry::isolated("more connections than open files", connections).needs(&[]).tier(Tier::Test),
        Entry::isolated("peers and probes when clients have all open files", peers).needs(&[]).tier(Tier::Test),
        Entry::isolated("1,000 partitions with 200 open files", |harness, name| run(harness, name, 1_000, 200))
            .needs(&[])
            .tier(Tier::Test),
        Entry::isolated("50,000 partitions with 20,000 open files", |harness, name| run(harness, name, 50_000, 20_000))
            .needs(&[])
            .tier(Tier::All),
    ]
}

fn limited_program(folder: &Path, limit: usize) -> Result<PathBuf> {
    let limited = folder.join("limited");
    std::os::unix::fs::symlink(paths::ottla()?, folder.join("ottla"))?;
    std::fs::write(&limited, format!("#!/bin/sh\nulimit -n {limit} && exec \"${{0%/*}}/ottla\" \"$@\"\n"))?;
    std::fs::set_permissions(&limited, std::fs::Permissions::from_mode(0o755))?;
    Ok(limited)
}

fn limited_node(folder: &Path, limit: usize) -> Result<Node> {
    let mut node = Node::new(folder, Layout::default())?;
    node.set_program(Some(limited_program(folder, limit)?));
    Ok(node)
}

/// Opens connections until one is closed.
fn use_up_descriptors(address: &str, limit: usize) -> Result<Vec<TcpStream>> {
    let mut idle = Vec::new();
    loop {
        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(Duration::from_secs(20)))?;
        match stream.write_all(&API_VERSIONS).and_then(|()| stream.read_exact(&mut [0])) {
            Ok(()) => idle.push(stream),
            Err(error) if error.kind() == ErrorKind::WouldBlock => bail!("a connection is neither served nor closed"),
            Err(_) => return Ok(idle),
        }
        ensure!(idle.len() < limit, "the limit has no effect");
    }
}

/// The first node needs new connections from the third, both for a quorum and for an ISR of two.
fn peers(harness: &Harness, name: &str) -> Result<String> {
    const LIMIT: usize = 512;
    let folder = harness.folder(name)?;
    let extra = vec![("ottla.metrics.listener".to_owned(), "127.0.0.1:0".to_owned())];
    let mut nodes = topology::three(&folder, &Layout { extra, ..Layout::default() })?;
    nodes[0].set_program(Some(limited_program(&folder, LIMIT)?));
    let address = nodes[0].address();
    let log = nodes[0].log(Kind::Ottla);
    let [second, third] = [1, 2].map(|at| nodes[at].layout().node_id);
    let mut cluster = Cluster::start_on(Kind::Ottla, nodes)?;
    let mut early_client = Connection::open(&address)?;
    state::create(&mut early_client, "t", 3)?;
    cluster.stop(third)?;
    wait_for_isrs(&mut early_client, |isr| !isr.contains(&third))?;
    cluster.kill(second)?;

    let mut clients = use_up_descriptors(&address, LIMIT)?;
    // More silent clients than there are reserved descriptors.
    for _ in 0..LIMIT / 12 {
        clients.push(TcpStream::connect(&address)?);
    }
    let _process = cluster.nodes()[2].spawn(Kind::Ottla)?;
    wait_for_isrs(&mut early_client, |isr| isr.contains(&third) && !isr.contains(&second))?;
    clients.extend(use_up_descriptors(&address, LIMIT)?);
    let (status, text) = http::request(&metrics::address(&log)?, "GET", "/healthy", &[])?;
    ensure!(status == 200, "the probe fails: {text}");
    programs::ottla(&["produce", "t", "-b", &address], b"x\n")?.ok()?;
    Ok(String::new())
}

fn wait_for_isrs(connection: &mut Connection, holds: impl Fn(&[i32]) -> bool) -> Result<()> {
    let all_hold = |all: &state::Partitions| !all.is_empty() && all.values().all(|it| holds(&it.in_sync));
    state::wait_until(Duration::from_secs(60), "the ISRs change", || state::partitions(connection), all_hold).map(drop)
}

fn connections(harness: &Harness, name: &str) -> Result<String> {
    const LIMIT: usize = 128;
    let node = limited_node(&harness.folder(name)?, LIMIT)?;
    let (broker, address) = (node.start(Kind::Ottla)?, node.address());
    let ottla = |line: &str, input: &str| {
        programs::ottla(&Vec::from_iter(line.split(' ').chain(["-b", &address])), input.as_bytes())?.ok()
    };
    ottla("topic create t --partitions 100", "")?;
    let mut idle = use_up_descriptors(&address, LIMIT)?;
    // Room for the connections of the producer.
    idle.truncate(idle.len() - 4);
    let records = (0..100).map(|partition| format!("{}\n", json!({"partition": partition, "value": "x"})));
    ottla("produce t --from-json", &records.collect::<String>())?;
    idle.clear();
    let count = ottla("consume t --from earliest --until end", "")?.lines().count();
    ensure!(count == 100, "{count} records were read, of 100");
    broker.kill();
    Ok(String::new())
}

fn run(harness: &Harness, name: &str, partitions: usize, limit: usize) -> Result<String> {
    let (folder, each) = (harness.folder(name)?, partitions / TOPICS);
    let node = limited_node(&folder, limit)?;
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
