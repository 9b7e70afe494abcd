//! What an operator does on purpose with a node's directories, and the ways out of a refusal.

use host::troubles::Trouble;

use super::site::{A, B, Files, PARTITIONS, Site, State};
use crate::lab::{CLUSTER_ID, SECOND};

fn has_logs(site: &Site, dir: &str) -> bool {
    site.nodes[0].list(dir).iter().any(|name| name.starts_with("t-"))
}

fn restart_first(site: &mut Site, change: impl FnOnce(&mut Site)) {
    site.stop(&site.nodes[..1]);
    change(site);
    site.start_all();
}

#[test]
fn a_running_cluster_takes_a_new_a_replaced_and_a_removed_disk_without_a_command() {
    let mut site = Site::start(3, "", &[]);
    restart_first(&mut site, |site| site.nodes[0].machine.wipe_second_disk());
    site.await_whole("the replaced disk is filled");
    assert!(has_logs(&site, B));
    restart_first(&mut site, |site| site.nodes[0].settings = format!("log.dirs={A}"));
    site.await_whole("the replicas of the removed disk are back");
    assert_eq!(site.write(), PARTITIONS);
    restart_first(&mut site, |site| site.nodes[0].settings = format!("log.dirs={A},{B},/new"));
    site.await_whole("the removed disk is back");
    assert!(site.nodes[0].exists("/new/meta.properties"));
    assert!(site.nodes[0].list(B).iter().any(|name| name.ends_with("-stray")));
    assert_eq!((site.troubles(Trouble::StrayRecords), site.lost().len()), (vec![], 0));
}

#[test]
fn a_replaced_disk_needs_a_format_if_one_leader_does_not_answer_and_the_other_disk_stays_as_it_is() {
    let mut site = Site::start(3, "", &[]);
    let logs_in = |site: &Site, dir| site.nodes[0].list(dir).iter().filter(|name| name.starts_with("t-")).count();
    let before = (logs_in(&site, A), logs_in(&site, B));
    site.stop(&site.nodes[..1]);
    site.nodes[0].machine.wipe_second_disk();
    site.nodes[1..].iter().for_each(|leader| site.nodes[0].machine.cut_to_port(&leader.machine, 9092));
    site.start_all();
    site.lab.world.heal();
    site.lab.world.run_for(5 * SECOND);
    let [(subject, cause)] = &site.troubles(Trouble::MissingDirectory)[..] else { panic!("one directory is missing") };
    assert!(subject == B && cause.contains(&format!("--ignore-formatted --cluster-id={CLUSTER_ID}")), "{cause}");
    assert_eq!((logs_in(&site, A), logs_in(&site, B)), (before.0, 0));

    restart_first(&mut site, |site| site.nodes[0].format(CLUSTER_ID, &[]));
    site.await_whole("the replaced disk is filled");
    assert_eq!((logs_in(&site, A), logs_in(&site, B)), before);
}

#[test]
fn the_replicas_of_a_removed_disk_wait_until_another_broker_leads() {
    let mut site = Site::start(3, "", &[]);
    site.nodes.iter().for_each(|node| node.machine.power_off());
    site.nodes[..2].iter_mut().for_each(|node| node.settings = format!("log.dirs={A}"));
    site.start_all();
    site.lab.world.run_for(15 * SECOND);
    let [(id, cause)] = &site.troubles(Trouble::MissingDirectory)[..] else { panic!("one directory is missing") };
    assert!(cause.contains(&format!("ottla.lost.log.dir.ids={id}")), "{cause}");

    site.nodes[1].machine.kill();
    site.nodes[1].settings.clear();
    site.start_all();
    site.await_whole("node 1 creates its replicas again");
    assert_eq!((site.troubles(Trouble::MissingDirectory), site.lost().len()), (vec![], 0));
}

#[test]
fn logs_that_were_copied_to_formatted_disks_are_served() {
    let mut site = Site::start(3, "", &[]);
    site.stop_all();
    for node in &site.nodes {
        let mut files = node.files();
        files.retain(|path, _| !path.ends_with("meta.properties"));
        node.machine.wipe_disk();
        node.format(CLUSTER_ID, &[]);
        node.add(&files);
    }
    site.start_all();
    site.await_whole("the copied logs lead");
    assert_eq!(site.lost().len(), 0);
}

#[test]
fn a_format_gives_up_nothing_unless_it_is_for_this_start_and_all_directories_are_formatted() {
    let mut site = Site::start(1, "", &[]);
    restart_first(&mut site, |site| {
        site.configure_all(&format!("log.dirs={A},{B},/new"));
        site.nodes[0].format(CLUSTER_ID, &[]);
        site.nodes[0].machine.set_second_disk_mounted(false);
    });
    assert_eq!(site.write(), PARTITIONS / 2);
    restart_first(&mut site, |site| {
        site.configure_all(&format!("log.dirs={A},/new"));
        site.nodes[0].format(CLUSTER_ID, &[]);
    });
    assert_eq!(site.write(), PARTITIONS / 2);
}

