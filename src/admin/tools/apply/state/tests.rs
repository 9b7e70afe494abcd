//! Plays all short histories of one topic, one ACL and two nodes. [`Facts`] judges each start by what has happened, and
//! never looks at a stored state.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use sorting::Collect as _;

use super::State;
use super::history::{History, hash};
use super::start::{Loss, Reason, Sharing, Start};
use crate::apply::current::OwnConfigs;
use crate::configs::{Configs, Resource};

const TOPIC: &str = "topic t";
const ACL: &str = "acl ALLOW User:a READ on TOPIC t (LITERAL)";
const KEY: &str = "retention.ms";

/// Without a value, the topic keeps its records for ever.
type Retention = Option<u8>;
const SHORT: Retention = Some(1);
const MEDIUM: Retention = Some(2);
const LONG: Retention = Some(3);
const RETENTIONS: [Retention; 4] = [None, SHORT, MEDIUM, LONG];

fn is_shorter(new: Retention, old: Retention) -> bool {
    new.unwrap_or(u8::MAX) < old.unwrap_or(u8::MAX)
}

/// A version of the file.
#[derive(Clone, Copy, Hash)]
struct Version {
    retention: Retention,
    /// The number of the version that has brought this retention.
    edit: usize,
    has_acl: bool,
}

/// An edit or a change back to an earlier value is a revert.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    EditRetention(Retention),
    EditAcl,
    Apply,
    ApplyAndPrune,
    /// By release 0.4.0, or by a login without rights on the cluster.
    ApplyUnrecorded,
    Change(Retention),
    Revoke,
    Delete,
    /// The topic is deleted, and a client creates it again.
    Recreate,
    Start {
        node: usize,
        version: usize,
    },
    StartWithoutState {
        node: usize,
        version: usize,
    },
}

#[derive(Clone, Default, Hash)]
struct Facts {
    /// The edits that recorded runs have applied to this topic.
    applied_edits: BTreeSet<usize>,
    /// The retention that a file has set last, and those that edits have asked for since.
    of_files: BTreeSet<Retention>,
    /// The retentions of all files that were run.
    tried: BTreeSet<Retention>,
    /// The edit with which a start has changed this topic last, until a node starts with another.
    last_started_edit: Option<usize>,
    was_granted: bool,
    /// True once anything has happened but edits, and recorded runs of the newest file.
    is_disturbed: bool,
    /// True once anybody but the first node has run a file.
    has_other_runs: bool,
}

#[derive(Clone, Default, Hash)]
struct Node {
    state: Option<State>,
    version: Option<usize>,
    has_rolled_back: bool,
}

#[derive(Clone, Hash)]
struct World {
    versions: Vec<Version>,
    sharing: Sharing,
    topic_id: u8,
    has_topic: bool,
    retention: Retention,
    has_acl: bool,
    history: History,
    nodes: [Node; 2],
    facts: Facts,
}

impl World {
    fn empty(retention: Retention, has_acl: bool, sharing: Sharing) -> Self {
        Self {
            versions: vec![Version { retention, edit: 0, has_acl }],
            sharing,
            topic_id: 0,
            has_topic: false,
            retention: None,
            has_acl: false,
            history: History::default(),
            nodes: Default::default(),
            facts: Facts::default(),
        }
    }

    fn running(retention: Retention, has_acl: bool, sharing: Sharing) -> Self {
        let mut world = Self::empty(retention, has_acl, sharing).after(&[start(0, 0), start(1, 0)]);
        world.facts.has_other_runs = false;
        world
    }

    /// Plays a history, which must be one that [`World::steps`] can lead to.
    #[track_caller]
    fn after(mut self, steps: &[Step]) -> Self {
        for step in steps {
            assert!(self.steps().contains(step), "{step:?} is not enumerated");
            assert_eq!(self.play(*step), Ok(()), "{steps:?}");
        }
        self
    }

    fn newest(&self) -> Version {
        *self.versions.last().unwrap()
    }

