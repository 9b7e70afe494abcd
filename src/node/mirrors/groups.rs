//! Copies the offsets and the configs of groups. Each pass compares them with those that this cluster has.

mod committed;
mod configs;
mod share;
mod share_state;

use std::collections::{BTreeMap, BTreeSet};

use client::ClientError;
use client::admin::Answer;
use client::admin::coordinators::{Answers, Coordinators, take};
use client::admin::groups::{self, ListedGroup, Scope, coordinators_of};
use client::admin::offsets::{self, GroupOffsets, Position, ShareState, Wish};
use client::cluster::{Cluster, CoordinatorType};
use mirroring::{GroupOffset, Notice, OffsetStep};
use model::{ErrorCode, TopicPartition};
use replicas::MetadataCache;
use sorting::Collect as _;

use crate::{Mirror, Result, refused};
pub use configs::DEAD_LETTER_TOPIC;

/// The ends of the copies for which offsets are committed.
pub type Ends = BTreeMap<TopicPartition, i64>;
type Offsets = BTreeMap<TopicPartition, Position>;

const GROUPS_PER_REQUEST: usize = 500;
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

fn has_members(group: &ListedGroup) -> bool {
    !["Empty", "Dead", ""].contains(&group.state.as_str())
}

/// Returns the state of a share partition with a lag. Such a group may have finished some records beyond its offset.
fn backlog(position: &Position) -> Option<ShareState> {
    position.share.filter(|state| state.lag != Some(0))
}

/// Returns the offsets of a group in the partitions of `ends`. The login may describe their topics, so none of these
/// offsets is hidden.
fn in_copies(answer: Answer<GroupOffsets>, ends: &Ends) -> Result<Offsets> {
    let mut offsets = Offsets::new();
    for (partition, position) in answer.proven()?.unwrap_or_default().partitions {
        let Some(end) = ends.get(&partition) else { continue };
        let mut position = position?;
        if position.share.is_some_and(|state| state.lag == Some(0)) {
            // Apache Kafka's start offset is one acknowledgement behind. A lag of 0 means that the group has finished
            // all records at the source. The copy's end was read before that, so the group has finished all records up
            // to that end.
            position.offset = position.offset.max(*end);
        }
        offsets.insert(partition, position);
    }
    Ok(offsets)
}

impl Mirror {
    /// Returns the source's groups that the mirror takes, sorted by name.
    pub(crate) async fn groups(&self, source: &mut Cluster) -> Result<Vec<ListedGroup>> {
        let filter = self.definition.settings.groups.filter().map_err(refused)?;
        let mut groups = groups::list(source, Scope::Visible).await?.complete()?;
        groups.retain(|group| filter.takes(&group.name));
        Ok(groups)
    }

    /// Returns the groups that were copied to this cluster, but are missing from the source's list, each with its
    /// coordinator at the source. Their coordinators may be offline, or may just have moved.
    async fn unlisted(
        &self,
        source: &mut Cluster,
        there: &[ListedGroup],
        here: &[ListedGroup],
    ) -> Result<Vec<ListedGroup>> {
        let filter = self.definition.settings.groups.filter().map_err(refused)?;
        let mut missing = Vec::new();
        for group in here {
            let is_copy = group.protocol.is_empty() && filter.takes(&group.name);
            if is_copy && there.binary_search_by(|it| it.name.cmp(&group.name)).is_err() {
                missing.push(group);
            }
        }
        let mut found = Vec::new();
        // Look up coordinators only if the source has an offsets topic. Otherwise the lookup could make the source
        // create that topic.
        if missing.is_empty() || !source.has_coordinators(CoordinatorType::Group).await? {
            return Ok(found);
        }
        let names = Vec::from_iter(missing.iter().map(|group| group.name.clone()));
        let coordinators = source.coordinators(CoordinatorType::Group, &names).await?;
        for group in missing {
            match coordinators[&group.name].clone() {
                Err(error) if error.is(ErrorCode::GroupAuthorizationFailed) => {}
                coordinator => found.push(ListedGroup { coordinator: coordinator?, ..group.clone() }),
            }
        }
        Ok(found)
    }

