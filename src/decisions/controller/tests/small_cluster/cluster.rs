//! One state of the search: three brokers, the metadata, and what clients have been told.

use std::fmt;
use std::rc::Rc;

use model::{LeaderEpoch, NodeId, Offset};
use replication::leader::{FollowerFetch, Leader};

use super::Bounds;
use super::log::Log;
use super::metadata::Metadata;
use super::steps::{Exit, Loss};
use crate::recovery::Memory;

/// The index of a broker.
pub(super) type Id = usize;
pub(super) const BROKERS: [Id; 3] = [0, 1, 2];

pub(super) fn node(id: Id) -> NodeId {
    NodeId(id as i32 + 1)
}

#[derive(Clone)]
pub(super) struct Cluster {
    /// What may still happen.
    pub(super) left: Bounds,
    /// Every broker that runs knows the latest metadata.
    pub(super) metadata: Rc<Metadata>,
    pub(super) brokers: [Broker; 3],
    /// The leader, if its broker runs.
    pub(super) leading: Option<Rc<Leading>>,
    /// The log with which the search began. It is synced, and in the checkpoints.
    pub(super) backup: Rc<Log>,
    /// The records that a leader's high watermark has passed.
    pub(super) committed: Vec<(Offset, LeaderEpoch)>,
    /// The highest offset that DeleteRecords has named, or at which a mirror's source has started.
    pub(super) trimmed: Offset,
    /// The highest offset for which DeleteRecords has succeeded.
    pub(super) deleted: Offset,
    /// True after [`Loss::RolledBack`].
    pub(super) has_hidden_loss: bool,
}

#[derive(Clone, Default)]
pub(super) struct Broker {
    pub(super) log: Rc<Log>,
    /// How its process has ended, while it is down.
    pub(super) exit: Option<Exit>,
    /// The worst way in which it has ended since it was last in a working ISR.
    pub(super) worst_exit: Option<Exit>,
    /// What it has lost since then.
    pub(super) loss: Option<Loss>,
}

#[derive(Clone)]
pub(super) struct Leading {
    pub(super) id: Id,
    pub(super) leader: Leader,
    /// The last fetch of each follower, which stands for its progress in a fingerprint.
    pub(super) fetches: [Option<FollowerFetch>; 3],
    /// True while a DeleteRecords request waits.
    pub(super) is_deleting: bool,
}

impl Cluster {
    pub(super) fn new(bounds: Bounds) -> Self {
        let mut cluster = Self {
            left: bounds,
            metadata: Metadata::new(bounds),
            brokers: Default::default(),
            leading: None,
            backup: Rc::default(),
            committed: Vec::new(),
            trimmed: Offset(0),
            deleted: Offset(0),
            has_hidden_loss: false,
        };
        cluster.take_roles();
        if bounds.has_first_record {
            cluster.write();
            for _ in 0..3 {
                cluster.calm();
            }
            cluster.backup = cluster.brokers[1].log.clone();
        }
        cluster
    }

    /// Returns the brokers that have a replica.
    pub(super) fn ids(&self) -> std::ops::Range<Id> {
        0..self.left.replicas
    }

    pub(super) fn runs(&self, id: Id) -> bool {
        self.brokers[id].exit.is_none()
    }

    pub(super) fn is_in_sync(&self, id: Id) -> bool {
        self.metadata.partition.isr.contains(&node(id))
    }

    pub(super) fn log_mut(&mut self, id: Id) -> &mut Log {
        Rc::make_mut(&mut self.brokers[id].log)
    }

