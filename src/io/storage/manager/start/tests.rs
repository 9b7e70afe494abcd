//! A test for each row of the tables in `cases.rs`, without files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use config::NodeConfig;
use model::{ClusterId, DirectoryId, LeaderEpoch, LogSummary, NodeId, Offset, TopicPartition};

use super::cases::{FoundLog, Vacancy, choose_copy};
use super::survey::{Disk, Found, State};
use super::*;
use crate::manager::CreateError;
use crate::meta_properties::MetaProperties;

fn id(number: u8) -> DirectoryId {
    DirectoryId::from_bytes([number; 16])
}

fn cluster(name: &str) -> ClusterId {
    ClusterId(name.to_owned())
}

fn found(path: &str, state: State) -> Found {
    Found { path: path.into(), state, has_metadata_folder: false, is_from_zookeeper: false }
}

fn meta(number: u8) -> MetaProperties {
    MetaProperties { cluster_id: cluster("ours"), node_id: NodeId(1), directory_id: Some(id(number)) }
}

fn formatted(path: &str, number: u8) -> Found {
    found(path, State::Formatted(meta(number)))
}

fn empty(path: &str) -> Found {
    found(path, State::Empty)
}

fn with_data(path: &str, folder: &str) -> Found {
    found(path, State::WithData(folder.into()))
}

fn unreadable(path: &str) -> Found {
    found(path, State::Unreadable("no access".to_owned()))
}

fn with_metadata(dir: Found) -> Found {
    Found { has_metadata_folder: true, ..dir }
}

struct Node {
    dirs: Survey,
    config: NodeConfig,
    company: Option<&'static str>,
}

impl Node {
    fn plan(&self) -> Result<Plan, Refusal> {
        self.dirs.plan(&self.config, self.company)
    }

    fn with_metadata_dir(mut self, dir: Found) -> Self {
        self.dirs.metadata_dir = dir;
        self
    }
}

/// Node 1 of a dynamic quorum, with both roles. Its metadata log belongs in the first directory.
fn node<const N: usize>(log_dirs: [Found; N]) -> Node {
    let dirs = Survey { metadata_dir: log_dirs[0].clone(), log_dirs: log_dirs.into(), other_metadata_logs: Vec::new() };
    Node { dirs, config: NodeConfig::from_settings(config::preset::single_node()).unwrap(), company: None }
}

fn container<const N: usize>(log_dirs: [Found; N]) -> Node {
    let mut node = node(log_dirs);
    node.config.container_cluster_id = Some("of the image".to_owned());
    node
}

#[track_caller]
fn assert_conflict(node: &Node, words: &str) {
    let plan = node.plan();
    assert!(matches!(&plan, Err(Refusal::Conflict(text)) if text.contains(words)), "{plan:?}");
}

#[track_caller]
fn assert_unprepared(node: &Node, words: &str) {
    let plan = node.plan();
    assert!(matches!(&plan, Err(Refusal::Unprepared(text)) if text.contains(words)), "{plan:?}");
}

#[track_caller]
fn opening(node: &Node) -> Opening {
    match node.plan() {
        Ok(Plan::Open(opening)) => opening,
        other => panic!("{other:?}"),
    }
}

#[track_caller]
fn steps(node: &Node) -> Vec<Step> {
    opening(node).steps.into_iter().map(|(_, step)| step).collect()
}

#[test]
fn case_01_a_node_needs_its_metadata_directory_and_one_log_directory() {
    assert_unprepared(&node([unreadable("/a"), formatted("/b", 2)]), "/a cannot be used: no access");
    assert_unprepared(&node([empty("/a"), unreadable("/b")]), "/b cannot be used");
    assert_unprepared(&container([empty("/a"), unreadable("/b")]), "/b cannot be used");
}