    fn starts(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for version in 0..self.versions.len() {
            for node in 0..self.nodes.len() {
                steps.extend([start(node, version), Step::StartWithoutState { node, version }]);
            }
        }
        steps
    }

    fn steps(&self) -> Vec<Step> {
        let mut steps = self.starts();
        steps.extend([Step::EditAcl, Step::Apply, Step::ApplyAndPrune, Step::ApplyUnrecorded]);
        steps.extend([Step::Revoke, Step::Delete, Step::Recreate]);
        for retention in RETENTIONS {
            if retention != self.newest().retention {
                steps.push(Step::EditRetention(retention));
            }
            if self.has_topic && retention != self.retention {
                steps.push(Step::Change(retention));
            }
        }
        steps
    }

    fn file(&self, version: Version) -> State {
        let mut file = State { topic_ids: self.topic_ids(), ..State::default() };
        let configs = version.retention.map(|value| (KEY.to_owned(), value.to_string()));
        file.entries.insert(TOPIC.to_owned(), configs.collect_map());
        if version.has_acl {
            file.entries.insert(ACL.to_owned(), Configs::new());
        }
        file
    }

    fn topic_ids(&self) -> BTreeMap<String, String> {
        self.has_topic.then(|| (TOPIC.to_owned(), self.topic_id.to_string())).collect_map()
    }

    fn create_topic(&mut self) {
        self.has_topic = true;
        self.topic_id += 1;
        self.retention = None;
        self.facts.applied_edits.clear();
        self.facts.last_started_edit = None;
        self.facts.of_files = [None].collect_set();
    }

    fn set_by_file(&mut self, version: Version) {
        self.retention = version.retention;
        self.facts.applied_edits.insert(version.edit);
        self.facts.of_files = [version.retention].collect_set();
    }

    fn set_by_start(&mut self, version: Version) {
        // The edits that an older file undoes are due again, unless an operator has overridden them.
        if self.facts.of_files.contains(&self.retention) {
            self.facts.applied_edits.retain(|edit| *edit < version.edit);
        }
        self.set_by_file(version);
        self.facts.last_started_edit = Some(version.edit);
    }

