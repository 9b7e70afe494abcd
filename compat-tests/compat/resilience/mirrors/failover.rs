//! The source dies under load, with a transaction open, and with a producer id that the copy has given out too.

use anyhow::{Context, Result, anyhow, ensure};

use super::logs::{ABORT, END_OF_MIRROR, Log};
use super::source::Source;
use super::{ottla, start_destination};
use crate::compat::harness::Harness;
use crate::kit::jars::Release;
use crate::kit::{Cluster, Kind, programs, stopwatch};
use crate::pause;
use crate::raw::leader::{self, LATEST, Leader};
use crate::raw::record::{BatchOptions, Codec, NewRecord};
use crate::raw::transaction::TransactionalProducer;
use crate::raw::{Connection, Producer, admin, batch};
use crate::wait::eventually;

const TOPIC: &str = "events";
const PARTITION: &str = "events-0";
/// The offset up to which the copy has got when the source is killed, at least.
const COPIED: i64 = 200;

pub fn run(harness: &Harness, name: &str, release: Release) -> Result<String> {
    let dir = harness.folder(name)?;
    let (source, cluster) = (Source::start(release, &dir)?, start_destination(&dir)?);
    let (new, addresses) = (cluster.addresses(), cluster.address_list());
    let (id, epoch) = admin::producer_id(&mut Connection::open(&addresses[0])?)?;
    let twin = Producer { id, epoch, sequence: 0 };
    let connection = &mut Connection::open(&source.broker.address())?;
    write_history(connection, twin)?;
    source.mirror_to(&cluster)?;
    eventually("the topic is copied", || Log::read(cluster.nodes()[0], PARTITION))?;
    let mut copy = Leader::create(&addresses, TOPIC, &crate::kit::cluster::IDS, &[])?;
    kill_under_load(&source, connection, &mut copy)?;

    ottla(&new, "mirror failover old --max-wait 45s")?;
    let (original, mut loaded) = (Log::read(source.broker.node(), PARTITION)?, 0);
    for node in cluster.nodes() {
        let mut log = eventually("the replica has the end of the mirror", || {
            let mut log = Log::read(node, PARTITION)?;
            ensure!(log.strip(END_OF_MIRROR)? > 0, "it ends at {}", log.end());
            Ok(log)
        })?;
        ensure!(log.strip(ABORT)? == 1, "the open transaction should be aborted once");
        ensure!(log.end() >= COPIED, "the copy has shrunk to {}", log.end());
        log.check_prefix_of(&original).context("the copy is no prefix of the source")?;
        loaded = log.records()?.values().filter(|it| it.value.as_deref() == Some(b"load")).count();
    }

    // The replicas must not find the source's producers again when they recover.
    let _cluster = Cluster::start_on(Kind::Ottla, cluster.end(false)?)?;
    let bytes = one_record("new twin", Some(twin))?;
    copy.call("the copy takes records", |connection, topic| leader::produce(connection, topic, &bytes))?;
    for setting in ["enable.idempotence=true", "transactional.id=writer"] {
        programs::kcat(&new, &["-P", "-t", TOPIC, "-m", "50", "-X", setting], b"new\n")?.ok()?;
    }
    let expected = format!("old twin\ncommitted\n{}new twin\nnew\nnew\n", "load\n".repeat(loaded));
    eventually("a read_committed consumer gets all", || {
        let read =
            programs::kcat(&new, &["-C", "-t", TOPIC, "-e", "-X", "isolation.level=read_committed"], b"")?.ok()?;
        ensure!(read == expected, "it gets {read:?}");
        Ok(())
    })?;
    Ok(format!("the copy is a prefix with {loaded} records behind an open transaction; new records are stored"))
}

fn one_record(value: &str, producer: Option<Producer>) -> Result<Vec<u8>> {
    batch([value.as_bytes()], producer, i64::try_from(stopwatch::now_ms())?)
}

fn write_history(connection: &mut Connection, twin: Producer) -> Result<()> {
    admin::create(connection, TOPIC, 1)?;
    // The transactional producer must get another id.
    while admin::producer_id(connection)?.0 < twin.id {}
    leader::produce(connection, TOPIC, &one_record("old twin", Some(twin))?)?;
    let mut producer = TransactionalProducer::new(connection, "writer")?;
    let timestamp = i64::try_from(stopwatch::now_ms())?;
    for (value, commits) in [("aborted", Some(false)), ("committed", Some(true)), ("open", None)] {
        let record = NewRecord { timestamp, key: Vec::new(), value: Some(value.into()) };
        let options = BatchOptions { codec: Codec::Lz4, producer: None, is_transactional: true };
        producer.write(connection, TOPIC, &[record], options)?;
        if let Some(commits) = commits {
            producer.end(connection, commits)?;
        }
    }
    Ok(())
}

fn kill_under_load(source: &Source, connection: &mut Connection, copy: &mut Leader) -> Result<()> {
    let bytes = one_record("load", None)?;
    std::thread::scope(|scope| {
        let load = scope.spawn(|| {
            while leader::produce(connection, TOPIC, &bytes).is_ok() {
                pause::short();
            }
        });
        let copied = copy.call("the copy follows the load", |connection, topic| {
            let end = leader::list_offset(connection, topic, LATEST)?;
            ensure!(end >= COPIED, "it ends at {end}");
            Ok(())
        });
        source.broker.process().kill();
        load.join().map_err(|_| anyhow!("the producer panicked")).and(copied)
    })
}