#[test]
fn a_format_gives_up_a_directory_once_also_across_a_crash() {
    let mut site = Site::start(1, "", &[]);
    site.stop_all();
    site.nodes[0].machine.wipe_second_disk();
    site.nodes[0].format(CLUSTER_ID, &[]);
    site.nodes[0].start();
    let list = || site.nodes[0].machine.inspect(|| host::fs::read_to_string("/srv/b/ottla-given-up-dirs")).unwrap();
    assert!(site.lab.world.run_until(20 * SECOND, || list() != storage::dirs::FORMAT_MARK));
    site.nodes[0].machine.power_off();
    site.start_all();
    site.await_whole("the replicas are created again");
    assert_eq!(site.write(), PARTITIONS);
    site.lab.within(5 * SECOND, "the word is forgotten", || !site.nodes[0].exists("/srv/b/ottla-given-up-dirs"));

    restart_first(&mut site, |site| site.nodes[0].settings = format!("log.dirs={A}"));
    assert_eq!(site.write(), PARTITIONS / 2);
}

#[test]
fn a_setting_gives_up_a_directory_and_the_operator_chooses_when_it_returns() {
    let mut site = Site::start(1, "", &[]);
    restart_first(&mut site, |site| site.nodes[0].settings = format!("log.dirs={A}"));
    let (id, _) = site.troubles(Trouble::MissingDirectory).remove(0);
    restart_first(&mut site, |site| site.nodes[0].settings += &format!("\nottla.lost.log.dir.ids={id}"));
    assert_eq!(site.write(), PARTITIONS);
    site.acknowledged.truncate(2 * PARTITIONS as usize);

    restart_first(&mut site, |site| site.configure_all(""));
    let doubled = site.troubles(Trouble::TwoLogs);
    assert_eq!((doubled.len(), site.write()), (2, PARTITIONS / 2));
    restart_first(&mut site, |site| {
        doubled.iter().for_each(|(at, _)| site.nodes[0].rename(&format!("{A}/{at}"), &format!("/{at}")));
    });
    site.await_whole("the chosen logs lead");
    assert_eq!(site.lost().len(), 0);
}

#[test]
fn of_two_metadata_logs_only_the_newer_one_starts() {
    let mut site = Site::start(1, "", &[]);
    site.stop_all();
    let mut older = Files::new();
    for (path, bytes) in site.snapshot.iter().filter(|(path, _)| path.starts_with("/srv/a/__cluster_metadata-0")) {
        older.insert(path.to_string_lossy().replace(A, B).into(), bytes.clone());
    }
    site.nodes[0].add(&older);
    site.configure_all("log.dirs=/srv/b,/srv/a");
    site.start_all();
    let state = site.nodes[0].state();
    assert!(matches!(&state, State::Exited(reason) if reason.contains("-stray && mv /srv/a/")), "{state:?}");
    let stopped = broker::stopped_node(&site.nodes[0].config()).unwrap();
    let salvaged = site.nodes[0].machine.inspect(|| quorum::recovery::salvage(&stopped, host::clock::now())).unwrap();
    assert!(salvaged.notes.concat().contains("the newest metadata is in /srv/a/"), "{:?}", salvaged.notes);

    site.configure_all("");
    site.start_all();
    site.await_whole("the node starts on the newer log");
    let metadata = Vec::from_iter(site.nodes[0].list(B).into_iter().filter(|name| name.starts_with("__cluster")));
    assert!(matches!(&metadata[..], [name] if name.ends_with("-stray")), "{metadata:?}");
    assert_eq!(site.lost().len(), 0);
}

#[test]
fn without_directory_ids_in_the_metadata_a_new_disk_is_formatted_and_used() {
    // Level 14 is metadata.version 3.6-IV2.
    let mut site = Site::start(1, "", &[("metadata.version".to_owned(), 14)]);
    restart_first(&mut site, |site| site.nodes[0].machine.wipe_second_disk());
    assert_eq!(site.write(), PARTITIONS);
    assert!(has_logs(&site, B));
}

#[test]
fn a_controller_that_has_founded_a_new_cluster_warns_when_the_old_brokers_call() {
    let mut site = Site::start(1, "", &[]);
    let broker = "process.roles=broker\nlisteners=PLAINTEXT://:9092\nnode.id=2\ncontroller.quorum.voters=1@node1:9093";
    let broker = site.new_node("node2", broker);
    broker.format(CLUSTER_ID, &[]);
    site.strangers.push(broker);
    site.start_all();
    assert_eq!(site.troubles(Trouble::OtherCluster), []);
    restart_first(&mut site, |site| site.nodes[0].machine.wipe_disk());
    site.lab.within(10 * SECOND, "the warning", || !site.troubles(Trouble::OtherCluster).is_empty());
}
