//! Copies the offsets and the configs of groups. Each pass compares them with those that this cluster has.

mod committed;
mod configs;
mod share;
mod share_state;

use std::collections::{BTreeMap, BTreeSet};

use client::ClientError;
use client::cluster::{Cluster, CoordinatorType};
use kafka_protocol::messages::ListGroupsRequest;
use kafka_protocol::messages::list_groups_response::ListedGroup;
use mirroring::{GroupOffset, Notice, OffsetStep};
use model::{ErrorCode, TopicPartition};
use replicas::MetadataCache;
use sorting::{Collect as _, Order as _};

use crate::calls::coordinators;
use crate::{Mirror, Result, refused};
use committed::Wish;
pub use configs::DEAD_LETTER_TOPIC;

/// The ends of the copies for which offsets are committed.
pub type Ends = BTreeMap<TopicPartition, i64>;
type Offsets = BTreeMap<TopicPartition, Position>;
type ByGroup = BTreeMap<String, Result<Offsets>>;

/// Where a group is in one partition.
#[derive(Clone)]
pub struct Position {
    offset: i64,
    metadata: String,
    /// For an offset in this cluster: true if it is known to have been committed by the mirror, and not by a consumer.
    is_copy: bool,
    /// Set only for a share group with a lag. Such a group may have finished some records beyond the offset.
    backlog: Option<share_state::Backlog>,
}

const HAS_MEMBERS: &str = "it has members here, so its offsets cannot be copied";
const MAY_REPEAT: &str = "it may get acknowledged records again, unless it finishes its backlog at the source first: its \
                          acknowledgements cannot be read, which needs the right ClusterAction there";

/// What a pass is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A regular pass, which will be followed by others.
    Follow,
    /// The last pass, during a promotion. It accepts no offset that an open transaction is about to change.
    Promote,
    /// A dry run of the last pass, which changes nothing.
    Rehearse,
}

/// One pass over the source's groups.
pub struct Pass<'a> {
    pub source: &'a mut Cluster,
    pub here: &'a mut Cluster,
    pub ends: &'a Ends,
    /// The partitions in which unchanged offsets are committed again. That keeps the offsets from expiring. It also
    /// marks offsets as the mirror's if an earlier release copied them without that mark.
    pub renewals: &'a BTreeSet<TopicPartition>,
    pub purpose: Purpose,
}

#[derive(Default)]
pub struct Outcome {
    pub problems: Vec<Notice>,
    pub warnings: Vec<Notice>,
    /// The groups with offsets in the mirrored partitions.
    pub groups: BTreeSet<String>,
    /// For each partition, the lowest committed offset at the source, and the group that has it.
    pub slowest: BTreeMap<TopicPartition, (i64, String)>,
    /// After a dry run, the groups whose offsets a promotion would have to commit.
    pub uncommitted: BTreeSet<String>,
}

/// A group with offsets in the mirrored partitions.
struct Group<'a> {
    there: &'a ListedGroup,
    here: Option<&'a ListedGroup>,
    offsets: Offsets,
}

fn is_share(group: &ListedGroup) -> bool {
    group.protocol_type.as_str() == "share"
}

fn has_members(group: &ListedGroup) -> bool {
    !["Empty", "Dead", ""].contains(&group.group_state.as_str())
}

/// Returns all groups, each with its coordinator.
async fn listed(cluster: &mut Cluster) -> Result<Vec<(i32, ListedGroup)>> {
    let lists = cluster
        .call_coordinators(CoordinatorType::Group, "groups", &ListGroupsRequest::default(), |it| it.error_code)
        .await?;
    Ok(lists.into_iter().flat_map(|(broker, list)| list.groups.into_iter().map(move |group| (broker, group))).collect())
}

impl Mirror {
    pub(crate) async fn groups(&self, source: &mut Cluster) -> Result<Vec<(i32, ListedGroup)>> {
        let (filter, mut groups) = (self.definition.settings.groups.filter().map_err(refused)?, listed(source).await?);
        groups.retain(|(_, group)| filter.takes(&group.group_id));
        groups.order_by(|a, b| a.1.group_id.cmp(&b.1.group_id));
        let mut distinct = Vec::new();
        for same in groups.chunk_by(|a, b| a.1.group_id == b.1.group_id) {
            // If several brokers list the group, ask which is its coordinator. A replaced coordinator may still list
            // the group, with older offsets.
            let broker = match same {
                [(only, _)] => *only,
                _ => source.coordinator(CoordinatorType::Group, &same[0].1.group_id).await?,
            };
            distinct.push((broker, same.iter().find(|it| it.0 == broker).unwrap_or(&same[0]).1.clone()));
        }
        Ok(distinct)
    }

