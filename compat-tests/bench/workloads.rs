//! The list of workloads. Each yields some lines of the sheet, and a section of the reference page.

use std::path::Path;

use anyhow::{Result, ensure};

use super::contender::{Contender, Running};
use super::plan::Plan;
use super::sheet::Sheet;
use super::three::Three;
use super::{
    administration, aged, beside, cleaning, codecs, connections, copies, crowd, durable, encrypted, hung, idle,
    java_tools, large_host, load, mirror, neighbours, replicated, share_groups, sizing, small_batches, stall, start,
    steady, sustained, throttled, transactions, wide,
};

pub struct Workload {
    /// What `--only` selects it by.
    pub name: &'static str,
    /// The estimated time for Ottla and Apache Kafka together, on two cores, with the default options.
    pub minutes: u64,
    pub brokers: Brokers,
    /// Its description on the reference page.
    pub about: &'static str,
}

/// Where a workload runs. Neighbours in [`ALL`] share a cluster or a node, so that less of its code is cold for each.
#[derive(Clone, Copy)]
pub enum Brokers {
    Cluster(fn(&Three, &Path, &Plan, &mut Sheet) -> Result<()>),
    Node(fn(&Running, &Plan, &mut Sheet) -> Result<()>),
    /// It starts those of all contenders itself, in the folder.
    Own(fn(&Path, &Plan, &[Contender], &mut Sheet) -> Result<()>),
}

