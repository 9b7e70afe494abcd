//! A partition has a log in each of two directories, or only a future log.

use std::collections::{BTreeMap, BTreeSet};

use super::*;

/// The leader epoch of each record of a log, its high watermark, and its start offset.
type History = (&'static [i32], i64, i64);

fn replicated() -> LogConfig {
    LogConfig { is_replicated: true, ..LogConfig::default() }
}

/// Writes the log of `t-0` in one of the two directories, while the other one is away.
fn write(root: &Path, dir: usize, id: TopicId, (epochs, high_watermark, start): History) {
    let logs = try_open(LogManagerConfig::new(NodeId(3), vec![root.join(dir.to_string())]), now()).unwrap();
    logs.load(|_| replicated(), |_, _| false, |_| None, now());
    let log = logs.get_or_create(&at("t", 0), id, None, &replicated()).unwrap();
    for epoch in epochs {
        let (base_offset, leader_epoch) = (log.end_offset(), LeaderEpoch(*epoch));
        let mut batch = BatchBuilder::new(BatchSettings { base_offset, leader_epoch, ..BatchSettings::default() });
        batch.append(None, Some(b"value"), &[], now());
        log.append_as_follower(&batch.build().unwrap(), LeaderEpoch(100), now()).unwrap();
    }
    log.set_high_watermark(Offset(high_watermark));
    log.increment_log_start_offset(Offset(start)).unwrap();
    logs.shutdown(BrokerEpoch(1));
}

/// Starts with both directories. The metadata assigns `t-0` to `assigned`, or else to the first one.
fn start(root: &Path, assigned: Option<DirectoryId>, is_led_elsewhere: bool) -> LogManager {
    let logs = open_as(true, config(root, 2), now()).unwrap();
    let assigned = assigned.unwrap_or(logs.online_ids()[0]);
    let survey = logs.survey_replicas(BTreeMap::from([(at("t", 0), assigned)]));
    logs.carry_out(survey.plan(if is_led_elsewhere { survey.in_doubt() } else { BTreeSet::new() }), now());
    logs.load(|_| replicated(), |_, _| false, |_| Some(assigned), now());
    logs
}

fn two_logs(assigned: History, other: History) -> (tempfile::TempDir, TopicId) {
    let (root, id) = (tempfile::tempdir().unwrap(), host::random::uuid());
    open(root.path(), 2).shutdown(BrokerEpoch(1));
    write(root.path(), 0, id, assigned);
    write(root.path(), 1, id, other);
    (root, id)
}

fn there(root: &Path) -> [Vec<String>; 2] {
    ["0", "1"].map(|dir| partitions(&root.join(dir)))
}

fn ask(logs: &LogManager, topic_id: TopicId, is_led_elsewhere: bool) -> Result<Arc<Log>, CreateError> {
    let spec =
        LogSpec { at: at("t", 0), topic_id, assigned: None, is_led_elsewhere, config: replicated(), placed: None };
    logs.get_or_create_all(vec![spec]).remove(0)
}

#[test]
fn the_only_good_copy_is_never_set_aside() {
    const ASSIGNED: [[&str; 1]; 2] = [["t-0"], ["t-0.*-stray"]];
    const OTHER: [[&str; 1]; 2] = [["t-0.*-stray"], ["t-0"]];
    const NEITHER: [[&str; 1]; 2] = [["t-0"], ["t-0"]];
    let old: History = (&[0, 0, 0], 2, 0);
    let cases: [(&str, History, bool, _, bool); 8] = [
        ("equal", old, false, ASSIGNED, false),
        ("empty", (&[], 0, 0), false, OTHER, false),
        ("half filled", (&[0], 1, 0), false, OTHER, false),
        ("without the uncommitted tail", (&[0, 0, 1], 3, 0), false, ASSIGNED, false),
        ("without a committed record", (&[0, 1, 1], 3, 0), false, NEITHER, false),
        ("begun anew", (&[1, 1, 1, 1], 4, 0), false, NEITHER, false),
        ("begun anew, with a leader", (&[1, 1, 1, 1], 4, 0), true, ASSIGNED, true),
        ("with a leader, without the tail", (&[0, 0], 2, 0), true, ASSIGNED, false),
    ];
    let (trimmed, expired): (History, History) = ((&[0, 0, 0, 0], 4, 3), (&[0, 0, 0, 0], 4, 4));
    let cases_with_later_starts: [(&str, History, History, _); 7] = [
        ("empty, beside a trimmed log", (&[], 0, 0), trimmed, OTHER),
        ("half filled, beside a trimmed log", (&[0, 0], 2, 0), trimmed, OTHER),
        ("half filled, beside an expired log", (&[0, 0], 2, 0), expired, NEITHER),
        ("begun anew, beside a trimmed log", (&[1, 1], 2, 0), trimmed, NEITHER),
        ("expired, beside a trimmed log", (&[0, 0], 2, 2), trimmed, OTHER),
        ("begun anew, beside an expired log", (&[1, 1], 2, 0), expired, NEITHER),
        ("continued and trimmed", (&[0, 0, 0, 1, 1], 5, 4), old, ASSIGNED),
    ];
    let mut rows =
        Vec::from_iter(cases.map(|(name, ours, is_led, kept, warns)| (name, ours, old, is_led, kept, warns)));
    rows.extend(cases_with_later_starts.map(|(name, ours, other, kept)| (name, ours, other, false, kept, false)));
    for (name, assigned, other, is_led_elsewhere, expected, warns) in rows {
        let (root, _) = two_logs(assigned, other);
        // The second start must see the same.
        for _ in 0..2 {
            let logs = start(root.path(), None, is_led_elsewhere);
            assert_eq!(there(root.path()), expected, "{name}");
            assert_eq!(logs.get(&at("t", 0)).is_none(), expected == NEITHER, "{name}");
            assert_eq!(logs.has_needed_strays(), warns, "{name}");
            logs.shutdown(BrokerEpoch(1));
        }
    }
}

#[test]
fn two_different_logs_wait_for_a_leader_and_the_warning_ends_with_the_stray() {
    let (root, id) = two_logs((&[1], 1, 0), (&[0, 0], 2, 0));
    let logs = start(root.path(), None, false);
    assert!(matches!(ask(&logs, id, false), Err(CreateError::AwaitsLeader(_))));
    assert_eq!(ask(&logs, id, true).unwrap().end_offset(), Offset(1));
    logs.review_strays();
    assert!(logs.has_needed_strays());
    let stray = host::fs::list_dir(root.path().join("1")).unwrap().into_iter().find(|entry| entry.is_dir).unwrap();
    host::fs::remove_dir_all(stray.path).unwrap();
    logs.review_strays();
    assert!(!logs.has_needed_strays());
}

#[test]
fn the_warning_ends_when_the_kept_log_has_caught_up() {
    let (root, _) = two_logs((&[0], 1, 0), (&[0, 0], 2, 0));
    let logs = start(root.path(), None, true);
    assert!(logs.has_needed_strays());
    append(&logs.get(&at("t", 0)).unwrap());
    logs.review_strays();
    assert!(!logs.has_needed_strays());
}

#[test]
fn a_deleted_topic_takes_both_logs_with_it() {
    let (root, _) = two_logs((&[1], 1, 0), (&[0, 0], 2, 0));
    assert!(start(root.path(), None, false).delete(&at("t", 0)).unwrap());
    assert_eq!(there(root.path()), [["t-0.*-delete"], ["t-0.*-delete"]]);
}

#[test]
fn a_log_does_not_stand_in_for_one_in_a_missing_directory_unless_it_was_moved_by_hand() {
    for (name, is_used) in [("0/t-0", false), ("0/t-0.6a1c3b6f45e84d1d8a5d7f4d7f3b2a10-future", false), ("1/t-0", true)]
    {
        let (root, id) = (tempfile::tempdir().unwrap(), host::random::uuid());
        open(root.path(), 2).shutdown(BrokerEpoch(1));
        write(root.path(), 0, id, (&[0], 1, 0));
        host::fs::rename(root.path().join("0/t-0"), root.path().join(name)).unwrap();
        let logs = start(root.path(), Some(host::random::uuid()), false);
        assert_eq!(ask(&logs, id, false).is_ok(), is_used, "{name}");
        assert!(host::fs::exists(root.path().join(name)));
        assert!(ask(&logs, id, true).is_ok(), "{name}");
    }
}

#[test]
fn a_log_is_used_if_its_directory_id_has_moved_with_the_metadata_log() {
    // If the metadata directory has a log of the partition, it was only left out of `log.dirs`.
    for (folder, is_used) in [("metadata", true), ("metadata/t-0", false)] {
        let (root, id) = (tempfile::tempdir().unwrap(), host::random::uuid());
        open(root.path(), 1).shutdown(BrokerEpoch(1));
        write(root.path(), 0, id, (&[0], 1, 0));
        let (old_dir, metadata_dir) = (root.path().join("0"), root.path().join("metadata"));
        host::fs::create_dir_all(root.path().join(folder)).unwrap();
        let meta = MetaProperties::read(&old_dir).unwrap().unwrap();
        let assigned = meta.directory_id;
        meta.write(&metadata_dir, now()).unwrap();
        MetaProperties { directory_id: None, ..meta }.write(&old_dir, now()).unwrap();

        let settings = LogManagerConfig { metadata_dir, ..config(root.path(), 1) };
        let logs = try_open(settings, now()).unwrap();
        logs.load(|_| replicated(), |_, _| false, |_| assigned, now());
        assert_eq!(logs.get(&at("t", 0)).is_some(), is_used, "{folder}");
    }
}

#[test]
fn a_bare_mount_point_fails_with_the_id_of_the_missing_directory() {
    let (root, missing): (_, DirectoryId) = (tempfile::tempdir().unwrap(), host::random::uuid());
    let logs = start(root.path(), Some(missing), false);
    let reason = logs.dirs().find_map(|dir| dir.failure()).unwrap();
    assert!(reason.ends_with(&format!("ottla.lost.log.dir.ids={missing}")), "{reason}");

    let (at, topic_id, assigned) = (at("t", 1), host::random::uuid(), Some(missing));
    let spec = LogSpec { at, topic_id, assigned, is_led_elsewhere: true, config: replicated(), placed: None };
    assert!(matches!(logs.get_or_create_all(vec![spec]).remove(0), Err(CreateError::Offline(_))));
}

#[test]
fn a_mount_point_that_cannot_be_written_is_reported_as_missing() {
    let root = tempfile::tempdir().unwrap();
    let point = root.path().join("1");
    host::fs::create_dir_all(point.join(crate::dirs::LOCK_FILE)).unwrap();
    let _logs = start(root.path(), Some(host::random::uuid()), true);
    let reported = host::troubles::lasting().into_iter().find(|it| Path::new(&it.subject) == point).unwrap();
    assert!(reported.cause.contains("mount the disk"), "{}", reported.cause);
}
