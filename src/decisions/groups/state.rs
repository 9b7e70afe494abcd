//! The durable state: groups and committed offsets, rebuilt by replaying the records of one partition.

use std::sync::Arc;

use crate::consumer::ConsumerGroup;
use crate::offsets::Offsets;
use crate::records::GroupMetadataValue;
use crate::share::ShareGroup;
use crate::streams::StreamsGroup;
use crate::{GroupId, Map, Record};

/// The durable state of a coordinator. A clone is a cheap snapshot.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    /// The groups.
    pub groups: Map<GroupId, Group>,
    /// Committed offsets, and the pending offsets of open transactions.
    pub offsets: Offsets,
}

/// A group of any kind.
#[derive(Clone, Debug, PartialEq)]
pub enum Group {
    /// A group whose leader computes the assignment. This variant also represents a "simple" group, which has only
    /// offsets, never had a member and has no protocol type.
    Classic(Arc<GroupMetadataValue>),
    /// A group whose members share partitions and acknowledge each record (KIP-932).
    Share(ShareGroup),
    /// A group whose assignment the coordinator computes (KIP-848).
    Consumer(ConsumerGroup),
    /// A Kafka Streams application whose tasks the coordinator assigns (KIP-1071).
    Streams(StreamsGroup),
}

impl State {
    /// The group with this id.
    pub fn group(&self, id: &str) -> Option<&Group> {
        self.groups.get(id)
    }

    /// Applies one record. Infallible: a record that contradicts the state changes nothing.
    pub fn replay(&mut self, record: &Record) {
        match record {
            Record::OffsetCommit(key, value) => {
                if value.is_some() {
                    self.ensure_group(&key.group);
                }
                self.offsets.replay(key, value.as_ref());
            }
            Record::TxnOffsetCommit(producer, key, value) => {
                self.ensure_group(&key.group);
                self.offsets.replay_pending(producer.id, key, value);
            }
            Record::EndTransaction(producer, commit, _) => self.offsets.replay_end_transaction(producer.id, *commit),
            Record::GroupMetadata(key, Some(value)) => {
                self.groups.insert_mut(key.group.as_str().into(), Group::Classic(Arc::new(value.clone())));
            }
            Record::GroupMetadata(key, None) => {
                self.groups.remove_mut(key.group.as_str());
            }
            record => {
                self.replay_modern::<ConsumerGroup>(record);
                self.replay_modern::<ShareGroup>(record);
                self.replay_modern::<StreamsGroup>(record);
            }
        }
    }

    /// Creates a simple group for committed offsets if the group does not exist.
    fn ensure_group(&mut self, id: &str) {
        if !self.groups.contains_key(id) {
            self.groups.insert_mut(id.into(), Group::Classic(Arc::default()));
        }
    }
}
