//! Tracks the subscription of a group. Decides when to refresh its regular expressions (match them against the topics
//! again), and bumps the group epoch when the subscription or its topics change.

use model::{ErrorCode, Timestamp};

use super::group::ConsumerGroup;
use super::member::Member;
use super::records::Draft;
use super::{ApiError, pattern};
use crate::history::{JOINED, STATIC_MEMBER_RETURNED, event, with_topics};
use crate::modern::GroupMember;
use crate::{GroupId, Groups};

/// The minimum time between two refreshes of a group's regular expressions, in milliseconds.
const REFRESH_AT_MOST_EVERY_MS: i64 = 10_000;

/// The effect of a heartbeat on the regular expressions of the group (`UpdateRegularExpressionStatus`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RegexChange {
    /// True if the member's regular expression has changed.
    pub changed: bool,
    /// True if a new target assignment can be computed at once, without first matching the expression against the
    /// topics. This is so if we already know which topics the member's new expression matches, or if the member has
    /// dropped its expression.
    pub resolved: bool,
    /// True if the group's expressions must be refreshed now.
    pub refresh: bool,
}

impl Groups {
    /// Updates the group for a member's new regular expression (`maybeUpdateRegularExpressions`). `old` and `before`
    /// are the member and the group before the request; `new` and `draft` include the request's changes. The wall-clock
    /// time `wall` is used to decide whether a refresh is due.
    ///
    /// # Errors
    /// INVALID_REGULAR_EXPRESSION if the member's new expression is invalid.
    pub(crate) fn update_regex(
        &self,
        wall: Timestamp,
        before: &ConsumerGroup,
        (old, new): (&Member, &Member),
        draft: &mut Draft,
    ) -> Result<RegexChange, ApiError> {
        let subscribers = |regex: &str| before.regex_subscribers().get(regex).copied().unwrap_or(0);
        let mut change = RegexChange { changed: old.regex != new.regex, resolved: false, refresh: false };
        if change.changed {
            if let Some(regex) = old.regex.as_ref().filter(|regex| subscribers(regex) == 1) {
                draft.delete_regex(regex);
            }
            match &new.regex {
                Some(regex) if subscribers(regex) == 0 => {
                    pattern::check(regex).map_err(|why| {
                        let what = "is not a valid regular expression";
                        let message = format!("SubscribedTopicRegex `{regex}` {what}: {why}.");
                        ApiError::new(ErrorCode::InvalidRegularExpression, message)
                    })?;
                    change.refresh = true;
                }
                Some(regex) => change.resolved = before.resolved_regex(regex).is_some(),
                None => change.resolved = true,
            }
        }
        change.refresh = self.must_refresh_regexes(wall, before, draft, change.refresh);
        Ok(change)
    }

    fn must_refresh_regexes(
        &self,
        wall: Timestamp,
        before: &ConsumerGroup,
        draft: &Draft,
        has_new_regex: bool,
    ) -> bool {
        if self.consumer.is_refreshing_regexes(&draft.id) || !has_new_regex && before.regex_subscribers().is_empty() {
            return false;
        }
        let subscribed = draft.group.regex_subscribers();
        let Some((_, last)) = before.resolved_regexes().next() else { return !subscribed.is_empty() };
        // Skip the refresh if the last one was recent. If clock skew puts the last one in the future, `elapsed_ms` is
        // negative and the refresh counts as due.
        let elapsed_ms = wall.ms_since(last.at);
        if (0..=REFRESH_AT_MOST_EVERY_MS).contains(&elapsed_ms) {
            return false;
        }
        let due = has_new_regex
            || subscribed.size() != before.resolved_regexes().count()
            || last.version < self.consumer.newest_topic_version
            || !(0..=i64::from(self.settings.consumer.regex_refresh_interval_ms)).contains(&elapsed_ms);
        due && !subscribed.is_empty()
    }

    /// Adds an event to the group's rebalance history if a member has joined or changed its subscription. `old` and
    /// `before` are the member and the group before the request. `client_reason` is the reason that the client gave for
    /// joining (KIP-800).
    pub(crate) fn explain_subscription(
        before: &ConsumerGroup,
        (old, new): (&Member, &Member),
        client_reason: Option<&str>,
        draft: &mut Draft,
    ) {
        let is_new = before.member(&new.id).is_none();
        if !is_new && old.topics == new.topics && old.regex == new.regex {
            return; // Nothing changed, so there is nothing to record.
        }
        let mut reason = match &new.instance {
            Some(instance) if is_new && before.static_member(instance).is_some() => STATIC_MEMBER_RETURNED,
            _ if is_new => JOINED,
            _ => "changed its subscription".into(),
        };
        if let Some(regex) = &new.regex {
            reason.text = format!("{} with the regular expression {regex}", reason.text).into();
        }
        draft.events.push(with_topics(event(new.names(), reason.with_given(client_reason)), &*new.topics));
    }

    /// Bumps the group epoch if `force` is true or the metadata hash has changed.
    pub(crate) fn bump_group_epoch(&mut self, draft: &mut Draft, force: bool) {
        let hash = self.metadata_hash(draft.group.topics().keys());
        if let Some(epoch) = draft.next_epoch(hash, force) {
            draft.write_epoch(epoch, hash);
        }
    }

    /// Returns true if the metadata of the subscribed topics has changed since the group epoch was last bumped.
    pub(crate) fn have_topics_changed(&mut self, id: &GroupId, group: &ConsumerGroup) -> bool {
        if !self.topic_checks.must_check(id, &self.cluster) {
            return false;
        }
        let changed = self.metadata_hash(group.topics().keys()) != group.metadata_hash;
        // If the topics have changed, do not mark them as checked. Our caller does not bump the group epoch, but only
        // tells a classic member to rejoin. The epoch is bumped when that member's JoinGroup detects the change again,
        // and it would skip the check if the topics were marked.
        if !changed {
            self.topic_checks.mark_checked(id, &self.cluster);
        }
        changed
    }
}