    fn play(&mut self, step: Step) -> Result<(), &'static str> {
        let newest = self.newest();
        self.facts.is_disturbed |= match step {
            Step::EditRetention(_) | Step::EditAcl | Step::Apply | Step::ApplyAndPrune | Step::Delete => false,
            Step::Start { version, .. } => version + 1 < self.versions.len(),
            _ => true,
        };
        match step {
            Step::EditRetention(retention) => {
                self.versions.push(Version { retention, edit: self.versions.len(), ..newest });
            }
            Step::EditAcl => self.versions.push(Version { has_acl: !newest.has_acl, ..newest }),
            Step::Apply | Step::ApplyAndPrune | Step::ApplyUnrecorded => self.apply(step),
            Step::Change(retention) => self.retention = retention,
            Step::Revoke => self.has_acl = false,
            Step::Delete => self.has_topic = false,
            Step::Recreate => self.create_topic(),
            Step::Start { node, version } => return self.start(node, version),
            Step::StartWithoutState { node, version } => {
                self.nodes[node] = Node::default();
                return self.start(node, version);
            }
        }
        Ok(())
    }

    fn apply(&mut self, step: Step) {
        let version = self.newest();
        if !self.has_topic {
            self.create_topic();
        }
        self.has_acl |= version.has_acl;
        if step == Step::ApplyUnrecorded {
            // Nobody can tell this from a change by other means.
            self.retention = version.retention.or(self.retention);
            return;
        }
        let file = self.file(version);
        self.history.set_all(&file);
        if version.retention.is_some() {
            self.set_by_file(version);
        } else if let (Step::ApplyAndPrune, Some(old)) = (step, self.retention) {
            self.history.prune(file.hash_of_key(TOPIC, KEY), hash([&*old.to_string()]));
            self.set_by_file(version);
        }
        if step == Step::ApplyAndPrune && self.has_acl && !version.has_acl {
            self.history.prune(file.hash_of_key(ACL, ""), hash([""]));
            self.has_acl = false;
            self.facts.was_granted = true;
        }
        self.facts.was_granted |= version.has_acl;
        self.facts.tried.insert(version.retention);
        self.facts.has_other_runs = true;
    }

    fn start(&mut self, node: usize, number: usize) -> Result<(), &'static str> {
        let version = self.versions[number];
        self.nodes[node].has_rolled_back |= self.nodes[node].version > Some(number);
        self.facts.has_other_runs |= node != 0;
        self.facts.last_started_edit.take_if(|edit| *edit != version.edit);
        let history = std::mem::take(&mut self.history);
        let mut start = Start::new(self.file(version), self.nodes[node].state.take(), history, self.sharing);
        if !self.has_topic {
            self.create_topic();
            self.set_by_start(version);
        } else if version.retention.is_some() {
            let present = self.retention.map(|value| (KEY.to_owned(), Some(value.to_string()))).collect_map();
            let loss = if is_shorter(version.retention, self.retention) { Loss::Now } else { Loss::None };
            if start.hold_configs(&Resource::topic("t"), &present, loss).contains_key(KEY) {
                self.judge_holding(node, version)?;
            } else if version.retention != self.retention {
                self.judge_change(node, version)?;
                self.set_by_start(version);
            }
            if self.last_retention_of(node) != Some(version.retention) || self.facts.applied_edits.is_empty() {
                self.facts.of_files.insert(version.retention);
            }
        }
        if version.has_acl && !self.has_acl {
            self.has_acl = start.hold_acl(ACL, false).is_none();
            match (self.has_acl, self.facts.was_granted) {
                (true, true) => return Err("a revoked ACL is back"),
                (false, false) => return Err("a new ACL is not added"),
                _ => {}
            }
        }
        self.facts.was_granted |= version.has_acl;
        self.facts.tried.insert(version.retention);
        let (state, history) = start.finish(self.topic_ids());
        self.history = history;
        self.nodes[node].state = Some(state);
        // To start with the same text as a later version that was applied is to start with that version.
        let is_same = |later: &Version| later.retention == version.retention && later.has_acl == version.has_acl;
        let same = self.versions.iter().rposition(|it| is_same(it) && self.facts.applied_edits.contains(&it.edit));
        self.nodes[node].version = same.max(Some(number));
        Ok(())
    }

    fn last_retention_of(&self, node: usize) -> Option<Retention> {
        self.nodes[node].version.map(|number| self.versions[number].retention)
    }

    fn judge_change(&self, node: usize, version: Version) -> Result<(), &'static str> {
        if self.facts.last_started_edit == Some(version.edit) {
            return Err("a start without an edit undoes a change");
        }
        if !is_shorter(version.retention, self.retention) {
            return Ok(());
        }
        if self.nodes[node].version.is_none() {
            return Err("a node without a state deletes records");
        }
        if !self.facts.of_files.contains(&self.retention) {
            return Err("an operator's retention is shortened");
        }
        // To give a node an older file in place of the one that is in force is an edit too.
        let last = self.last_retention_of(node);
        let was_in_force = last == Some(None) || last.is_some_and(|last| self.facts.of_files.contains(&last));
        let is_rollback = self.nodes[node].has_rolled_back && was_in_force && last != Some(version.retention);
        if self.facts.applied_edits.contains(&version.edit) && !is_rollback {
            return Err("an edit that deletes records is repeated");
        }
        Ok(())
    }

    fn judge_holding(&self, node: usize, version: Version) -> Result<(), &'static str> {
        let is_first = !self.facts.tried.contains(&version.retention);
        if is_first && !is_shorter(version.retention, self.retention) {
            return Err("a longer retention is not applied");
        }
        let is_ordinary = !self.facts.is_disturbed && self.nodes[node].version.is_some();
        if is_ordinary && (is_first || !self.facts.has_other_runs) {
            return Err("an ordinary edit is not applied");
        }
        Ok(())
    }
}

