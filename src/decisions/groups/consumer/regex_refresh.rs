//! Finds the topics that match a group's regex subscriptions. Matching can be slow, so it runs outside the coordinator,
//! and the result comes back as an event (`GroupMetadataManager.refreshRegularExpressions`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::TopicName;

use super::group::{ConsumerGroup, ResolvedRegex};
use super::pattern;
use super::records::Draft;
use crate::history::NO_MEMBER;
use crate::{ClusterView, Decision, Effect, Event, Group, GroupId, Groups, State, VisibleTopics};

/// A task that matches a group's regular expressions against the cluster's topics. It is cheap to clone.
#[derive(Clone, Debug, PartialEq)]
pub struct RegexRefresh {
    group: GroupId,
    regexes: Vec<Arc<str>>,
    cluster: Arc<ClusterView>,
    /// The topics visible to the client whose heartbeat triggered the refresh. As in Kafka, only these can match.
    visible_topics: VisibleTopics,
}

/// The topics that each regular expression of a group matched.
#[derive(Clone, Debug, PartialEq)]
pub struct ResolvedRegexes {
    pub(crate) group: GroupId,
    topics: BTreeMap<Arc<str>, BTreeSet<TopicName>>,
    /// The offset of the metadata image that the topics were taken from ([`ClusterView::version`]).
    version: i64,
}

impl RegexRefresh {
    /// Matches the expressions. Send the returned event to the coordinator that requested the refresh.
    pub fn run(self) -> Event {
        let names = self.cluster.topics().map(|(name, _)| name);
        let mut topics = pattern::resolve(self.regexes.iter(), names);
        topics.values_mut().for_each(|topics| topics.retain(|topic| self.visible_topics.contains(topic)));
        Event::RegexesResolved(ResolvedRegexes { group: self.group, topics, version: self.cluster.version })
    }
}

impl Groups {
    /// Creates a task that resolves all regular expressions that the members of `draft.group` subscribe to.
    pub(crate) fn regex_refresh(&self, draft: &Draft, visible_topics: VisibleTopics) -> RegexRefresh {
        let regexes = draft.group.regex_subscribers().keys().cloned().collect();
        RegexRefresh { group: draft.id.clone(), regexes, cluster: self.cluster.clone(), visible_topics }
    }

    /// Requests the refresh, to be carried out once the records in `out` are committed.
    pub(crate) fn start_regex_refresh(&mut self, refresh: Option<RegexRefresh>, out: &mut Decision) {
        if let Some(refresh) = refresh {
            self.consumer.refreshing_regexes.insert(refresh.group.clone());
            out.effects.push(Effect::RefreshRegexes(refresh));
        }
    }

    /// Writes a record for each expression, listing the topics that it matched. Bumps the group epoch if the matches
    /// have changed. Skips expressions without subscribers.
    pub(crate) fn on_regexes_resolved(&mut self, state: &State, resolved: ResolvedRegexes, out: &mut Decision) {
        self.consumer.refreshing_regexes.remove(&resolved.group);
        let Some(Group::Consumer(group)) = state.group(&resolved.group) else { return };
        let mut draft = Draft::of(&resolved.group, Some(group));
        let mut changed = false;
        for (regex, topics) in resolved.topics {
            if !draft.group.regex_subscribers().contains_key(&regex) {
                continue;
            }
            changed |= match draft.group.resolved_regex(&regex) {
                Some(old) => old.topics != topics,
                None => !topics.is_empty(),
            };
            draft.write_regex(&regex, &ResolvedRegex { topics, version: resolved.version, at: out.wall });
        }
        changed |= has_unsubscribed_target(&draft.group, &self.cluster);
        if changed {
            draft.explain(NO_MEMBER, "the topics that match the members' regular expressions have changed");
        }
        self.bump_group_epoch(&mut draft, changed);
        self.write_draft(draft, out);
    }
}

/// Returns true if the current target assignment gives a member a topic that the member no longer subscribes to. This
/// happens if only the member's previous regular expression matched the topic. The member does not take those
/// partitions, so nobody reads them until a new group epoch brings a new target assignment (KAFKA-21409).
fn has_unsubscribed_target(group: &ConsumerGroup, cluster: &ClusterView) -> bool {
    if group.assignment_epoch < group.epoch {
        return false;
    }
    for member in group.members() {
        let Some(regex) = &member.regex else { continue };
        let Some(matched) = group.resolved_regex(regex) else { continue };
        let target = group.target(&member.id);
        let mut names = target.keys().filter_map(|topic| cluster.name(*topic));
        if names.any(|name| !member.topics.contains(name) && !matched.topics.contains(name)) {
            return true;
        }
    }
    false
}
