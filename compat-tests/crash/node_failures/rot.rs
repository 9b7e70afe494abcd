//! Bits flip on every Ottla broker of a cluster under load, and `ottla partition verify` has them repaired.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId};
use seed::Dice;
use serde_json::Value;

use super::state::Partitions;
use super::{PARTITIONS, TOPIC, UnderLoad, power, under_load};
use crate::kit::broker::Kind;
use crate::kit::jars::Release;
use crate::kit::segments::segments;
use crate::kit::tools::Tools;
use crate::kit::{programs, topology};
use crate::raw::{admin, split_batches};
use crate::wait::eventually;

const BROKERS: [i32; 3] = [1, 2, 3];
/// A byte of a batch's base offset, length, leader epoch, CRC and records.
const FIELDS: [usize; 5] = [6, 10, 15, 18, 70];

/// Damages the same segments on brokers 1 and 2, and on broker 3 if that is Ottla. Otherwise the two lose the same
/// batches, so that only Apache Kafka has them. After the repair, each broker leads while Java's and librdkafka's
/// consumers read, and at last Apache Kafka does on the directory of broker 1.
///
/// # Errors
/// The damage is not reported or not repaired, a consumer misses a record, or the replicas differ in the end.
pub fn flip_and_verify(third: Kind, tools: &Tools, dir: &Path, rng: &mut Dice) -> Result<String> {
    let mut nodes = topology::under(Kind::Ottla, &[Kind::Ottla, Kind::Ottla, third], Release::default(), dir, false)?;
    // Without the scrubber, the repairs are the command's own work.
    nodes.configure(&BROKERS, &[("ottla.scrub.interval.ms", "0".to_owned())])?;
    nodes.start_nodes(&BROKERS)?;
    under_load(nodes, (None, BTreeMap::new()), rng, |cluster| {
        let damaged = if third == Kind::Ottla { [(1, 0), (2, 1), (3, 2)].as_slice() } else { &[(1, 0), (2, 0)] };
        cluster.wait_for_sealed_segments()?;
        damaged.iter().try_for_each(|(id, share)| cluster.flip_bits(*id, *share))?;
        cluster.verify_finds("repaired", damaged.len())?;
        cluster.verify_finds("whole", damaged.len())?;
        BROKERS.into_iter().try_for_each(|id| cluster.read_from(id, tools))?;

        cluster.nodes.stop(1)?;
        cluster.nodes.set_kind(1, Kind::Kafka);
        cluster.nodes.start_nodes(&[1])?;
        cluster.read_from(1, tools).context("with Apache Kafka on the repaired directory")
    })
}