    /// Returns what tells this state from others. Of leader epochs only the order counts, and of broker epochs only
    /// whether they are current.
    pub(super) fn fingerprint(&self) -> Vec<u8> {
        const END: u8 = u8::MAX;
        let partition = &self.metadata.partition;
        let mut bytes = Vec::with_capacity(96);
        let mut epochs = Vec::with_capacity(24);
        let Bounds { writes, trims, fetches, faults, losses, .. } = self.left;
        bytes.extend_from_slice(&[writes, trims, fetches, faults, losses, self.trimmed.0 as u8, self.deleted.0 as u8]);
        bytes.extend_from_slice(&[partition.leader.0 as u8, partition.recovering as u8, self.has_hidden_loss as u8]);
        bytes.extend_from_slice(&[bits(&partition.isr), bits(&partition.elr), bits(&partition.last_known_elr)]);
        epochs.push(partition.leader_epoch);
        // Time stands still, so a pending election follows from the logs.
        if let Some(Memory { absentees, last_commit, unclean_election, deposition, pending: _ }) =
            self.metadata.memory()
        {
            bytes.extend_from_slice(&[bits(absentees), last_commit.is_some() as u8, unclean_election.is_some() as u8]);
            epochs.extend(last_commit.iter().chain(unclean_election));
            if let Some(deposition) = deposition {
                bytes.extend([deposition.leader].iter().chain(&deposition.objectors).map(|id| id.0 as u8));
                epochs.push(deposition.leaderless_epoch);
            }
            bytes.push(END);
        }
        for (offset, epoch) in &self.committed {
            bytes.push(offset.0 as u8);
            epochs.push(*epoch);
        }
        for (id, broker) in self.brokers.iter().enumerate() {
            let log = &*broker.log;
            bytes.extend_from_slice(&[
                END,
                self.metadata.is_unfenced[id] as u8,
                broker.exit.map_or(END, |it| it as u8),
                broker.worst_exit.map_or(END, |it| it as u8),
                broker.loss.map_or(END, |it| it as u8),
                log.head.start.0 as u8,
                log.head.origin as u8,
                log.intact_min_isr.is_some() as u8,
                (log.was_found_empty && log.records.is_empty()) as u8,
                log.head.had.map_or(END, |it| it.0 as u8),
                log.high_watermark.0 as u8,
                log.records.len() as u8,
            ]);
            epochs.extend_from_slice(&log.records);
            // Only the latest epoch can be without records.
            if let Some((epoch, start)) = log.epochs.latest() {
                bytes.push(start.0 as u8);
                epochs.push(epoch);
            }
        }
        bytes.push(END);
        if let Some(Leading { leader, fetches, is_deleting, .. }) = self.leading.as_deref() {
            bytes.extend_from_slice(&[
                leader.high_watermark().0 as u8,
                leader.epoch_start().0 as u8,
                *is_deleting as u8,
            ]);
            for (id, fetch) in fetches.iter().enumerate() {
                let Some(fetch) = fetch else { continue };
                let is_current = fetch.broker_epoch == self.metadata.broker_epochs[id];
                bytes.extend_from_slice(&[
                    id as u8,
                    fetch.fetch_offset.0 as u8,
                    fetch.log_start.0 as u8,
                    is_current as u8,
                ]);
            }
        }
        bytes.push(END);
        let used = epochs.iter().fold(0u64, |used, epoch| used | 1 << epoch.0);
        bytes.extend(epochs.iter().map(|epoch| (used >> epoch.0).count_ones() as u8));
        bytes
    }
}

fn bits(brokers: &[NodeId]) -> u8 {
    brokers.iter().fold(0, |bits, broker| bits | 1 << broker.0)
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let partition = &self.metadata.partition;
        let ids = |brokers: &[NodeId]| Vec::from_iter(BROKERS.into_iter().filter(|id| brokers.contains(&node(*id))));
        write!(f, "leader {:?} in {}, ", ids(&[partition.leader]), partition.leader_epoch)?;
        write!(f, "ISR {:?}, ELR {:?}", ids(&partition.isr), ids(&partition.elr))?;
        for Broker { log, exit, .. } in &self.brokers {
            let epochs = Vec::from_iter(log.records.iter().map(|epoch| epoch.0));
            write!(f, " | {}+{epochs:?} hw {}", log.head.start, log.high_watermark)?;
            if let Some(had) = log.lost_end() {
                write!(f, " had {had}")?;
            }
            if exit.is_some() {
                write!(f, " down")?;
            }
        }
        Ok(())
    }
}