pub static ALL: [Workload; 34] = [
    Workload {
        name: "steady-plain",
        minutes: 7,
        brokers: Brokers::Cluster(steady::plain),
        about: "Three nodes have a topic of 48 partitions with three replicas. `kafka-producer-perf-test` sends it\n\
                5,000 JSON records of about 400 bytes a second, with acks=all and lz4. `kafka-consumer-perf-test`\n\
                reads them at the tail, as a group. The nodes have racks and `RackAwareReplicaSelector`. CPU is that\n\
                of all three. The *floor* is measured beside each broker: three threads pass as many batches of the\n\
                same size through sockets and append them to files, and do nothing else.",
    },
    Workload {
        name: "idle",
        minutes: 2,
        brokers: Brokers::Cluster(idle::cluster),
        about: "The nodes of `steady-plain`, with 48 partitions and no client. The figures are sums of all three.",
    },
    Workload {
        name: "steady-latency",
        minutes: 4,
        brokers: Brokers::Cluster(steady::latency),
        about: "The load of `steady-plain` with `linger.ms=0`, from a Java producer and a consumer in one process.\n\
                Latency is the time from when a record was due to be sent until the consumer has it.",
    },
    Workload {
        name: "steady-keyed",
        minutes: 6,
        brokers: Brokers::Cluster(steady::keyed),
        about: "The records of `steady-plain` with random keys, from 50 Java producers to 1,000 partitions, and a\n\
                group at the tail. Nearly every record is a batch and a request of its own, so the rate is lower.",
    },
    Workload {
        name: "small-batches",
        minutes: 3,
        brokers: Brokers::Cluster(small_batches::at_full_speed),
        about: "48 connections each write to one partition with three replicas, as fast as they can: one record of\n\
                100 bytes in each request, with acks=all and one request in flight. Nobody reads.",
    },
    Workload {
        name: "steady-tls",
        minutes: 9,
        brokers: Brokers::Own(steady::over_tls),
        about: "The load of `steady-plain` on a new cluster, with TLS for the clients and for replication.",
    },
    Workload {
        name: "replicated",
        minutes: 8,
        brokers: Brokers::Own(replicated::rounds),
        about: "The writes of `load` go to a new cluster of three nodes, first with three replicas and then with one.\n\
                CPU is that of all three nodes, for a GiB that the clients send. Nobody reads.",
    },
    Workload {
        name: "tools",
        minutes: 12,
        brokers: Brokers::Node(java_tools::at_full_speed),
        about: "Kafka's load generators run at full speed with their default settings, records of 1 KiB, and one\n\
                partition on one node. Each round starts the tool anew, and the tool limits the rate.",
    },
    Workload {
        name: "load",
        minutes: 5,
        brokers: Brokers::Node(load::throughput),
        about: "A client that does no other work writes batches of 64 KiB to 12 partitions on one node, with\n\
                acks=all and five requests in flight. Then it reads them from the page cache.",
    },
    Workload {
        name: "latency",
        minutes: 3,
        brokers: Brokers::Node(load::latency),
        about: "Each millisecond, 20 records of 1 KiB are written to one partition on one node, with acks=all.\n\
                Latency is the time from when they were due to be sent until the response.",
    },
    Workload {
        name: "beside-reader",
        minutes: 3,
        brokers: Brokers::Node(beside::cold_reader),
        about: "The writes of `latency`, while another client reads 100 MB/s from the disk.",
    },
    Workload {
        name: "beside-flood",
        minutes: 4,
        brokers: Brokers::Node(beside::flood),
        about: "The writes of `latency`, while another client floods the disk: it writes 128 MiB at full speed, syncs\n\
                all files, and starts again, at 250 MB/s on average. A round has at least 10 seconds.",
    },
    Workload {
        name: "throttled",
        minutes: 3,
        brokers: Brokers::Node(throttled::quiet_client),
        about: "A client writes 200 records a second, alone and then while another client exceeds its quota.",
    },
    Workload {
        name: "sustained",
        minutes: 3,
        brokers: Brokers::Node(sustained::with_full_memory),
        about: "The writes of `load`, until they are on the disk, with only 1 GiB left for the page cache. In a\n\
                virtual machine, the first use of a page can cost more than all else in an append. Only this\n\
                workload is free of that.",
    },
    Workload {
        name: "codecs",
        minutes: 11,
        brokers: Brokers::Node(codecs::at_full_speed),
        about: "A client writes compressed batches of JSON records to four partitions on one node, with acks=all and\n\
                five requests in flight. A batch's size is that after compression. MB and GiB are those before it.",
    },
    Workload {
        name: "transactions",
        minutes: 5,
        brokers: Brokers::Node(transactions::at_full_speed),
        about: "16 producers commit transactions on one node, as fast as they can. Each transaction writes 1 KiB to\n\
                two partitions, with transaction version 2. Nobody reads.",
    },
    Workload {
        name: "share-groups",
        minutes: 4,
        brokers: Brokers::Node(share_groups::at_full_speed),
        about: "A new share group works off a backlog of records of 100 bytes on one node. Each of its four members\n\
                has one partition, fetches 500 records at a time, and accepts them with its next fetch.",
    },
    Workload {
        name: "durable",
        minutes: 13,
        brokers: Brokers::Own(durable::rounds),
        about: "A new node of Ottla has its default settings, so it syncs before it answers acks=all. Kafka has its\n\
                default, which does not sync, and then `flush.messages=1` for all topics. Ottla is measured once for\n\
                both rows. *Batches* have 16 KiB, one for each partition in a request, with five requests in flight.\n\
                *One record* has 100 bytes, and its time is the mean. *Transactions* are those of `transactions`.",
    },
    Workload {
        name: "administration",
        minutes: 8,
        brokers: Brokers::Own(administration::rounds),
        about: "A new node has 4,500 empty topics with one partition each. A client asks about all of them, one request\n\
                at a time. The figures are the mean time and the CPU for one request.",
    },
    Workload {
        name: "tls",
        minutes: 5,
        brokers: Brokers::Own(encrypted::rounds),
        about: "The writes and reads of `load` on a new node, over TLS 1.3 with AES-256-GCM.",
    },
    Workload {
        name: "compaction",
        minutes: 5,
        brokers: Brokers::Own(cleaning::rounds),
        about: "A new node compacts one segment with four million uncompressed records of 100 bytes. Their keys are\n\
                random, and about half of the records remain. The time runs from the change of `cleanup.policy` until\n\
                the segment is replaced.",
    },
    Workload {
        name: "neighbours",
        minutes: 7,
        brokers: Brokers::Own(neighbours::rounds),
        about: "Each millisecond, a record of 1 KiB is written to one node. Another client sends 20 requests a second,\n\
                each with 16 gzip batches of 80 kB of JSON. Then one makes 100 TLS handshakes a second, with RSA-2048.\n\
                It needs `openssl` and `python3`.",
    },
    Workload {
        name: "mirror",
        minutes: 11,
        brokers: Brokers::Own(mirror::rounds),
        about: "A node copies from a broker of Kafka. The column *Kafka* is a broker with MirrorMaker 2 of 4.3.1\n\
                (two tasks, batches of 512 KiB), and has the CPU of both. The backlog builds up while the copying is\n\
                paused. Lag is the time from sending a record to the source until a consumer of the copy has it.",
    },
    Workload {
        name: "copy",
        minutes: 4,
        brokers: Brokers::Own(copies::rounds),
        about: "A new node has JSON records in four partitions, in lz4 batches of 16 KiB. `ottla topic copy` and\n\
                `kcat -C | kcat -P -z lz4` each copy them to another topic of that node, and `ottla topic backup` saves\n\
                them. The column *Kafka* has the same tools with a broker of Kafka. It needs `kcat`.",
    },
    Workload {
        name: "stall",
        minutes: 6,
        brokers: Brokers::Own(stall::rounds),
        about: "One of a node's two disks is frozen. A producer, a consumer and a group member use the other. Four\n\
                stalled producers leave some of Kafka's eight request threads free; sixteen do not.",
    },
    Workload {
        name: "start",
        minutes: 3,
        brokers: Brokers::Own(start::rounds),
        about: "One node starts on an empty directory, and then twice with 200 partitions, until each of them is\n\
                served.",
    },
    Workload {
        name: "wide",
        minutes: 6,
        brokers: Brokers::Own(wide::rounds),
        about: "In a new cluster of three nodes, the one with the active controller gets SIGKILL, and is started\n\
                again.",
    },
    Workload {
        name: "hung",
        minutes: 8,
        brokers: Brokers::Own(hung::rounds),
        about: "In a new cluster of three nodes, one gets SIGSTOP. The client retries at the other two every 100 ms.",
    },
    Workload {
        name: "aged",
        minutes: 8,
        brokers: Brokers::Own(aged::rounds),
        about: "In a new cluster of three nodes, a group commits 30 offsets as often as it would in two days. \
                Its coordinator is killed 25 seconds later.",
    },
    Workload {
        name: "connections",
        minutes: 2,
        brokers: Brokers::Own(connections::rounds),
        about: "Each connection to a new node writes one record and stays open.",
    },
    Workload {
        name: "large-host",
        minutes: 6,
        brokers: Brokers::Own(large_host::rounds),
        about: "A preloaded library shows a new node 2 or 64 processors, unless a CPU quota is lower. For 20 seconds,\n\
                50 clients each write 10 records a second, and one sends two gzip requests of `neighbours` a second.",
    },
    Workload {
        name: "sizing",
        minutes: 4,
        brokers: Brokers::Own(sizing::rounds),
        about: "What one more item adds to the memory of a node. Kafka is left out: the size of its process shows\n\
                what its garbage collector does.",
    },
    Workload {
        name: "crowd-10k",
        minutes: 2,
        brokers: Brokers::Own(crowd::ten_thousand),
        about: "Three nodes of Ottla each have a replica of every partition. Their files are in `/dev/shm`, so the\n\
                table shows what the processors limit.",
    },
    Workload {
        name: "crowd-100k",
        minutes: 5,
        brokers: Brokers::Own(crowd::hundred_thousand),
        about: "The same with ten times the partitions, in one round.",
    },
];

/// Returns the workloads whose names start with one of `prefixes`; all if there is none.
///
/// # Errors
/// A prefix matches no workload.
pub fn select(prefixes: &[String]) -> Result<Vec<&'static Workload>> {
    let names: Vec<&str> = ALL.iter().map(|workload| workload.name).collect();
    for prefix in prefixes {
        let is_known = names.iter().any(|name| name.starts_with(prefix));
        ensure!(is_known, "--only {prefix} matches no workload; the workloads are {}", names.join(", "));
    }
    let is_wanted = |name: &str| prefixes.is_empty() || prefixes.iter().any(|prefix| name.starts_with(prefix));
    Ok(ALL.iter().filter(|workload| is_wanted(workload.name)).collect())
}

impl Workload {
    pub fn shares_brokers_with(&self, other: &Self) -> bool {
        matches!(
            (self.brokers, other.brokers),
            (Brokers::Cluster(_), Brokers::Cluster(_)) | (Brokers::Node(_), Brokers::Node(_))
        )
    }
}