impl UnderLoad<'_> {
    fn segment_files(&self, id: i32, partition: i32) -> Result<Vec<PathBuf>> {
        Ok(segments(&self.nodes.log_dir(id)?.join(format!("{TOPIC}-{partition}")))?.into_values().collect())
    }

    fn wait_for_sealed_segments(&self) -> Result<()> {
        self.wait_in_sync()?;
        power::roll_often(&mut self.connect_except(0)?)?;
        let has_rolled = |id| (0..PARTITIONS).all(|n| self.segment_files(id, n).is_ok_and(|files| files.len() > 2));
        self.wait_until("each replica has two sealed segments", 0, |_| BROKERS.into_iter().all(has_rolled)).map(drop)
    }

    /// Flips a bit in each of `FIELDS`, in the first segment of each partition. Different shares hit different batches.
    fn flip_bits(&mut self, id: i32, share: usize) -> Result<()> {
        for partition in 0..PARTITIONS {
            let path = self.segment_files(id, partition)?.into_iter().next().context("no segment")?;
            let (bytes, file) = (std::fs::read(&path)?, OpenOptions::new().write(true).open(&path)?);
            let ends = split_batches(&bytes).scan(0, |end, batch| {
                *end += batch.bytes.len();
                Some(*end)
            });
            for (start, field) in ends.skip(share * 4).step_by(BROKERS.len() * 4).zip(FIELDS) {
                let byte = bytes.get(start + field).context("the segment has too few batches")?;
                file.write_all_at(&[byte ^ (1 << self.rng.below(8))], (start + field) as u64)?;
            }
        }
        Ok(())
    }

    /// Checks that the command succeeds, and reports this state for all replicas on so many brokers.
    fn verify_finds(&self, state: &str, brokers: usize) -> Result<()> {
        let address = self.nodes.server(1)?.node.address();
        let printed =
            programs::ottla(&["partition", "verify", "--topic", TOPIC, "--json", "-b", &address], &[])?.ok()?;
        let report: Value = serde_json::from_str(&printed)?;
        let partitions = report["partitions"].as_array().context("no partitions")?;
        let replicas = partitions.iter().filter_map(|it| it["replicas"].as_array()).flatten();
        let count = replicas.filter(|it| it["state"] == state).count();
        ensure!(
            count == brokers * PARTITIONS as usize,
            "the replicas of {brokers} brokers should be {state}: {report}"
        );
        Ok(())
    }

    fn lead_all(&self, id: i32) -> Result<()> {
        self.wait_in_sync()?;
        let order: Vec<i32> = std::iter::once(id).chain(BROKERS.into_iter().filter(|it| *it != id)).collect();
        let replicas = Some(order.iter().copied().map(BrokerId).collect());
        let partition = ReassignablePartition::default().with_replicas(replicas);
        let partitions = (0..PARTITIONS).map(|n| partition.clone().with_partition_index(n)).collect();
        let topic = ReassignableTopic::default().with_name(admin::name(TOPIC)).with_partitions(partitions);
        let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
        self.connect_except(0)?.call(0, &request)?;
        let states = |all: &Partitions| Vec::from_iter(all.iter().filter(|it| it.0.0 == TOPIC).map(|it| it.1.clone()));
        self.wait_until("the broker is preferred", 0, |all| states(all).iter().all(|it| it.replicas == order))?;
        // The controller refuses to elect a restarted broker until the other brokers have reached it.
        let address = self.nodes.server(1)?.node.address();
        let elect = ["partition", "elect", "--topic", TOPIC, "-b", &address];
        eventually("the broker is elected", || programs::ottla(&elect, &[])?.ok())?;
        self.wait_until("the broker leads", 0, |all| states(all).iter().all(|it| it.leader == id)).map(drop)
    }

    /// Makes a broker the leader, and has both consumers read all that was acknowledged so far. Both check the CRCs.
    fn read_from(&self, id: i32, tools: &Tools) -> Result<()> {
        self.lead_all(id)?;
        let address = self.nodes.server(id)?.node.address();
        for (partition, acknowledged) in self.progress.iter().enumerate() {
            let count = acknowledged.load(Ordering::Acquire);
            let kcat = format!("-C -t {TOPIC} -p {partition} -o 0 -c {count} -X check.crcs=true -f Offset:%o\\n");
            let java = format!(
                "--bootstrap-server {address} --topic {TOPIC} --partition {partition} --offset 0 --max-messages {count} \
                 --timeout-ms 60000 --formatter-property print.offset=true --formatter-property print.value=false"
            );
            let kcat = programs::kcat(&address, &Vec::from_iter(kcat.split(' ')), &[])?.ok()?;
            let java =
                tools.run("org.apache.kafka.tools.consumer.ConsoleConsumer", &Vec::from_iter(java.split(' ')))?;
            for (client, printed) in [("librdkafka", kcat), ("Java", java.ok()?)] {
                let offsets =
                    printed.lines().filter_map(|line| line.strip_prefix("Offset:")?.trim().parse::<u64>().ok());
                ensure!(offsets.eq(0..count), "{client} misses records of {TOPIC}-{partition} on broker {id}");
            }
        }
        Ok(())
    }
}
