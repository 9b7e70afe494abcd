//! What the members of classic and consumer groups have in common: they own partitions, and commit offsets for them.

use std::collections::{BTreeMap, BTreeSet};

use client::protocol::{string, topic_name};
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::{GroupId, OffsetCommitRequest, OffsetFetchRequest};
use kafka_protocol::protocol::Request;
use model::ErrorCode;

use super::Client;
use super::session::{To, first_error, is};
use crate::plan::{INTERNAL_PARTITIONS, TOPIC};
use crate::rare::Rare;

/// What the members of a group have seen.
#[derive(Default)]
pub struct Record {
    /// The owner's member id, by partition and epoch.
    owners: BTreeMap<(i32, i32), String>,
    /// The partitions that each client believes it owns.
    assignments: BTreeMap<String, Vec<i32>>,
    /// The member that has sent each offset. Every commit has the next offset, so later ones have higher offsets.
    senders: Vec<String>,
    /// The offsets whose commits had no clear result.
    maybe_written: BTreeSet<usize>,
    /// The offsets whose commits have failed for certain.
    refused: BTreeSet<usize>,
    /// The highest offset of each partition whose commit has succeeded.
    acknowledged: BTreeMap<i32, usize>,
}

/// A member of a group.
pub struct Member {
    pub group: &'static str,
    pub id: String,
    /// The generation, or the member epoch.
    pub epoch: i32,
    pub partitions: Vec<i32>,
    /// False until the member has read the offsets of its assignment.
    has_offsets: bool,
}

impl Record {
    /// Describes the assignments, unless each partition has exactly one owner.
    pub fn unbalanced(&self, group: &str, partitions: i32) -> Option<String> {
        let mut owned: Vec<i32> = self.assignments.values().flatten().copied().collect();
        owned.sort_unstable();
        (!owned.into_iter().eq(0..partitions)).then(|| format!("the group {group} has {:?}", self.assignments))
    }
}

impl Member {
    pub fn new(client: &Client, group: &'static str, id: String) -> Self {
        let mut member = Self { group, id, epoch: 0, partitions: Vec::new(), has_offsets: true };
        member.assign(client, Vec::new());
        member
    }

    pub fn group_id(&self) -> GroupId {
        GroupId(string(self.group))
    }

    pub fn coordinator(&self) -> To {
        To::Group(self.group.to_owned())
    }

    /// Takes the partitions that the coordinator has given to this member in its current epoch.
    pub fn assign(&mut self, client: &Client, partitions: Vec<i32>) {
        let Self { group, id, epoch, .. } = &*self;
        client.tell(format_args!("{id} of {group} owns {partitions:?} in epoch {epoch}"));
        let mut groups = client.all.groups.lock();
        let record = groups.entry(group).or_default();
        for partition in partitions.iter().copied() {
            let before = record.owners.range((partition, 0)..=(partition, *epoch)).next_back();
            match before.filter(|(_, owner)| *owner != id) {
                Some(((_, since), owner)) if since == epoch => {
                    let evidence = format!("{owner} and {id} own partition {partition} in epoch {epoch} of {group}");
                    client.violate("a partition has two owners", evidence);
                }
                Some(_) => client.all.journal.count(Rare::PartitionHandedOver),
                None => {}
            }
            record.owners.insert((partition, *epoch), id.clone());
        }
        record.assignments.insert(client.name.clone(), partitions.clone());
        self.has_offsets &= self.partitions == partitions;
        self.partitions = partitions;
    }

