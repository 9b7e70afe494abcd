//! Creation of many logs at a time.

use std::collections::BTreeMap;

use super::*;

fn specs(topic: &str, topic_id: TopicId, count: i32) -> Vec<LogSpec> {
    let one = |index| LogSpec {
        at: at(topic, index),
        topic_id,
        assigned: None,
        is_led_elsewhere: false,
        config: LogConfig::default(),
        placed: None,
    };
    (0..count).map(one).collect()
}

fn by_directory(logs: &LogManager) -> Vec<usize> {
    let mut counts = BTreeMap::new();
    for (at, _) in logs.all() {
        *counts.entry(logs.dir_of(&at).unwrap().path().to_owned()).or_insert(0) += 1;
    }
    counts.into_values().collect()
}

#[test]
fn many_logs_are_created_at_once_and_spread_over_directories() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 3);
    make(&logs, &at("old", 0));
    let id = host::random::uuid();
    let created = logs.get_or_create_all(specs("new", id, 98));
    assert!(created.iter().all(|log| log.as_ref().unwrap().topic_id() == Some(id)));
    assert_eq!(by_directory(&logs), [33, 33, 33]);
    // Request the topic's existing partitions and three new ones in one call.
    let more = logs.get_or_create_all(specs("new", id, 101));
    assert!(created.iter().zip(&more).all(|(old, new)| Arc::ptr_eq(old.as_ref().unwrap(), new.as_ref().unwrap())));
    append(more[100].as_ref().unwrap());
    assert_eq!(by_directory(&logs), [34, 34, 34]);
    logs.shutdown(BrokerEpoch(1));
    drop((created, more, logs));

    let logs = try_open(config(root.path(), 3), now()).unwrap();
    let is_stray = |at: &TopicPartition, id_on_disk| at.topic.as_str() == "new" && id_on_disk != Some(id);
    let loaded = logs.load(|_| LogConfig::default(), is_stray, |_| None, now());
    assert_eq!((loaded.logs, loaded.strays), (102, 0), "every new log should have its topic id on disk");
    assert_eq!(logs.get(&at("new", 100)).unwrap().end_offset(), Offset(1));
}

#[test]
fn cordoned_directories_get_no_new_logs_unless_all_are_cordoned() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 2);
    let paths: Vec<_> = logs.dirs().map(|dir| dir.path().to_owned()).collect();
    assert!(logs.set_cordoned_dirs(&paths[..1]) && !logs.set_cordoned_dirs(&paths[..1]), "a repeat should be a no-op");
    assert_eq!(logs.cordoned_dirs(), [logs.dirs().next().unwrap().id()]);
    logs.get_or_create_all(specs("one", host::random::uuid(), 4));
    assert_eq!(by_directory(&logs), [4]);
    logs.set_cordoned_dirs(&paths);
    let created = logs.get_or_create_all(specs("none", host::random::uuid(), 1));
    assert!(created[0].is_ok(), "creation should succeed: the controller may not know of the cordon yet");
}

#[test]
fn new_logs_go_to_another_directory_if_the_chosen_one_fails() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 2);
    host::fs::remove_dir_all(root.path().join("0")).unwrap();
    let created = logs.get_or_create_all(specs("t", host::random::uuid(), 10));
    assert!(created.iter().all(|log| log.as_ref().is_ok_and(|log| !log.is_offline())), "{created:?}");
    assert_eq!((logs.offline_dirs().len(), by_directory(&logs)), (1, vec![10]));
    assert!(!host::fs::exists(root.path().join("0")), "the missing directory should not be recreated");
}
