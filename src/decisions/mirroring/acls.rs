//! Decides which of the source's ACLs on topics a mirror copies.
//!
//! An ACL is copied if it covers a topic that the mirror is copying.
//!
//! An ACL may also cover no topic at all. The schema registry checks the rights on a subject such as
//! `com.example.Order` as if the subject were a topic, and a prefix may be meant for topics that are created later. An
//! ACL without a topic is copied only while the mirror is responsible for the subjects or topics that it may cover.
//!
//! But an ACL may only seem to cover no topic, because the source hides the topics that the mirror's login may not
//! describe. Such an ACL belongs to another team. So an allowance without a topic needs evidence that it is meant for
//! this mirror: a pattern of `--topics` selects its name, or it covers a copied subject.
//!
//! An ACL that covers only topics which the mirror is not copying would change rights that the mirror must leave alone.
//! For example, a denial that locks old producers out of the source must not lock them out of the promoted topic here.
//! The operator is told of the ACLs that are not copied, if they may matter here.

use std::collections::BTreeSet;

use model::InternalTopic;

use crate::{Filter, State};

const SCHEMAS: &str = InternalTopic::Schemas.name();

/// The names that an ACL covers.
#[derive(Clone, Copy, Debug)]
pub enum AclScope<'a> {
    /// One name, or all names if it is `*`.
    Literal(&'a str),
    /// The names with this prefix.
    Prefixed(&'a str),
}

/// What to do with an ACL that only the source has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AclChoice {
    /// Copy it.
    Copy,
    /// Tell the operator that it is not copied, for this reason.
    Report(&'static str),
    /// It does not concern this cluster.
    Ignore,
}

/// The topics of both clusters, as one mirror sees them.
pub struct AclTopics<'a> {
    filter: &'a Filter,
    copies_acls_without_topic: bool,
    /// True if the mirror has `_schemas`, which holds the subjects of all topics, even of those that are not selected.
    has_schemas: bool,
    running: BTreeSet<&'a str>,
    paused: BTreeSet<&'a str>,
    promoted: BTreeSet<&'a str>,
    /// The topics here that do not belong to this mirror.
    own: BTreeSet<&'a str>,
    /// The source's topics that the mirror does not select.
    unselected: BTreeSet<&'a str>,
    /// The copied subjects that do not belong to a topic.
    subjects: BTreeSet<&'a str>,
}

impl AclScope<'_> {
    fn covers_any(self, names: &BTreeSet<&str>) -> bool {
        match self {
            Self::Literal("*") => !names.is_empty(),
            Self::Literal(name) => names.contains(name),
            Self::Prefixed(prefix) => names.range(prefix..).next().is_some_and(|name| name.starts_with(prefix)),
        }
    }
}

impl<'a> AclTopics<'a> {
    /// Starts without any topics. `filter` selects the mirror's topics. The second argument is the mirror's
    /// [`Definition::copies_acls_without_topic`](crate::Definition::copies_acls_without_topic).
    pub fn new(filter: &'a Filter, copies_acls_without_topic: bool) -> Self {
        Self {
            filter,
            copies_acls_without_topic,
            has_schemas: false,
            running: BTreeSet::new(),
            paused: BTreeSet::new(),
            promoted: BTreeSet::new(),
            own: BTreeSet::new(),
            unselected: BTreeSet::new(),
            subjects: BTreeSet::new(),
        }
    }

    /// Adds a topic of this cluster. `state` is `None` unless the topic belongs to this mirror.
    pub fn add_here(&mut self, name: &'a str, state: Option<State>) {
        self.has_schemas |= state.is_some() && name == SCHEMAS;
        let names = match state {
            Some(State::Mirroring) => &mut self.running,
            Some(State::Paused) => &mut self.paused,
            Some(State::Stopping | State::Stopped) => &mut self.promoted,
            None => &mut self.own,
        };
        names.insert(name);
    }

    /// Adds a topic of the source.
    pub fn add_at_source(&mut self, name: &'a str) {
        if InternalTopic::named(name).is_some() || !self.filter.takes(name) {
            self.unselected.insert(name);
        }
    }

    /// Adds a subject of the `_schemas` that the mirror copies.
    pub fn add_subject(&mut self, name: &'a str) {
        // `_schemas` is copied whole, so `hr.salaries-value` arrives even if the topic `hr.salaries` is hidden.
        let belongs_to_topic = name.ends_with("-key") || name.ends_with("-value");
        if !belongs_to_topic {
            self.subjects.insert(name);
        }
    }