#[test]
fn case_02_of_zookeepers_directories_only_those_of_a_migrated_broker_are_used() {
    let old = Found { is_from_zookeeper: true, ..formatted("/a", 1) };
    let (mut unmigrated, mut migrated) = (node([old.clone()]), node([with_metadata(old)]));
    assert_conflict(&migrated, "used ZooKeeper");
    (unmigrated.config.is_controller, migrated.config.is_controller) = (false, false);
    assert_conflict(&unmigrated, "used ZooKeeper");
    assert_eq!(steps(&migrated), [Step::Use(id(1))]);
}

#[test]
fn case_03_the_directories_are_distinct_and_belong_to_one_node() {
    for (state, words) in [
        (State::Invalid("no node.id".to_owned()), "/b: no node.id"),
        (State::Formatted(MetaProperties { node_id: NodeId(2), ..meta(2) }), "/b belongs to node 2, not to node 1"),
        (State::Formatted(MetaProperties { cluster_id: cluster("x"), ..meta(2) }), "/b belongs to cluster x"),
        (State::Formatted(meta(1)), "/b is the same directory as /a"),
    ] {
        assert_conflict(&node([formatted("/a", 1), found("/b", state)]), words);
    }
}

#[test]
fn case_04_a_container_formats_over_its_own_logs_only() {
    let own = || with_metadata(with_data("/a", "__cluster_metadata-0"));
    for node in [container([own()]), container([own(), with_data("/b", "t-0")])] {
        assert_eq!(node.plan(), Ok(Plan::FormatAll("of the image".to_owned())));
    }
    assert_conflict(&container([with_data("/a", "t-0")]), "has data");
    assert_conflict(&container([with_metadata(with_data("/a", "kafka/__cluster_metadata-0"))]), "has data");
    for other in [empty("/b"), with_data("/b", "kafka/t-0"), with_data("/b", "__cluster_metadata-0")] {
        assert_conflict(&container([own(), other]), "has data");
    }
}

#[test]
fn case_05_a_node_does_not_format_over_data() {
    assert_conflict(&node([with_data("/a", "__cluster_metadata-0")]), "/a/__cluster_metadata-0 has data");
    let namesake = found("/b", State::WithNamesake("reports-2026".into()));
    assert_conflict(&container([empty("/a"), namesake]), "take /b/reports-2026 for a partition");
}

#[test]
fn case_06_no_metadata_log_is_left_behind() {
    let old = with_metadata(formatted("/a", 1));
    let mut node = node([formatted("/b", 2), old.clone()]);
    node.dirs.other_metadata_logs.push((old, false));
    assert_conflict(
        &node,
        "set metadata.log.dir=/a, or move the log with `mv /a/__cluster_metadata-0 /b/ && mv /b/meta",
    );
    assert_conflict(&node.with_metadata_dir(empty("/new disk")), "`mkdir -p '/new disk' && mv /a/__cluster");
}

#[test]
fn case_07_a_container_formats_a_whole_node_anywhere() {
    let node = Node { company: Some("there are others"), ..container([empty("/tmp/kafka-logs"), empty("/b")]) };
    assert_eq!(node.plan(), Ok(Plan::FormatAll("of the image".to_owned())));
}

#[test]
fn case_08_only_a_container_formats_kafkas_directories_in_tmp() {
    assert_unprepared(&node([empty("/tmp/kafka-logs")]), "/tmp may be emptied");
    let added = || [formatted("/a", 1), empty("/tmp/kraft-combined-logs/")];
    assert_unprepared(&node(added()), "/tmp may be emptied");
    assert_eq!(steps(&container(added())), [Step::Use(id(1)), Step::Defer]);
    assert_eq!(steps(&node([formatted("/tmp/kafka-logs", 1)])), [Step::Use(id(1))]);
}

#[test]
fn case_09_a_node_with_company_founds_no_cluster() {
    let node = Node { company: Some("there are others"), ..node([empty("/a")]) };
    assert_unprepared(&node, "/a is not formatted, and there are others: run `ottla format`");
}

#[test]
fn case_10_a_new_node_that_is_alone_founds_a_cluster() {
    let node = node([empty("/a"), empty("/b")]);
    assert!(node.dirs.is_unformatted());
    assert_eq!(node.plan(), Ok(Plan::FoundCluster));
}