    pub(crate) async fn copy_groups(&self, mut pass: Pass<'_>) -> Result<Outcome> {
        let mut there = self.groups(pass.source).await?;
        let here = groups::list(pass.here, Scope::Visible).await?.complete()?;
        if pass.is_final() {
            there.extend(self.unlisted(pass.source, &there, &here).await?);
        }
        let here = here.iter().map(|group| (group.name.as_str(), group)).collect_map();
        let mut outcome = Outcome::default();
        let mut at_source = pass.at_source(&there).await;
        let mut groups = Vec::new();
        for listed in &there {
            let id = listed.name.as_str();
            match in_copies(take(&mut at_source, id), pass.ends) {
                Ok(offsets) if offsets.is_empty() => {}
                Ok(offsets) => {
                    outcome.note_slowest(id, &offsets);
                    outcome.groups.insert(id.to_owned());
                    groups.push(Group { there: listed, here: here.get(id).copied(), offsets });
                }
                Err(error) => outcome.note_failure(listed, &error),
            }
        }
        let (shared, others): (Vec<_>, Vec<_>) = groups.into_iter().partition(|group| group.there.is_share());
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
        let id = group.name.as_str();
        if error.is(ErrorCode::UnknownMemberId) || error.is(ErrorCode::NonEmptyGroup) {
            self.problems.push(Notice::group(id, HAS_MEMBERS));
        } else if group.is_share() && error.is(ErrorCode::UnsupportedVersion) {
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

    /// Reads the offsets at the source. Nothing is retried, because the next pass asks again.
    async fn at_source(&mut self, groups: &[ListedGroup]) -> Answers<GroupOffsets> {
        let mut committing = coordinators_of(groups, |group| !group.is_share());
        committing.keys_per_request = GROUPS_PER_REQUEST;
        committing.may_retry = false;
        // A coordinator asks other brokers about one share group after another, so separate requests are quicker.
        let mut sharing = coordinators_of(groups, ListedGroup::is_share);
        sharing.keys_per_request = 1;
        sharing.may_retry = false;
        let wish = if self.is_final() { Wish::Stable } else { Wish::Latest };
        let mut found = offsets::committed(self.source, committing, &wish).await;
        found.extend(offsets::of_share_groups(self.source, sharing).await);
        found
    }

    async fn copy_committed(&mut self, groups: &[Group<'_>], outcome: &mut Outcome) -> Result<()> {
        let names = Vec::from_iter(groups.iter().map(|group| group.there.name.clone()));
        let mut coordinators = Coordinators::find(self.here, CoordinatorType::Group, &names).await?;
        coordinators.keys_per_request = GROUPS_PER_REQUEST;
        let mut own = offsets::committed(self.here, coordinators, &Wish::WithOwners).await;
        let mut commits = BTreeMap::new();
        for group in groups {
            match in_copies(take(&mut own, &group.there.name), self.ends) {
                Ok(own) => drop(commits.insert(group.there.name.clone(), self.differences(group, &own, outcome))),
                Err(error) => outcome.note_failure(group.there, &error),
            }
        }
        commits.retain(|_, offsets| !offsets.is_empty());
        let results = committed::commit(self.here, &commits).await?;
        for group in groups {
            if let Some(Err(error)) = results.get(&group.there.name) {
                outcome.note_failure(group.there, error);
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
        let id = group.there.name.as_str();
        let mut own = share::fetch_here(self.here, id, self.ends).await?;
        for (partition, here) in &mut own {
            let Some(there) = group.offsets.get(partition) else { continue };
            let may_be_replaced = here.offset > there.offset || (self.is_final() && backlog(there).is_some());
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
        let id = group.there.name.as_str();
        let is_final = self.is_final();
        // A group has a protocol type once a member has joined it here. Share groups are an exception: they have one
        // even if the mirror created them. Their offsets do not expire.
        let was_joined = group.here.is_some_and(|here| !here.protocol.is_empty() && !here.is_share());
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
                    let renews = self.renewals.contains(partition) && !group.there.is_share();
                    let has_other_metadata = own.is_some_and(|own| own.metadata != there.metadata);
                    // Commit again to clear the share state. An earlier promotion attempt may have written
                    // acknowledgements here, and the group may have been reset at the source since.
                    let clears = self.purpose == Purpose::Promote && is_copy && backlog(there).is_some();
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