    /// Returns the groups that were copied to this cluster, but are missing from the source's list, each with its
    /// coordinator at the source. Their coordinators may be offline, or may just have moved.
    async fn unlisted(
        &self,
        source: &mut Cluster,
        there: &[(i32, ListedGroup)],
        here: &[(i32, ListedGroup)],
    ) -> Result<Vec<(i32, ListedGroup)>> {
        let filter = self.definition.settings.groups.filter().map_err(refused)?;
        let mut missing = Vec::new();
        for (_, group) in here {
            let is_copy = group.protocol_type.is_empty() && filter.takes(&group.group_id);
            if is_copy && there.binary_search_by(|it| it.1.group_id.cmp(&group.group_id)).is_err() {
                missing.push(group);
            }
        }
        let mut found = Vec::new();
        // Look up coordinators only if the source has an offsets topic. Otherwise the lookup could make the source
        // create that topic.
        if missing.is_empty() || !source.has_coordinators(CoordinatorType::Group).await? {
            return Ok(found);
        }
        let ids = Vec::from_iter(missing.iter().map(|group| group.group_id.as_str()));
        for (group, coordinator) in missing.iter().zip(coordinators(source, &ids).await?) {
            match coordinator {
                Err(error) if error.is(ErrorCode::GroupAuthorizationFailed) => {}
                coordinator => found.push((coordinator?, (*group).clone())),
            }
        }
        Ok(found)
    }

    pub(crate) async fn copy_groups(&self, mut pass: Pass<'_>) -> Result<Outcome> {
        let mut there = self.groups(pass.source).await?;
        let here = listed(pass.here).await?;
        if pass.is_final() {
            there.extend(self.unlisted(pass.source, &there, &here).await?);
        }
        let here = here.iter().map(|(_, group)| (group.group_id.as_str(), group)).collect_map();
        let mut outcome = Outcome::default();
        let mut at_source = pass.at_source(&there).await?;
        let mut groups = Vec::new();
        for (_, listed) in &there {
            let id = listed.group_id.as_str();
            match at_source.remove(id) {
                Some(Ok(offsets)) if !offsets.is_empty() => {
                    outcome.note_slowest(id, &offsets);
                    outcome.groups.insert(id.to_owned());
                    groups.push(Group { there: listed, here: here.get(id).copied(), offsets });
                }
                Some(Err(error)) => outcome.note_failure(listed, &error),
                _ => {}
            }
        }
        let (shared, others): (Vec<_>, Vec<_>) = groups.into_iter().partition(|group| is_share(group.there));
        pass.copy_committed(&others, &mut outcome).await?;
        for group in &shared {
            if let Err(error) = pass.copy_share_group(&self.all.metadata, group, &mut outcome).await {
                outcome.note_failure(group.there, &error);
                // Stop here, because each further group might take as long to fail.
                if error.is_transient() {
                    break;
                }
            }
        }
        Ok(outcome)
    }
}

impl Outcome {
    fn note_slowest(&mut self, group: &str, offsets: &Offsets) {
        for (partition, Position { offset, .. }) in offsets {
            if self.slowest.get(partition).is_none_or(|(lowest, _)| offset < lowest) {
                self.slowest.insert(partition.clone(), (*offset, group.to_owned()));
            }
        }
    }

    fn note_failure(&mut self, group: &ListedGroup, error: &ClientError) {
        let id = group.group_id.as_str();
        if error.is(ErrorCode::UnknownMemberId) || error.is(ErrorCode::NonEmptyGroup) {
            self.problems.push(Notice::group(id, HAS_MEMBERS));
        } else if is_share(group) && error.is(ErrorCode::UnsupportedVersion) {
            // Report only a warning, because waiting cannot fix this.
            self.warnings.push(Notice::group(id, format!("the state of this share group is not copied: {error}")));
        } else {
            self.problems.push(Notice::group(id, error));
        }
    }
}