#[test]
fn case_11_an_unformatted_metadata_directory_may_be_a_mount_point_unless_it_has_the_log() {
    for node in [node([empty("/a"), formatted("/b", 2)]), container([empty("/a"), formatted("/b", 2)])] {
        assert_unprepared(&node, "although it is for the metadata log and /b is formatted");
    }
    let moved_to = with_metadata(with_data("/a", "__cluster_metadata-0"));
    assert_eq!(node([moved_to, formatted("/b", 2)]).plan(), Ok(Plan::FormatMetadataDir(cluster("ours"))));
}

#[test]
fn case_12_only_a_container_starts_with_nothing_but_its_metadata_directory() {
    let apart = |node: Node| node.with_metadata_dir(formatted("/meta", 9));
    assert_unprepared(&apart(node([empty("/a")])), "none of the log directories (/a) is formatted");
    let opening = opening(&apart(container([empty("/a")])));
    assert_eq!((opening.cluster_id, opening.steps), (cluster("ours"), vec![("/a".into(), Step::Defer)]));
}

#[test]
fn case_13_an_older_metadata_log_is_set_aside() {
    let older = with_metadata(formatted("/b", 2));
    let mut node = node([with_metadata(formatted("/a", 1)), older.clone()]);
    node.dirs.other_metadata_logs.push((older, true));
    assert_eq!(opening(&node).older_metadata_logs, [PathBuf::from("/b")]);
}

#[test]
fn case_14_an_unreadable_directory_is_offline() {
    let survey = node([formatted("/a", 1), unreadable("/b")]);
    assert_eq!(steps(&survey), [Step::Use(id(1)), Step::Offline("no access".to_owned())]);
}

#[test]
fn case_15_directories_of_an_old_kafka_get_ids() {
    let without_id = |path| found(path, State::Formatted(MetaProperties { directory_id: None, ..meta(0) }));
    let survey = node([formatted("/a", 1), without_id("/b"), without_id("/c")]);
    assert_eq!(steps(&survey), [Step::Use(id(1)), Step::GiveId, Step::GiveId]);
}

#[test]
fn case_16_a_node_without_replicas_formats_a_new_directory_at_once() {
    let mut node = node([formatted("/a", 1), empty("/b")]);
    assert_eq!(steps(&node), [Step::Use(id(1)), Step::Defer]);
    node.config.is_broker = false;
    assert_eq!(steps(&node), [Step::Use(id(1)), Step::GiveId]);
}

/// The id of a directory that no test has.
const GONE: u8 = 7;

fn at(partition: i32) -> TopicPartition {
    TopicPartition::new("t", partition)
}

fn disk(number: u8, partitions: &[i32]) -> Disk {
    Disk { id: id(number), logs: BTreeSet::from_iter(partitions.iter().copied().map(at)), ..Disk::default() }
}

fn bare() -> Disk {
    Disk { is_unformatted: true, ..disk(3, &[]) }
}

fn marked(disk: Disk) -> Disk {
    Disk { is_marked: true, given_up: Some(Vec::new()), ..disk }
}

/// `assigned` has the directories of `t-0`, `t-1` and so on.
fn broker<const N: usize>(disks: [Disk; N], assigned: &[DirectoryId]) -> ReplicaSurvey {
    let assigned = BTreeMap::from_iter((0..).map(at).zip(assigned.iter().copied()));
    ReplicaSurvey { disks: disks.into(), assigned, lost_ids: Vec::new() }
}

fn alone(survey: &ReplicaSurvey) -> ReplicaPlan {
    survey.plan(BTreeSet::new())
}