fn start(node: usize, version: usize) -> Step {
    Step::Start { node, version }
}

/// Plays all histories of up to `length` steps, the shortest first. Those that lead to the same world go on as one.
fn enumerate(first: World, length: usize) {
    let mut seen = BTreeSet::new();
    let mut worlds = vec![(first, Vec::new())];
    for left in (0..length).rev() {
        let mut faults = Vec::new();
        for (world, steps) in std::mem::take(&mut worlds) {
            // Only a start can be at fault.
            for step in if left == 0 { world.starts() } else { world.steps() } {
                let mut next = world.clone();
                if let Err(fault) = next.play(step) {
                    faults.push(format!("{fault}: {steps:?}, and then {step:?}"));
                    continue;
                }
                if left > 0 && seen.insert(fingerprint(&next)) {
                    worlds.push((next, [&steps[..], &[step]].concat()));
                }
            }
        }
        faults.truncate(20);
        assert!(faults.is_empty(), "{faults:#?}");
    }
}

fn fingerprint(world: &World) -> u64 {
    let mut hasher = DefaultHasher::new();
    world.hash(&mut hasher);
    hasher.finish()
}

fn length() -> usize {
    seed::short_or_long(4, 5)
}

#[test]
fn all_histories_of_a_running_cluster() {
    enumerate(World::running(MEDIUM, true, Sharing::SeveralBrokers), length());
}

#[test]
fn all_histories_of_one_broker_with_two_states_and_a_file_without_values() {
    enumerate(World::running(None, false, Sharing::OneBroker), length());
}

#[test]
fn all_histories_after_an_edit_that_the_file_has_reverted() {
    let edits = [Step::EditRetention(SHORT), Step::EditRetention(MEDIUM)];
    enumerate(World::running(MEDIUM, true, Sharing::SeveralBrokers).after(&edits), length() - 1);
}

#[test]
fn all_histories_of_a_new_cluster() {
    enumerate(World::empty(MEDIUM, true, Sharing::SeveralBrokers), length());
}

#[test]
fn the_histories_include_those_that_have_deleted_records() {
    let cluster = || World::running(MEDIUM, true, Sharing::SeveralBrokers);
    // A restart applies the whole file again.
    let world = cluster().after(&[Step::Change(LONG), Step::Revoke, start(0, 0)]);
    assert!(world.retention == LONG && !world.has_acl);

    // The next node repeats an edit that was reverted.
    let steps = [Step::EditRetention(SHORT), start(0, 1), Step::Change(MEDIUM), start(1, 1)];
    assert_eq!(cluster().after(&steps).retention, MEDIUM);

    // So does a second state file for the same broker.
    assert_eq!(World::running(None, false, Sharing::OneBroker).after(&steps).retention, MEDIUM);

    // What was applied by hand passes for an edit.
    for apply in [Step::Apply, Step::ApplyUnrecorded] {
        assert_eq!(cluster().after(&[Step::Delete, apply, Step::Change(LONG), start(0, 0)]).retention, LONG);
    }
}

#[test]
fn a_late_node_does_not_reach_a_reverted_value_by_way_of_an_older_file() {
    let by_hand = [Step::EditRetention(LONG), Step::Apply, Step::EditRetention(SHORT), Step::Apply, Step::Change(LONG)];
    let world = World::running(MEDIUM, true, Sharing::SeveralBrokers).after(&by_hand);
    assert_eq!(world.after(&[start(0, 1), start(0, 2)]).retention, LONG);
}