    /// Returns true if the ACL covers a topic that the mirror is copying.
    pub fn covers_running_copy(&self, scope: AclScope<'_>) -> bool {
        scope.covers_any(&self.running)
    }

    /// Decides whether to copy an ACL, judging by the names that it covers.
    pub fn choose(&self, scope: AclScope<'_>, is_denial: bool) -> AclChoice {
        if self.covers_running_copy(scope) {
            return AclChoice::Copy;
        }
        if scope.covers_any(&self.promoted) {
            // An ACL that names only the promoted topic is about the source's topic, which is no longer in use.
            return match scope {
                AclScope::Literal(name) if name != "*" => AclChoice::Ignore,
                _ => AclChoice::Report("it covers a promoted topic"),
            };
        }
        if scope.covers_any(&self.paused) {
            return AclChoice::Report("it covers a paused topic");
        }
        if scope.covers_any(&self.unselected) {
            let may_matter = match scope {
                // The prefix may also cover subjects, or topics that the mirror will select later.
                AclScope::Prefixed(prefix) => self.has_schemas || self.filter.takes(prefix),
                AclScope::Literal("*") => true,
                // The topic's subjects arrive with `_schemas`. Without the denial, a right on `*` would open them.
                AclScope::Literal(_) => self.has_schemas && is_denial,
            };
            if may_matter {
                return AclChoice::Report("it covers a topic that the mirror does not select");
            }
            return AclChoice::Ignore;
        }
        if scope.covers_any(&self.own) {
            return AclChoice::Report("it covers a topic here that does not belong to the mirror");
        }
        self.choose_without_topic(scope, is_denial)
    }

    /// Decides on an ACL that covers no topic of either cluster, and so is meant for subjects or for future topics.
    fn choose_without_topic(&self, scope: AclScope<'_>, is_denial: bool) -> AclChoice {
        if !self.copies_acls_without_topic {
            return AclChoice::Report("it covers no topic, and an earlier release has stored this mirror");
        }
        // In these two cases the subjects here belong to this cluster, so the source must not decide who may use them.
        if self.own.contains(SCHEMAS) {
            return AclChoice::Report("it covers no topic, and may cover this cluster's own subjects");
        }
        if self.promoted.contains(SCHEMAS) {
            return AclChoice::Report("it covers no topic, and may cover subjects of the promoted _schemas");
        }
        // A mirror without `_schemas` brings no subjects, so it needs only the ACLs of topics that it will select.
        let (AclScope::Literal(name) | AclScope::Prefixed(name)) = scope;
        if !self.has_schemas && !self.filter.takes(name) {
            return AclChoice::Report("it covers no topic, and the mirror does not select that name");
        }
        if is_denial || self.filter.takes_explicitly(name) || scope.covers_any(&self.subjects) {
            return AclChoice::Copy;
        }
        AclChoice::Report("it may be meant for topics that the source hides, and --topics does not select its name")
    }
}

#[cfg(test)]
mod tests {
    use super::AclScope::{Literal, Prefixed};
    use super::*;
    use crate::Selection;

    fn filter() -> Filter {
        Selection { include: Vec::new(), exclude: vec!["hr.*".into(), "shop.tmp".into()] }.filter().unwrap()
    }