#[test]
fn case_17_one_replica_without_another_leader_keeps_a_new_directory_offline() {
    let survey = broker([disk(1, &[0]), bare()], &[id(1), id(GONE), id(GONE)]);
    assert_eq!(survey.in_doubt(), [at(1), at(2)].into());
    assert_eq!(survey.plan([at(1)].into()).waiting, Some(at(2)));
    assert_eq!(alone(&broker([disk(1, &[]), bare()], &[DirectoryId::LOST_DIR])).waiting, Some(at(0)));
    let target = Disk { future_logs: [at(0)].into(), ..disk(1, &[]) };
    assert_eq!(alone(&broker([target, bare()], &[id(1)])).waiting, Some(at(0)));
}

#[test]
fn case_18_a_new_directory_is_formatted_if_no_replica_waits() {
    let replaced = broker([disk(1, &[0]), bare()], &[id(1), id(GONE)]);
    assert_eq!(replaced.plan(replaced.in_doubt()).waiting, None);
    // A disk is added; a log was moved by hand; the replica is new; the metadata has no directory ids.
    assert_eq!(alone(&broker([disk(1, &[0]), bare()], &[id(1)])).waiting, None);
    assert_eq!(alone(&broker([disk(1, &[0]), bare()], &[id(GONE)])).waiting, None);
    assert_eq!(alone(&broker([disk(1, &[]), bare()], &[DirectoryId::UNASSIGNED_DIR])).waiting, None);
    assert_eq!(alone(&broker([disk(1, &[]), bare()], &[DirectoryId::ZERO])).waiting, None);
}

#[test]
fn case_19_the_setting_or_a_stored_list_gives_up_just_its_ids() {
    let assigned = [id(GONE), id(8)];
    let by_setting = ReplicaSurvey { lost_ids: vec![id(GONE)], ..broker([disk(1, &[])], &assigned) };
    let by_list = broker([Disk { given_up: Some(vec![id(GONE)]), ..disk(1, &[]) }], &assigned);
    for plan in [alone(&by_setting), alone(&by_list)] {
        assert_eq!(plan.missing, [id(8)].into());
    }
}

#[test]
fn case_20_a_format_gives_up_the_absent_directories_also_if_logs_were_copied_in() {
    for copied in [&[][..], &[1]] {
        let plan = alone(&broker([disk(1, &[0]), marked(disk(2, copied))], &[id(1), id(GONE)]));
        assert_eq!(plan.given_up, [id(GONE)].into());
        assert_eq!((plan.missing, plan.with_list), ([].into(), vec![id(2)]));
    }
}

#[test]
fn case_21_any_other_absent_directory_is_missing_and_a_format_is_spent() {
    let assigned = [id(2), id(GONE)];
    assert_eq!(alone(&broker([disk(2, &[0])], &assigned)).missing, [id(GONE)].into());
    let failed = Disk { is_offline: true, ..Disk::default() };
    for disks in [[marked(disk(2, &[])), bare()], [marked(disk(2, &[])), failed], [marked(disk(2, &[0])), disk(1, &[])]]
    {
        let plan = alone(&broker(disks, &assigned));
        assert_eq!((plan.missing, plan.given_up, plan.with_list), ([id(GONE)].into(), [].into(), vec![id(2)]));
    }
}

/// A log whose records are all committed, and from one leader epoch.
fn log(epoch: i32, start: i64, end: i64) -> FoundLog {
    let (epoch, start, end) = (LeaderEpoch(epoch), Offset(start), Offset(end));
    let epochs = if start < end { vec![(epoch, start)] } else { Vec::new() };
    let summary = LogSummary { start, high_watermark: end, end, epochs, ..LogSummary::default() };
    FoundLog { summary, ..FoundLog::default() }
}

#[test]
fn case_22_with_another_leader_the_preferred_log_is_kept() {
    assert_eq!(broker([disk(1, &[0, 1]), disk(2, &[1])], &[id(1), id(1)]).in_doubt(), [at(1)].into());
    assert_eq!(choose_copy(&[FoundLog::default(), log(0, 0, 9)], true, true), Some(0));
}