    /// Tries once to commit a new offset for all of the member's partitions. Returns false if that fails.
    pub async fn commit(&mut self, client: &mut Client) -> bool {
        use ErrorCode as E;
        if self.partitions.is_empty() {
            return true;
        }
        if !std::mem::replace(&mut self.has_offsets, true) {
            for partition in &self.partitions {
                check_offset(client, self.group, *partition).await;
            }
        }
        let offset = self.with_record(client, |record| {
            record.senders.push(self.id.clone());
            record.senders.len() - 1
        });
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset as i64);
        let partitions = self.partitions.iter().map(|index| partition.clone().with_partition_index(*index)).collect();
        let topic = OffsetCommitRequestTopic::default().with_name(topic_name(TOPIC)).with_partitions(partitions);
        let request = OffsetCommitRequest::default()
            .with_group_id(self.group_id())
            .with_member_id(string(&self.id))
            .with_generation_id_or_member_epoch(self.epoch)
            .with_topics(vec![topic]);
        let to = self.coordinator();
        let reply = client.attempt(&to, 9, &request, |response| {
            first_error(response.topics.iter().flat_map(|it| &it.partitions).map(|it| it.error_code))
        });
        let Some(code) = reply.await.map(|reply| reply.code) else {
            self.with_record(client, |record| record.maybe_written.insert(offset));
            // The coordinator may have moved.
            self.has_offsets = false;
            return false;
        };
        let outdated =
            [E::UnknownMemberId, E::IllegalGeneration, E::RebalanceInProgress, E::StaleMemberEpoch, E::GroupIdNotFound];
        if code == 0 {
            client.tell(format_args!("commits {offset} for {:?} in {}", self.partitions, self.group));
            self.with_record(client, |record| {
                for partition in &self.partitions {
                    let highest = record.acknowledged.entry(*partition).or_default();
                    *highest = offset.max(*highest);
                }
            });
        } else if is(code, &outdated) {
            self.with_record(client, |record| record.refused.insert(offset));
        } else {
            client.unexpected("OffsetCommit", code);
        }
        code == 0
    }

    fn with_record<T>(&self, client: &Client, change: impl FnOnce(&mut Record) -> T) -> T {
        change(client.all.groups.lock().entry(self.group).or_default())
    }
}

/// Checks the offsets of all groups.
pub async fn check_offsets(client: &mut Client) {
    let groups: Vec<_> = client.all.groups.lock().keys().copied().collect();
    for group in groups {
        for partition in 0..client.all.shape.partitions {
            check_offset(client, group, partition).await;
        }
    }
}

/// Checks that no acknowledged commit is lost, and no refused one stored. Only a late request of the same member may
/// replace an offset with an older one.
async fn check_offset(client: &mut Client, group: &str, partition: i32) {
    let highest = client.all.groups.lock()[group].acknowledged.get(&partition).copied();
    let found = usize::try_from(committed_offset(client, group, partition).await).ok();
    let groups = client.all.groups.lock();
    let Record { senders, maybe_written, refused, .. } = &groups[group];
    let is_late =
        |(found, highest): (usize, usize)| maybe_written.contains(&found) && senders[found] == senders[highest];
    let evidence = format!("{group} has {found:?} for partition {partition}; {highest:?} was acknowledged");
    if found < highest && found.zip(highest).is_some_and(is_late) {
        client.all.journal.count(Rare::LateOffsetCommit);
    } else if found < highest {
        client.violate("a committed offset is lost", evidence);
    } else if found.is_some_and(|found| refused.contains(&found)) {
        client.violate("a refused offset is stored", evidence);
    }
}

/// Returns the group's partition of `__consumer_offsets`.
pub fn offsets_partition(group: &str) -> i32 {
    let java_hash = group.bytes().fold(0i32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
    java_hash.checked_abs().unwrap_or(0) % INTERNAL_PARTITIONS
}

/// Returns a group's offset, or -1, once no open transaction can change it.
pub async fn committed_offset(client: &mut Client, group: &str, partition: i32) -> i64 {
    let topic =
        OffsetFetchRequestTopics::default().with_name(topic_name(TOPIC)).with_partition_indexes(vec![partition]);
    let wanted =
        OffsetFetchRequestGroup::default().with_group_id(GroupId(string(group))).with_topics(Some(vec![topic]));
    let request = OffsetFetchRequest::default().with_groups(vec![wanted]).with_require_stable(true);
    let to = To::Group(group.to_owned());
    let shard = offsets_partition(group);
    loop {
        let leader = client.newest_leader("__consumer_offsets", shard);
        let reply = client.call(&to, 8, &request, |response| {
            let partitions = response.groups.iter().flat_map(|it| &it.topics).flat_map(|it| &it.partitions);
            first_error(response.groups.iter().map(|it| it.error_code).chain(partitions.map(|it| it.error_code)))
        });
        let mut reply = reply.await;
        if reply.code != 0 {
            client.unexpected("OffsetFetch", reply.code);
        }
        if leader.is_some_and(|(_, leader)| leader == reply.node)
            && leader == client.newest_leader("__consumer_offsets", shard)
        {
            let found = reply.response.groups.pop().and_then(|mut group| group.topics.pop()?.partitions.pop());
            return found.map_or(-1, |partition| partition.committed_offset);
        }
        client.back_off(&to, OffsetFetchRequest::KEY, reply.node, Some(ErrorCode::NotCoordinator.code())).await;
    }
}