    fn topics(filter: &Filter, is_new: bool) -> AclTopics<'_> {
        let mut topics = AclTopics::new(filter, is_new);
        topics.add_here("team.running", Some(State::Mirroring));
        topics.add_here("team.moved", Some(State::Stopped));
        topics.add_here("resting", Some(State::Paused));
        topics.add_here("local.logs", None);
        for name in ["team.running", "team.moved", "resting", "hr.pay", "shop.tmp", "next.topic"] {
            topics.add_at_source(name);
        }
        topics
    }

    fn outcome(topics: &AclTopics<'_>, scope: AclScope<'_>, is_denial: bool) -> &'static str {
        match topics.choose(scope, is_denial) {
            AclChoice::Copy => "copied",
            AclChoice::Ignore => "ignored",
            AclChoice::Report(reason) => reason,
        }
    }

    #[test]
    fn a_denial_is_copied_if_it_covers_a_running_copy_or_no_other_topic() {
        let filter = filter();
        let topics = topics(&filter, true);
        for (scope, expected) in [
            (Literal("*"), "copied"),
            (Prefixed("team."), "copied"),
            (Literal("com.example.Order"), "copied"),
            (Prefixed("com.example."), "copied"),
            (Prefixed("next."), "copied"),
            (Literal("team.moved"), "ignored"),
            (Prefixed("team.m"), "a promoted topic"),
            (Literal("resting"), "a paused topic"),
            (Prefixed("local."), "does not belong to the mirror"),
            (Prefixed("shop."), "does not select"),
            (Prefixed("hr."), "ignored"),
            (Literal("hr.pay"), "ignored"),
        ] {
            let found = outcome(&topics, scope, true);
            assert!(found.ends_with(expected), "{scope:?}: {found}");
        }
    }

    #[test]
    fn with_the_schemas_the_acls_of_unselected_topics_may_matter() {
        let filter = filter();
        let mut topics = topics(&filter, true);
        topics.add_here("_schemas", Some(State::Mirroring));
        assert!(outcome(&topics, Prefixed("hr."), false).ends_with("does not select"));
        assert!(outcome(&topics, Literal("hr.pay"), true).ends_with("does not select"));
        assert_eq!(outcome(&topics, Literal("hr.pay"), false), "ignored");
    }

    #[test]
    fn an_acl_without_a_topic_is_copied_only_while_the_subjects_follow_the_source() {
        let filter = filter();
        for (state, expected) in [
            (Some(State::Mirroring), "copied"),
            (Some(State::Paused), "copied"),
            (Some(State::Stopping), "the promoted _schemas"),
            (Some(State::Stopped), "the promoted _schemas"),
            (None, "own subjects"),
        ] {
            let mut topics = topics(&filter, true);
            topics.add_here("_schemas", state);
            topics.add_subject("com.example.Order");
            for is_denial in [false, true] {
                let found = outcome(&topics, Prefixed("com."), is_denial);
                assert!(found.ends_with(expected), "{state:?}: {found}");
                assert_eq!(outcome(&topics, Prefixed("team."), is_denial), "copied");
            }
        }
    }

    #[test]
    fn without_the_schemas_an_acl_without_a_topic_needs_a_selected_name() {
        let filter = Selection { include: vec!["orders.*".into(), "_schemas".into()], exclude: Vec::new() };
        let filter = filter.filter().unwrap();
        let mut topics = AclTopics::new(&filter, true);
        assert_eq!(outcome(&topics, Prefixed("orders.eu."), false), "copied");
        assert!(outcome(&topics, Prefixed("com."), false).ends_with("does not select that name"));
        assert!(outcome(&topics, Literal("com.example.Order"), false).ends_with("does not select that name"));
        topics.add_here("_schemas", Some(State::Mirroring));
        assert_eq!(outcome(&topics, Prefixed("com."), true), "copied");
    }

    #[test]
    fn an_allowance_without_a_topic_needs_a_pattern_or_a_subject_that_belongs_to_no_topic() {
        for (include, for_later_topics) in [(vec![], false), (vec!["shop[.].*".into(), "_schemas".into()], true)] {
            let filter = Selection { include, exclude: Vec::new() }.filter().unwrap();
            let mut topics = AclTopics::new(&filter, true);
            topics.add_here("_schemas", Some(State::Mirroring));
            for subject in ["hr.salaries-value", "hr.salaries-key", "com.example.Order"] {
                topics.add_subject(subject);
            }
            for (scope, is_copied) in [
                (Prefixed("hr."), false),
                (Literal("hr.salaries"), false),
                (Literal("hr.salaries-value"), false),
                (Prefixed("com.other."), false),
                (Prefixed("com.example."), true),
                (Literal("com.example.Order"), true),
                (Prefixed("shop."), for_later_topics),
            ] {
                let expected = if is_copied { "copied" } else { "does not select its name" };
                assert!(outcome(&topics, scope, false).ends_with(expected), "{scope:?}");
                assert_eq!(outcome(&topics, scope, true), "copied", "{scope:?}");
            }
        }
    }

    #[test]
    fn a_mirror_of_an_earlier_release_copies_only_the_acls_of_running_copies() {
        let filter = filter();
        let topics = topics(&filter, false);
        assert_eq!(outcome(&topics, Prefixed("team."), false), "copied");
        assert!(outcome(&topics, Prefixed("com.example."), false).contains("earlier release"));
    }
}