impl Pass<'_> {
    fn is_final(&self) -> bool {
        matches!(self.purpose, Purpose::Promote | Purpose::Rehearse)
    }

    async fn at_source(&mut self, groups: &[(i32, ListedGroup)]) -> Result<ByGroup> {
        let mut shared = Vec::new();
        let mut others = Vec::new();
        for (coordinator, group) in groups {
            let kind = if is_share(group) { &mut shared } else { &mut others };
            kind.push((*coordinator, group.group_id.as_str()));
        }
        let wish = if self.is_final() { Wish::Stable } else { Wish::Latest };
        let mut found = committed::fetch(self.source, &others, self.ends, wish).await?;
        found.extend(share::fetch(self.source, &shared, self.ends).await?);
        Ok(found)
    }

    async fn copy_committed(&mut self, groups: &[Group<'_>], outcome: &mut Outcome) -> Result<()> {
        let ids = Vec::from_iter(groups.iter().map(|group| group.there.group_id.as_str()));
        let own = committed::fetch_here(self.here, &ids, self.ends).await?;
        let mut changed = Vec::new();
        let mut commits = Vec::new();
        for (group, id) in groups.iter().zip(ids) {
            let offsets = match own.get(id) {
                Some(Ok(own)) => self.differences(group, own, outcome),
                Some(Err(error)) => {
                    outcome.note_failure(group.there, error);
                    continue;
                }
                None => continue,
            };
            if !offsets.is_empty() {
                changed.push(group);
                commits.push((id, offsets));
            }
        }
        for (group, result) in changed.into_iter().zip(committed::commit(self.here, &commits).await?) {
            if let Err(error) = result {
                outcome.note_failure(group.there, &error);
            }
        }
        Ok(())
    }

    async fn copy_share_group(
        &mut self,
        metadata: &MetadataCache,
        group: &Group<'_>,
        outcome: &mut Outcome,
    ) -> Result<()> {
        let id = group.there.group_id.as_str();
        let mut own = share::fetch_here(self.here, id, self.ends).await?;
        for (partition, here) in &mut own {
            let Some(there) = group.offsets.get(partition) else { continue };
            let may_be_replaced = here.offset > there.offset || (self.is_final() && there.backlog.is_some());
            if may_be_replaced {
                here.is_copy = !share_state::was_fetched(self.here, metadata, id, partition).await?;
            }
        }
        let offsets = self.differences(group, &own, outcome);
        if !offsets.is_empty() {
            share::commit(self.here, id, &offsets).await?;
        }
        if !self.is_final() {
            return Ok(());
        }
        let finished = match share_state::read(self.source, id, &group.offsets, self.ends).await {
            Ok(finished) => finished,
            Err(error) if share_state::may_pass(&error) => return Err(error),
            Err(error) => {
                outcome.warnings.push(Notice::group(id, format!("{MAY_REPEAT}: {error}")));
                return Ok(());
            }
        };
        if self.purpose == Purpose::Promote {
            share_state::write(self.here, metadata, id, &finished).await?;
        }
        Ok(())
    }

    /// Returns the offsets to commit for a group whose offsets in this cluster are `own`. Adds a warning if the group
    /// will not continue here from where it stops at the source.
    fn differences(&self, group: &Group<'_>, own: &Offsets, outcome: &mut Outcome) -> Offsets {
        let id = group.there.group_id.as_str();
        let is_final = self.is_final();
        // A group has a protocol type once a member has joined it here. Share groups are an exception: they have one
        // even if the mirror created them. Their offsets do not expire.
        let was_joined = group.here.is_some_and(|here| !here.protocol_type.is_empty() && !is_share(here));
        let is_in_use = group.here.is_some_and(has_members);
        let mut commits = Offsets::new();
        let mut is_ahead = false;
        let mut is_behind = false;
        for (partition, there) in &group.offsets {
            let Some(end) = self.ends.get(partition).copied() else { continue };
            let own = own.get(partition);
            let is_copy = !is_in_use && own.is_some_and(|own| own.is_copy);
            is_behind |= there.offset < end;
            match (GroupOffset { at_source: there.offset, end, here: own.map(|own| own.offset), is_copy }).step() {
                OffsetStep::Commit(offset) => {
                    commits.insert(partition.clone(), Position { offset, ..there.clone() });
                }
                OffsetStep::Equal(offset) => {
                    let renews = self.renewals.contains(partition) && !is_share(group.there);
                    let has_other_metadata = own.is_some_and(|own| own.metadata != there.metadata);
                    // Commit again to clear the share state. An earlier promotion attempt may have written
                    // acknowledgements here, and the group may have been reset at the source since.
                    let clears = self.purpose == Purpose::Promote && is_copy && there.backlog.is_some();
                    if clears || (!was_joined && (renews || has_other_metadata)) {
                        commits.insert(partition.clone(), Position { offset, ..there.clone() });
                    }
                }
                OffsetStep::Keep => {}
                OffsetStep::KeepAhead => is_ahead = true,
            }
        }
        if is_ahead {
            let text =
                "it has read further here than at the source, and goes on from there; `ottla group seek` sets it back";
            outcome.warnings.push(Notice::group(id, text));
        } else if is_final && is_behind && has_members(group.there) {
            let text = "it still has members at the source, and will read again here what they commit from now on";
            outcome.warnings.push(Notice::group(id, text));
        }
        if self.purpose != Purpose::Rehearse {
            return commits;
        }
        if commits.is_empty() {
            return commits;
        }
        if is_in_use {
            outcome.problems.push(Notice::group(id, HAS_MEMBERS));
        }
        outcome.uncommitted.insert(id.to_owned());
        Offsets::new()
    }
}
