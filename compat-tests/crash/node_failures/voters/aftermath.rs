//! What must work after a procedure has changed a voter. The harm of a change often shows only once that voter leads.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::{BrokerId, CreateTopicsRequest, MetadataRequest};

use super::stage::{ENTRY_BROKER, SPARE, Stage, VICTIM};
use crate::raw::{admin, batch, frames};

const TOPIC_ALREADY_EXISTS: i16 = 36;
/// A busy machine may cause an election of its own, after which the round is repeated.
const ROUNDS: usize = 5;

/// The only partition of each topic, as a broker describes it.
type Partitions = BTreeMap<String, MetadataResponsePartition>;

impl Stage {
    /// Lets a voter lead, and has the cluster work and survive a broker's death under it.
    pub fn check_under(&mut self, voter: i32, procedure: &str) -> Result<()> {
        let mut rounds = || {
            for _ in 0..ROUNDS {
                let epoch = self.elect(voter)?;
                self.fail_over(voter)?;
                if self.leader()? == (voter, epoch) {
                    return Ok(());
                }
            }
            anyhow::bail!("it did not stay the leader")
        };
        rounds().with_context(|| format!("under controller {voter}, after {procedure}"))
    }

    /// Returns the active controller and its epoch.
    pub fn leader(&self) -> Result<(i32, i32)> {
        let quorum = self.eventually("a controller is active", || self.quorum())?;
        Ok((quorum.leader_id.0, quorum.leader_epoch))
    }

    /// Pauses each leader until `voter` is elected, so that no broker restarts. Returns the epoch.
    fn elect(&self, voter: i32) -> Result<i32> {
        for _ in 0..20 {
            self.settle()?;
            let (leader, epoch) = self.leader()?;
            if leader == voter {
                return Ok(epoch);
            }
            self.process(leader)?.pause();
            let replaced = self.eventually("another controller is active", || {
                ensure!(self.quorum()?.leader_id.0 != leader, "controller {leader} is");
                Ok(())
            });
            self.process(leader)?.resume();
            replaced?;
        }
        anyhow::bail!("it is never elected")
    }

    /// Creates a topic, kills its leader, writes to the next one, and brings the dead broker back.
    fn fail_over(&mut self, voter: i32) -> Result<()> {
        let brokers = self.brokers();
        let successor =
            [voter, SPARE].into_iter().find(|id| brokers.contains(id)).context("there is no third broker")?;
        let topic = format!("topic-{}", self.partitions(ENTRY_BROKER)?.len());
        self.eventually(&format!("{topic} is created"), || self.create(&topic, [VICTIM, successor, ENTRY_BROKER]))?;
        self.settle()?;
        self.take_process(VICTIM)?.kill();
        for acks in [1, -1] {
            self.eventually(&format!("{topic} takes a write with acks={acks}"), || self.write(&topic, acks))?;
        }
        self.start(VICTIM)?;
        self.settle()
    }

    fn create(&self, topic: &str, replicas: [i32; 3]) -> Result<()> {
        let assignment = CreatableReplicaAssignment::default().with_broker_ids(replicas.map(BrokerId).to_vec());
        let topic = CreatableTopic::default()
            .with_name(admin::name(topic))
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments(vec![assignment]);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(4_000);
        let results = self.connect(ENTRY_BROKER)?.call(5, &request)?.topics;
        ensure!(results.iter().all(|it| matches!(it.error_code, 0 | TOPIC_ALREADY_EXISTS)), "{results:?}");
        Ok(())
    }

    fn write(&self, topic: &str, acks: i16) -> Result<()> {
        let leader = self.partitions(ENTRY_BROKER)?.get(topic).context("the topic is unknown")?.leader_id.0;
        let records = batch::batch([&b"value"[..]], None, 1_700_000_000_000)?;
        let response = self.connect(leader)?.exchange(frames::produce(topic, acks, &[(0, &records[..])])?)?;
        let results = frames::decode_produce(response)?.1;
        ensure!(matches!(results[..], [(_, 0, _)]), "broker {leader} answers {results:?}");
        Ok(())
    }

    /// Fails unless the broker lists all brokers that run.
    fn partitions(&self, broker: i32) -> Result<Partitions> {
        let response = self.connect(broker)?.call(12, &MetadataRequest::default().with_topics(None))?;
        let listed = Vec::from_iter(response.brokers.iter().map(|it| it.node_id.0));
        ensure!(self.brokers().iter().all(|id| listed.contains(id)), "broker {broker} lists the brokers {listed:?}");
        let mut partitions = Partitions::new();
        for topic in response.topics {
            let name = topic.name.context("a topic has no name")?.to_string();
            partitions.insert(name, topic.partitions.into_iter().next().context("a topic has no partition")?);
        }
        Ok(partitions)
    }

    /// Waits until all voters and replicas are in sync, and all brokers give the same Metadata, with equal leader epochs.
    pub fn settle(&self) -> Result<()> {
        let mut first_seen = None;
        self.eventually("the cluster has settled", || {
            let quorum = self.quorum()?;
            // A voter that has just been restarted looks caught up until it has answered again.
            let since = *first_seen.get_or_insert(quorum.current_voters.iter().map(|it| it.last_fetch_timestamp).max());
            for voter in &quorum.current_voters {
                ensure!(Some(voter.last_caught_up_timestamp) > since, "a voter is behind: {voter:?}");
            }
            let expected = self.partitions(ENTRY_BROKER)?;
            for (topic, partition) in &expected {
                ensure!(partition.isr_nodes.len() == partition.replica_nodes.len(), "{topic} is {partition:?}");
            }
            for broker in self.brokers() {
                let found = self.partitions(broker)?;
                ensure!(found == expected, "broker {broker} has {found:?}, and broker {ENTRY_BROKER} has {expected:?}");
            }
            Ok(())
        })
    }
}
