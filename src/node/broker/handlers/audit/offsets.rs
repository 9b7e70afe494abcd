//! The audit lines for the offsets of groups, in the form that `ottla group seek --to-offsets` takes.

use std::collections::BTreeMap;
use std::time::Duration;

use coordinator_runtime::coordinator_result;
use groups::share::ShareGroupPartitions;
use groups::{CommitTopic, FetchTopic, OffsetFetch};
use model::{ErrorCode, Offset, PartitionIndex, TopicName};
use requests::audit::Caller;

use crate::groups::PendingGroupReply;
use crate::node::Node;

/// The approximate number of bytes that one line of the audit log uses to list the old offsets, and again to list the
/// new offsets. A longer list continues on further lines.
const LINE_BYTES: usize = 6_000;
/// The time limit for reading the old offsets of a share group. If the read takes longer, the change goes ahead, and
/// the audit log omits the old offsets.
const SHARE_STATE_TIMEOUT: Duration = Duration::from_secs(5);

pub type Offsets = BTreeMap<(TopicName, PartitionIndex), Offset>;

/// A pending read of a group's offsets. Send it just before a change: the coordinator handles requests in order, so the
/// read returns the offsets as they were before that change.
pub struct OldOffsets(PendingGroupReply<OffsetFetch>);

impl OldOffsets {
    /// Asks for the offsets of some partitions, or of all.
    pub fn ask(node: &Node, group: &str, topics: Option<Vec<FetchTopic>>) -> Self {
        let fetch =
            OffsetFetch { group: group.to_owned(), member: None, member_epoch: -1, topics, require_stable: false };
        Self(node.groups.send(group, fetch))
    }

    /// Returns no offsets if they cannot be read.
    pub async fn get(self) -> Offsets {
        let mut offsets = Offsets::new();
        for topic in coordinator_result(self.0).await.flatten().unwrap_or_default() {
            for partition in topic.partitions.iter().filter(|partition| partition.offset.0 >= 0) {
                offsets.insert((topic.name.clone(), partition.index), partition.offset);
            }
        }
        offsets
    }
}

/// Returns the start offsets that a share group has in the wanted topics. The result is empty if this broker is not the
/// group's coordinator.
pub async fn share_offsets(node: &Node, group: &str, is_wanted: impl Fn(&TopicName) -> bool) -> Offsets {
    let known = coordinator_result(node.groups.send(group, ShareGroupPartitions(group.into()))).await;
    let mut names = BTreeMap::new();
    for topic in known.unwrap_or_default().into_iter().filter(|topic| is_wanted(&topic.name)) {
        names.extend(topic.partitions.into_iter().map(|index| ((topic.id, index), topic.name.clone())));
    }
    if names.is_empty() {
        return Offsets::new();
    }
    let partitions = Vec::from_iter(names.keys().copied());
    let summaries =
        host::task::timeout(SHARE_STATE_TIMEOUT, node.share.persister.summarize(&group.into(), &partitions)).await;
    let summaries = summaries.unwrap_or_default();
    let mut offsets = Offsets::new();
    for ((id, index), name) in names {
        if let Some(Ok(summary)) = summaries.get(&(id, index))
            && summary.start_offset.0 >= 0
        {
            offsets.insert((name, index), summary.start_offset);
        }
    }
    offsets
}

/// A commit from outside of the group: a reset of offsets, or the progress of a consumer that uses `assign()`.
pub struct OutsideCommit {
    caller: Caller,
    group: String,
    old: OldOffsets,
    new: Vec<Vec<((TopicName, PartitionIndex), Offset)>>,
    /// True if committing higher offsets is this client's routine work, as it is for a consumer.
    is_routine: bool,
}

impl OutsideCommit {
    /// Call this before the commit is sent.
    pub fn begin(node: &Node, caller: Caller, commit: &groups::OffsetCommit, is_routine: bool) -> Self {
        let to_fetch = |topic: &CommitTopic| FetchTopic {
            name: topic.name.clone(),
            id: Default::default(),
            partitions: topic.partitions.iter().map(|partition| partition.index).collect(),
        };
        let offsets_of = |topic: &CommitTopic| {
            Vec::from_iter(topic.partitions.iter().map(|it| ((topic.name.clone(), it.index), it.offset)))
        };
        let old = OldOffsets::ask(node, &commit.group, Some(commit.topics.iter().map(to_fetch).collect()));
        Self {
            caller,
            group: commit.group.clone(),
            old,
            new: commit.topics.iter().map(offsets_of).collect(),
            is_routine,
        }
    }

    /// Writes the commit to the audit log if it moves an offset back, or if it is not a client's routine work. A
    /// routine commit that moves offsets forward gets no line of its own, and is only counted in a summary.
    pub async fn finish(self, result: &Result<Vec<groups::RejectedOffset>, ErrorCode>) {
        let old = self.old.get().await;
        let rejected = result.as_deref().unwrap_or_default();
        let mut new = Offsets::new();
        for (topic, partitions) in self.new.into_iter().enumerate() {
            for (partition, (key, offset)) in partitions.into_iter().enumerate() {
                if rejected.binary_search_by_key(&(topic, partition), |it| (it.topic, it.partition)).is_err() {
                    new.insert(key, offset);
                }
            }
        }
        new.retain(|key, offset| old.get(key) != Some(offset));
        if new.is_empty() {
            return;
        }
        let code = result.as_ref().err().copied().unwrap_or(ErrorCode::None);
        if is_rewind(&old, &new) {
            log_moves(&self.caller, code, &self.group, &old, &new);
        } else if !self.is_routine {
            log_moves(&self.caller.perhaps_routine(), code, &self.group, &old, &new);
        } else if code == ErrorCode::None {
            self.caller.sum_up(&format!("group {}", self.group));
        }
    }
}

/// Returns true if any offset moves back.
pub fn is_rewind(old: &Offsets, new: &Offsets) -> bool {
    new.iter().any(|(key, offset)| old.get(key).is_some_and(|old| offset < old))
}

/// Logs the offsets in `new`, each with its old offset if there was one.
pub fn log_moves(caller: &Caller, code: ErrorCode, group: &str, old: &Offsets, new: &Offsets) {
    log_lines(caller, code, group, new.iter().map(|(key, offset)| (key, old.get(key), Some(offset))));
}

/// Logs that a group's offsets, or the whole group, are deleted.
pub fn log_deletion(caller: &Caller, code: ErrorCode, group: &str, old: &Offsets) {
    log_lines(caller, code, group, old.iter().map(|(key, offset)| (key, Some(offset), None)));
}

fn log_lines<'a>(
    caller: &Caller,
    code: ErrorCode,
    group: &str,
    changes: impl Iterator<Item = (&'a (TopicName, PartitionIndex), Option<&'a Offset>, Option<&'a Offset>)>,
) {
    let resource = format!("group {group}");
    let mut old_text = String::new();
    let mut new_text = String::new();
    for ((topic, index), old, new) in changes {
        if old_text.len().max(new_text.len()) > LINE_BYTES {
            super::log(caller, code, &resource, old_text.trim_end(), new_text.trim_end());
            old_text.clear();
            new_text.clear();
        }
        for (text, offset) in [(&mut old_text, old), (&mut new_text, new)] {
            if let Some(offset) = offset {
                *text += &format!("{topic},{index},{offset} ");
            }
        }
    }
    super::log(caller, code, &resource, old_text.trim_end(), new_text.trim_end());
}
