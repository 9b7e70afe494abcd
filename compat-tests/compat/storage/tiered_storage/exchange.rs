//! Apache Kafka with Aiven's plugin and Ottla take turns on one `server.properties`, one log directory and one store.
//! Each reads and deletes what the other has copied.

use anyhow::{Context, Result, ensure};

use super::accounts::settled;
use super::{MIB, Shape, layout};
use crate::compat::harness::Harness;
use crate::kit::remote_store::{Folder, plugin};
use crate::kit::{Broker, Kind, Layout, programs};
use crate::raw::admin;

const TOPIC: &str = "exchanged";

pub fn run(harness: &Harness, name: &str, is_compressed: bool) -> Result<String> {
    let dir = harness.folder(name)?;
    let store = Folder(dir.join("store"));
    let mut keys = [plugin::keys(&store, 200_000)?, plugin::single_node_keys()].concat();
    if is_compressed {
        keys.push(("rsm.config.compression.enabled", "true".to_owned()));
        keys.push(("rsm.config.key.prefix", "cluster/".to_owned()));
        keys.push(("rsm.config.custom.metadata.fields.include", "REMOTE_SIZE,OBJECT_PREFIX,OBJECT_KEY".to_owned()));
    }
    let mut broker = Broker::start(Kind::Kafka, &dir, Layout { release: plugin::RELEASE, ..layout(keys) })?;
    let address = broker.address();
    let mut history = Shape::SMALL.create(std::slice::from_ref(&address), TOPIC, &[broker.node().layout().node_id])?;
    let (mut start, mut ends, mut count) = (0, Vec::new(), 0);
    for (turn, kind) in [Kind::Kafka, Kind::Ottla, Kind::Kafka, Kind::Ottla].into_iter().enumerate() {
        if turn > 0 {
            broker = broker.stop()?.start(kind)?;
        }
        let mut take_turn = || {
            history.write_transactions(6 * MIB, Shape::SMALL.segment)?;
            Shape::SMALL.wait_until_tiered(&mut history)?;
            history.verify(start)?;
            for (level, is_committed) in [("read_uncommitted", false), ("read_committed", true)] {
                let isolation = format!("isolation.level={level}");
                let arguments = ["-C", "-t", TOPIC, "-o", "beginning", "-e", "-f", "%o\n", "-X", &isolation];
                let read = programs::kcat(&address, &arguments, b"")?.ok()?.lines().count();
                let expected = history.records_from(start, is_committed);
                ensure!(read == expected, "kcat read {read} records with {level}, not {expected}");
            }
            // Delete up to the middle of what the other broker wrote, once both have read all of it.
            if let [.., before, last] = ends[..] {
                start = history.batch_from(i64::midpoint(before, last))?;
                history.leader.call("records are deleted", |it, topic| admin::delete_records(it, topic, 0, start))?;
            }
            ends.push(history.end());
            let segments = settled(&address, &store, "the first segment has the log start", |all| {
                all.first().is_some_and(|first| (first.start..=first.end).contains(&start))
            })?;
            for it in &segments {
                let is_right =
                    if is_compressed { it.stored_bytes < it.bytes * 3 / 4 } else { it.stored_bytes == it.bytes };
                ensure!(is_right, "the object of this segment has the wrong size: {it:?}");
            }
            anyhow::Ok(segments.len())
        };
        count = take_turn().with_context(|| format!("turn {turn}, of {}", kind.name()))?;
    }
    broker.stop()?;
    Ok(format!("{} records in four turns; {count} segments are left", history.records_from(0, false)))
}