#[test]
fn an_edit_counts_once_in_any_rollout_and_so_does_its_rollback() {
    let mut world = World::running(LONG, true, Sharing::SeveralBrokers).after(&[Step::EditRetention(SHORT)]);
    let new_disk = Step::StartWithoutState { node: 1, version: 0 };
    for (step, retention) in [
        (start(0, 1), SHORT),
        (start(1, 0), SHORT),
        (new_disk, SHORT),
        (start(1, 1), SHORT),
        (start(0, 0), LONG),
        (start(1, 1), LONG),
        (start(1, 0), LONG),
        (start(1, 1), SHORT),
    ] {
        world = world.after(&[step]);
        assert_eq!(world.retention, retention, "{step:?}");
    }
    let mut other_file = State::default();
    other_file.entries.insert("topic other".to_owned(), Configs::new());
    world.history = Start::new(other_file, None, world.history, world.sharing).finish(BTreeMap::new()).1;
    assert_eq!(world.after(&[start(1, 0)]).retention, LONG, "another file hides no rollback");
}

/// Returns why a start holds back a value, if the cluster has no history.
fn held(key: &str, [own, present, new]: [Option<&str>; 3], sharing: Sharing, loss: Loss) -> Option<Reason> {
    let file = |value: &str| {
        let configs = [(key.to_owned(), value.to_owned())].collect_map();
        State { entries: [(TOPIC.to_owned(), configs)].collect_map(), ..State::default() }
    };
    let present: OwnConfigs = present.map(|value| (key.to_owned(), Some(value.to_owned()))).collect_map();
    let mut start = Start::new(file(new.unwrap()), own.map(file), History::default(), sharing);
    start.hold_configs(&Resource::topic("t"), &present, loss).remove(key)
}

#[test]
fn without_a_history_only_a_single_machine_deletes_records() {
    let edit = ["2", "2", "1"].map(Some);
    assert_eq!(held(KEY, edit, Sharing::Off, Loss::Now), None);
    assert_eq!(held(KEY, edit, Sharing::OneBroker, Loss::Now), None);
    assert_eq!(held(KEY, edit, Sharing::SeveralBrokers, Loss::Later), Some(Reason::MayDelete));
    assert_eq!(held(KEY, [None, None, Some("1")], Sharing::SeveralBrokers, Loss::Later), None, "a first start");
}

#[test]
fn the_limits_of_compaction_count_as_retention_and_spelling_is_no_change() {
    for key in ["delete.retention.ms", "min.compaction.lag.ms"] {
        assert_eq!(held(key, ["2", "3", "1"].map(Some), Sharing::Off, Loss::None), Some(Reason::MayDelete));
        assert_eq!(held(key, ["2", "3", "4"].map(Some), Sharing::Off, Loss::None), None);
    }
    assert_eq!(held("remote.storage.enable", ["TRUE", "true", "false"].map(Some), Sharing::Off, Loss::Now), None);
}

#[test]
fn the_states_of_release_0_4_0_carry_over() {
    // That release wrote these after a file with the ACL and a short retention, and then one with only a long retention.
    const HISTORY: &str = r#"{"versions":[63701938286346,189116519121029],"values":{"25741241072893":8795170780352}}"#;
    const STATE: &str = r#"{"cluster_id": "", "entries": {"topic t": {"retention.ms": "3"}},
        "topic_ids": {"topic t": "2c8a2e31-3025-4bc5-847d-81096f75313e"}}"#;
    let own: State = serde_json::from_str(STATE).unwrap();
    let world = World::empty(SHORT, true, Sharing::SeveralBrokers);
    let first_file = State { topic_ids: own.topic_ids.clone(), ..world.file(world.newest()) };
    for (own, present, reason) in
        [(Some(&own), "3", None), (Some(&own), "2", Some(Reason::MayDelete)), (None, "3", Some(Reason::NotEdited))]
    {
        let history = serde_json::from_str(HISTORY).unwrap();
        let mut start = Start::new(first_file.clone(), own.cloned(), history, world.sharing);
        let present = [(KEY.to_owned(), Some(present.to_owned()))].collect_map();
        assert_eq!(start.hold_configs(&Resource::topic("t"), &present, Loss::Now).remove(KEY), reason);
        assert!(start.hold_acl(ACL, false).is_some());
    }
}
