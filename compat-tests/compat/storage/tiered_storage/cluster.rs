//! Brokers that share a store: leadership moves between them, and a replaced one starts from the tier.

use anyhow::{Context, Result, ensure};

use super::accounts::settled_after_failures;
use super::history::History;
use super::{MIB, Shape, broker_keys};
use crate::compat::harness::Harness;
use crate::kit::jars::Release;
use crate::kit::remote_store::{Folder, plugin};
use crate::kit::{Cluster, Kind, segments, topology};
use crate::raw::leader::{self, EARLIEST_PENDING_UPLOAD};
use crate::raw::{Producer, admin};
use crate::wait::eventually;

const TOPIC: &str = "shared";
const ALL: [i32; 3] = [1, 2, 3];
const CONTROLLER: i32 = 4;

/// Broker 1 is Apache Kafka. Leadership moves both ways, and each kind is replaced while the other leads.
pub fn mixed(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let store = Folder(dir.join("store"));
    let mut nodes =
        topology::under(Kind::Ottla, &[Kind::Kafka, Kind::Ottla, Kind::Ottla], plugin::RELEASE, &dir, false)?;
    nodes.configure(&ALL, &broker_keys(plugin::keys(&store, 200_000)?))?;
    start(&mut nodes)?;
    let mut history = Shape::SMALL.create(&nodes.address_list(), TOPIC, &ALL)?;
    let first = Idempotent::write(&mut history)?;
    for id in [1, 2, 3, 1] {
        history.leader.move_to(id)?;
        history.write_transactions(4 * MIB, Shape::SMALL.segment)?;
        Shape::SMALL.wait_until_tiered(&mut history)?;
        history.verify(0).with_context(|| format!("led by broker {id}"))?;
    }
    // A new Apache Kafka broker deletes the producer snapshot that it has downloaded, before it reads it
    // (`truncateFullyAndReloadSnapshots`). So it comes last, behind a segment without transactions, and gets no retry.
    for (id, retried) in [(2, Some(&first)), (1, None)] {
        replace(&mut nodes, &mut history, id)?;
        lead(&mut history, retried, id, Shape::SMALL).with_context(|| format!("led by the new broker {id}"))?;
    }
    let segments = settled_after_failures(&nodes.server(2)?.node.address(), &store)?;
    nodes.check_health()?;
    Ok(format!("{} segments, from six leaders", segments.len()))
}

/// A new broker copies its leader's local log, or with KIP-1023 only what is not in the store.
pub fn replaced(harness: &Harness, name: &str) -> Result<String> {
    let (dir, shape) = (harness.folder(name)?, Shape { segment: MIB, local: 4 * MIB });
    let store = Folder(dir.join("store"));
    let mut nodes = topology::under(Kind::Ottla, &[Kind::Ottla; 3], Release::Judge, &dir, false)?;
    nodes.configure(&ALL, &broker_keys(vec![("ottla.remote.storage.url", format!("file://{}", store.0.display()))]))?;
    nodes.configure(&[3], &[("follower.fetch.last.tiered.offset.enable", "true".to_owned())])?;
    start(&mut nodes)?;
    let mut history = shape.create(&nodes.address_list(), TOPIC, &ALL)?;
    let first = Idempotent::write(&mut history)?;
    history.write_transactions(12 * MIB, shape.segment)?;
    let mut copied = Vec::new();
    for id in [2, 3] {
        let partition = |id| anyhow::Ok(nodes.log_dir(id)?.join(format!("{TOPIC}-0")));
        let (of_leader, of_follower) = (partition(id - 1)?, partition(id)?);
        shape.wait_until_tiered(&mut history)?;
        let pending = eventually("all sealed segments are copied", || {
            let pending = history.leader.offset(EARLIEST_PENDING_UPLOAD)?;
            ensure!(pending == segments::active_base(&of_leader)?, "copies end at {pending}");
            Ok(pending)
        })?;
        replace(&mut nodes, &mut history, id)?;
        let base = segments::segments(&of_follower)?.into_keys().next().context("no segment")?;
        let is_right = if id == 3 { base == pending } else { 0 < base && base < pending };
        ensure!(is_right, "the new broker {id} starts at {base}, and the store ends before {pending}");
        copied.push(history.end() - base);
        lead(&mut history, Some(&first), id, shape).with_context(|| format!("led by the new broker {id}"))?;
    }
    settled_after_failures(&nodes.server(1)?.node.address(), &store)?;
    nodes.check_health()?;
    Ok(format!("of {} offsets, the new brokers copied {copied:?}", history.end()))
}

fn start(nodes: &mut Cluster) -> Result<()> {
    nodes.configure(&[CONTROLLER], &[("remote.log.storage.system.enable", "true".to_owned())])?;
    nodes.start_nodes(&ALL)
}

/// Replaces a follower by a broker with the same id and an empty disk, and waits until that is in sync.
fn replace(nodes: &mut Cluster, history: &mut History, id: i32) -> Result<()> {
    nodes.stop(id)?;
    history.leader.wait_for_isr(&ALL.into_iter().filter(|it| *it != id).collect::<Vec<_>>())?;
    std::fs::remove_dir_all(nodes.log_dir(id)?)?;
    nodes.start_nodes(&[id])?;
    history.leader.wait_for_isr(&ALL)
}

fn lead(history: &mut History, retried: Option<&Idempotent>, id: i32, shape: Shape) -> Result<()> {
    history.leader.move_to(id)?;
    if let Some(Idempotent { offset, batch }) = retried {
        let again = history.leader.call("a retry is acknowledged", |it, topic| leader::produce(it, topic, batch))?;
        ensure!(again == *offset, "a retry of the batch at {offset} was written at {again}");
    }
    history.write(3 * MIB)?;
    shape.wait_until_tiered(history)?;
    history.verify(0)
}

/// The only batch of an idempotent producer. A new broker knows of it only from a producer snapshot in the store.
struct Idempotent {
    offset: i64,
    batch: Vec<u8>,
}

impl Idempotent {
    fn write(history: &mut History) -> Result<Self> {
        let (id, epoch) = history.leader.call("there is a producer id", |it, _| admin::producer_id(it))?;
        let (offset, batch) = history.write_batch(Some(Producer { id, epoch, sequence: 0 }))?;
        Ok(Self { offset, batch })
    }
}
