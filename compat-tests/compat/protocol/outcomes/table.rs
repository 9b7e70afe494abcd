//! The rows. Most values are those that tuning guides advise for throughput, latency, durability or large messages. The
//! others are the ends of a setting's range.

use super::counts::Count;
use super::row::Accident::{Cut, CutThenKill, Election, Outage, Pause, ProxyRestart};
use super::row::Controllers::{Combined, Separate};
use super::row::Load::{
    Aborts, Backlog, CatchUp, Commits, Compaction, Java, Librdkafka, Producers, Retention, SlowUploads,
    TransactionalIds,
};
use super::row::{Load, Row, row};
use crate::crash::power::disk::FileSystem;

const SMALL: Load = Backlog { kib: 1 << 10 };
const LARGE: Load = Backlog { kib: 5 << 10 };

pub fn rows() -> Vec<Row> {
    [
        consumers(),
        producers(),
        topics(),
        syncs(),
        cleanup(),
        replication(),
        real_clients(),
        accidents(),
        full_disks(),
        no_settings(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn consumers() -> Vec<Row> {
    vec![
        row("the defaults", LARGE),
        row("a minimum of 1 MiB", LARGE).consumer("fetch.min.bytes=1048576"),
        row("a minimum of 100 kB", LARGE).consumer("fetch.min.bytes=100000").partitions(6),
        row("a minimum as large as the response", SMALL)
            .consumer("fetch.min.bytes=131072 fetch.max.bytes=131072")
            .partitions(6),
        row("a minimum over many partitions", SMALL)
            .consumer("fetch.min.bytes=131072 max.partition.fetch.bytes=32768")
            .partitions(4),
        row("a minimum at the limit of the broker", SMALL)
            .consumer("fetch.min.bytes=131072")
            .broker("fetch.max.bytes=131072"),
        row("a minimum across segments", LARGE).consumer("fetch.min.bytes=1048576").topic("segment.bytes=1500000"),
        row("a minimum among aborts", Aborts)
            .consumer("isolation.level=read_committed fetch.min.bytes=65536 max.partition.fetch.bytes=65536")
            .broker("transaction.state.log.num.partitions=1"),
        row("fetches of 32 KiB", SMALL).consumer("max.partition.fetch.bytes=32768"),
        row("fetches of 2 GiB", LARGE).consumer("max.partition.fetch.bytes=2147483647 fetch.max.bytes=2147483647"),
        row("fetches below the batch size", SMALL).consumer("max.partition.fetch.bytes=1024").partitions(3),
        row("fetches without a wait", SMALL).consumer("fetch.max.wait.ms=0 fetch.min.bytes=262144"),
        row("small socket buffers", SMALL).broker("socket.send.buffer.bytes=32768 socket.receive.buffer.bytes=32768"),
    ]
}

fn producers() -> Vec<Row> {
    vec![
        row("no acknowledgements", SMALL).producer("acks=0").partitions(3),
        row("a batch for each record", Backlog { kib: 64 }).producer("batch.size=0 acks=1").record_bytes(100),
        row("large lz4 batches", SMALL).producer("batch.size=200000 compression.type=lz4 acks=1"),
        row("large gzip batches", SMALL).producer("batch.size=1000000 compression.type=gzip"),
        row("idempotent zstd batches", SMALL)
            .producer("batch.size=65536 compression.type=zstd enable.idempotence=true")
            .partitions(3),
        row("snappy batches", SMALL).producer("batch.size=32768 compression.type=snappy"),
        row("batches above the limit", Backlog { kib: 1_200 }).producer("batch.size=1048576"),
        row("records of 10 MiB", Backlog { kib: 30 << 10 })
            .record_bytes(10 << 20)
            .broker("message.max.bytes=15728640")
            .slow(),
        row("slow uploads", SlowUploads).record_bytes(20 << 20).topic("max.message.bytes=26214400").slow(),
        row("little memory for requests", LARGE)
            .producer("batch.size=1000000")
            .broker("queued.max.request.bytes=2097152 socket.request.max.bytes=2097152"),
    ]
}

fn topics() -> Vec<Row> {
    vec![
        row("a gzip topic", SMALL).topic("compression.type=gzip").producer("batch.size=200000"),
        row("a topic with the fastest gzip", SMALL).topic("compression.type=gzip compression.gzip.level=1"),
        row("a zstd topic", SMALL)
            .topic("compression.type=zstd compression.zstd.level=6")
            .producer("compression.type=lz4"),
        row("a snappy topic", SMALL).topic("compression.type=snappy"),
        row("an lz4 topic", SMALL).topic("compression.type=lz4"),
        row("a topic with the best lz4", SMALL)
            .topic("compression.type=lz4 compression.lz4.level=17")
            .differs(Count::KibKept, "`compression.lz4.level`"),
        row("an uncompressed topic", SMALL).topic("compression.type=uncompressed").producer("compression.type=zstd"),
        row("append times", SMALL).topic("message.timestamp.type=LogAppendTime").producer("compression.type=lz4"),
        row("a sparse index", SMALL).topic("index.interval.bytes=1048576").consumer("max.partition.fetch.bytes=65536"),
        row("a small index", SMALL).topic("segment.index.bytes=128"),
    ]
}

fn syncs() -> Vec<Row> {
    const EACH: &str = "log.flush.interval.messages=1";
    vec![
        row("synced writes", Producers).topic("flush.messages=1"),
        row("a sync for ten writes", Producers).topic("flush.messages=10").producer("acks=1"),
        row("syncs on three replicas", Producers).broker(EACH).replicas(3),
        row("synced commits", Commits).broker(EACH).broker("offsets.topic.num.partitions=1"),
        row("synced transactional ids", TransactionalIds).broker(EACH).broker("transaction.state.log.num.partitions=1"),
    ]
}

fn cleanup() -> Vec<Row> {
    let compaction = |name, keys, rounds| {
        row(name, Compaction { keys, rounds })
            .broker("log.cleaner.backoff.ms=100")
            .topic("segment.bytes=1048576 min.cleanable.dirty.ratio=0.01")
    };
    vec![
        compaction("eager compaction", 1_000, 5),
        compaction("compaction of zstd batches", 4_000, 5).producer("compression.type=zstd").slow(),
        compaction("compaction in many passes", 45_000, 12)
            .broker("log.cleaner.dedupe.buffer.size=1048577")
            .record_bytes(80)
            .slow(),
        // The first check comes half a minute after the start.
        row("retention by size", Retention { kib: 7 << 10 })
            .broker("log.retention.check.interval.ms=1000")
            .topic("segment.bytes=1048576")
            .slow(),
    ]
}

fn replication() -> Vec<Row> {
    let catch_up =
        |name| row(name, CatchUp { kib: 8 << 10 }).replicas(2).topic("min.insync.replicas=1").producer("acks=1").slow();
    vec![
        row("four fetchers", SMALL).replicas(3).partitions(8).broker("num.replica.fetchers=4"),
        row("followers without sessions", SMALL)
            .replicas(3)
            .partitions(3)
            .broker("max.incremental.fetch.session.cache.slots=0"),
        row("batches above the limit of followers", SMALL)
            .replicas(3)
            .partitions(3)
            .producer("batch.size=200000")
            .broker("replica.fetch.max.bytes=65536 replica.fetch.response.max.bytes=65536"),
        row("a minimum ISR above the replicas", SMALL).replicas(2).topic("min.insync.replicas=3"),
        catch_up("a follower with a large minimum")
            .broker("replica.fetch.min.bytes=1048576 replica.fetch.wait.max.ms=5000"),
        catch_up("a follower with large fetches")
            .broker("replica.fetch.max.bytes=10485760 replica.fetch.wait.max.ms=5000"),
    ]
}

fn real_clients() -> Vec<Row> {
    let java = |name| row(name, Java { kib: 16 << 10 }).broker("offsets.topic.num.partitions=1");
    let librdkafka = |name| row(name, Librdkafka { kib: 8 << 10 });
    vec![
        java("Java tuned for throughput")
            .producer("batch.size=200000 linger.ms=100 compression.type=lz4 acks=1")
            .consumer("fetch.min.bytes=1048576"),
        java("Java tuned for latency").producer("linger.ms=0 acks=1").consumer("group.protocol=consumer").slow(),
        java("Java tuned for durability")
            .topic("flush.messages=1")
            .producer("acks=all enable.idempotence=true max.in.flight.requests.per.connection=5")
            .consumer("isolation.level=read_committed enable.auto.commit=false")
            .slow(),
        librdkafka("librdkafka tuned for throughput")
            .producer("batch.size=200000 linger.ms=100 acks=1")
            .consumer("fetch.min.bytes=1048576"),
        librdkafka("librdkafka tuned for durability")
            .replicas(3)
            .topic("flush.messages=1")
            .producer("enable.idempotence=true compression.type=zstd")
            .slow(),
        librdkafka("librdkafka with little memory")
            .producer("batch.num.messages=10 linger.ms=0")
            .consumer("max.partition.fetch.bytes=65536 fetch.min.bytes=65536")
            .slow(),
    ]
}

/// Each accident meets each value of each setting.
fn accidents() -> Vec<Row> {
    const ONE: &str = "min.insync.replicas=1";
    const TWO: &str = "min.insync.replicas=2";
    let cases = [
        (Pause, "acks=1", 3, TWO, Combined),
        (Pause, "acks=1", 2, ONE, Separate),
        (Pause, "acks=-1", 3, ONE, Combined),
        (Cut, "acks=1", 3, TWO, Separate),
        (Cut, "acks=1", 2, ONE, Combined),
        (Cut, "acks=-1", 2, TWO, Combined),
        (Outage, "acks=-1", 3, ONE, Combined),
        (Outage, "acks=-1", 3, TWO, Separate),
        (Outage, "acks=1", 2, ONE, Combined),
    ];
    let rows = cases.map(|(accident, acks, replicas, min_isr, controllers)| {
        let name =
            format!("one {accident:?} with {acks}, {replicas} replicas, {min_isr} and {controllers:?} controllers");
        row(&name.to_lowercase(), Load::Stream(accident, controllers))
            .producer(acks)
            .replicas(replicas)
            .topic(min_isr)
            .slow()
    });
    let mut rows = Vec::from(rows);
    rows.extend([
        row("a broken link, and then the leader's death", Load::Stream(CutThenKill, Separate))
            .replicas(2)
            .topic("min.insync.replicas=1 unclean.leader.election.enable=true")
            .slow(),
        row("a proxy's restart", Load::Stream(ProxyRestart, Separate)).producer("acks=1").replicas(3).slow(),
        row("a healthy partition without a quorum", Load::LostQuorum).replicas(2).slow(),
        row("two brokers that are cut off together", Load::CutOffTogether).replicas(3).topic(TWO).slow(),
        row("a follower that pauses without a quorum", Load::PauseWithoutQuorum).replicas(3).topic(TWO).slow(),
        row("a follower that stops without a quorum", Load::StopWithoutQuorum).replicas(3).topic(TWO).slow(),
    ]);
    rows
}

fn no_settings() -> Vec<Row> {
    let bare = |name: &str, load| row(&format!("{name}, with no settings"), load).no_settings().slow();
    vec![
        bare("a power cut on the only node", Load::PowerCut),
        bare("the loss of one of three brokers", Load::LostBroker).replicas(3),
        bare("an election beside acks=1", Load::Stream(Election, Separate)).replicas(3).producer("acks=1"),
        // One setting shortens the wait for the expiry. Without the other, a single Kafka node has no groups.
        bare("a group that rests for eight days", Load::RestingGroup)
            .broker("offsets.retention.check.interval.ms=500 offsets.topic.replication.factor=1")
            .topic("retention.ms=2592000000"),
    ]
}

fn full_disks() -> Vec<Row> {
    let mut rows = Vec::new();
    for disk in [FileSystem::Ext4, FileSystem::Xfs] {
        let on_disk = |topic: &str, rounds| {
            let name = format!("a {topic} topic on a nearly full {} disk", disk.text());
            row(&name, Load::NearlyFull { disk, rounds }).record_bytes(128 << 10).slow()
        };
        rows.push(on_disk("plain", 12).partitions(32));
        rows.push(
            on_disk("compacted", 24)
                .topic("cleanup.policy=compact segment.bytes=16777216 file.delete.delay.ms=0")
                .broker("log.cleaner.backoff.ms=200"),
        );
    }
    rows
}