#[test]
fn case_23_a_left_over_log_does_not_stand_in_for_a_missing_one() {
    let left_over = [FoundLog { is_left_over: true, ..log(0, 0, 9) }];
    assert_eq!(choose_copy(&left_over, true, false), None);
    assert_eq!(choose_copy(&left_over, false, false), Some(0));
    assert_eq!(choose_copy(&[log(0, 0, 9)], true, false), Some(0));
}

#[test]
fn case_24_a_log_gives_way_if_nothing_is_lost() {
    for (name, kept, other) in [
        ("blank", log(0, 100, 120), FoundLog::default()),
        ("shorter", log(0, 0, 9), log(0, 0, 5)),
        ("deleted since", log(3, 100, 120), log(0, 0, 50)),
        ("expired", log(3, 100, 120), log(0, 50, 50)),
    ] {
        let mut logs = [other, kept];
        assert_eq!(choose_copy(&logs, false, false), Some(1), "{name}");
        logs.reverse();
        assert_eq!(choose_copy(&logs, false, false), Some(0), "{name}");
    }
}

#[test]
fn case_24_a_returned_disk_does_not_bring_back_records_that_were_all_deleted() {
    assert_eq!(choose_copy(&[log(3, 120, 120), log(0, 0, 120)], false, false), Some(0));
    // If the log with the records is the assigned one, it stays.
    assert_eq!(choose_copy(&[log(3, 0, 120), log(0, 120, 120)], false, false), Some(0));
}

#[test]
fn case_25_higher_offsets_do_not_decide_between_two_logs() {
    for (name, logs) in [
        ("begun anew", [log(3, 0, 50), log(0, 0, 120)]),
        ("begun anew, below the old start", [log(3, 0, 50), log(0, 100, 120)]),
        ("begun anew, beside an expired log", [log(3, 0, 50), log(0, 100, 100)]),
        ("damaged", [FoundLog { is_damaged: true, ..log(0, 0, 9) }, log(0, 0, 5)]),
    ] {
        assert_eq!(choose_copy(&logs, false, false), None, "{name}");
    }
}

#[test]
fn case_26_a_future_log_is_promoted_only_if_no_directory_can_hide_the_current_one() {
    let whole = alone(&broker([disk(1, &[])], &[id(1)]));
    assert!(whole.promotes_future_logs(false) && !whole.promotes_future_logs(true));
    assert!(!alone(&broker([disk(1, &[])], &[id(1), id(GONE)])).promotes_future_logs(false));
}

#[test]
fn case_27_a_new_replica_is_created_although_a_directory_is_offline() {
    let vacancy = Vacancy { is_new_or_at_home: true, has_offline_dir: true, ..Vacancy::default() };
    assert!(vacancy.check(&at(0)).is_ok());
}

#[test]
fn case_28_no_replica_moves_to_another_disk_while_a_directory_is_offline() {
    let offline = || Vacancy { has_offline_dir: true, is_led_elsewhere: true, ..Vacancy::default() };
    let moving = Vacancy { is_new_or_at_home: true, has_future_log: true, ..offline() };
    for vacancy in [offline(), Vacancy { is_dir_missing: true, ..offline() }, moving] {
        assert!(matches!(vacancy.check(&at(0)), Err(CreateError::Offline(_))), "{vacancy:?}");
    }
}

#[test]
fn case_29_a_replica_that_may_have_a_log_elsewhere_waits_for_a_leader() {
    let moving = Vacancy { is_new_or_at_home: true, has_future_log: true, ..Vacancy::default() };
    for vacancy in [Vacancy { is_dir_missing: true, ..Vacancy::default() }, moving] {
        assert!(matches!(vacancy.check(&at(0)), Err(CreateError::AwaitsLeader(_))), "{vacancy:?}");
    }
}

#[test]
fn case_30_a_removed_or_given_up_disk_is_refilled_onto_the_others() {
    let removed = Vacancy { is_dir_missing: true, is_led_elsewhere: true, ..Vacancy::default() };
    for vacancy in [removed, Vacancy::default()] {
        assert!(vacancy.check(&at(0)).is_ok(), "{vacancy:?}");
    }
}
