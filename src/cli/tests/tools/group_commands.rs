//! `ottla group`: the lag, resets of running groups, and commands for many groups.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use client::admin::offsets::may_describe_any_topic;
use client::cluster::{Cluster, CoordinatorType};
use client::protocol::{string, topic_name};
use kafka_protocol::messages::ConsumerGroupHeartbeatRequest;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::groups::{printed, start, values, wait};
use super::shell::Shell;

#[tokio::test(flavor = "multi_thread")]
async fn the_lag_in_seconds_grows_and_a_topic_lists_its_groups() {
    let shell = Shell::start(&[("ottla.group.stall.ms", "2000")]).await;
    shell.ok("echo x | ottla produce t && echo x | ottla produce u");
    shell.ok("ottla group seek old t --to-earliest; ottla group seek new t --to-latest; ottla group seek other u --to-latest");
    // This estimate shows that the history of the partition has begun.
    shell.until("ottla group describe old", |it| it.contains("lag in seconds: at least"));
    assert!(shell.ok("ottla group describe new").ends_with("total lag: 0\nlag in seconds: 0\n"));
    let since = host::clock::monotonic();
    shell.ok("echo y | ottla produce t");
    let list = || serde_json::from_str::<Value>(&shell.ok("ottla group list --topic t --json")).unwrap();
    wait("a second of lag", async || list()["lag_seconds"]["new"]["value"].as_u64() >= Some(1)).await;
    let listed = list();
    assert_eq!(listed["lags"], json!({"old": 2, "new": 1}));
    assert_eq!(listed["groups"].as_array().unwrap().len(), 2);
    assert_eq!(listed["lag_seconds"]["old"]["is_lower_bound"], true);
    assert_eq!(listed["lag_seconds"]["new"]["is_lower_bound"], false);
    assert!(listed["lag_seconds"]["new"]["value"].as_u64().unwrap() <= since.elapsed_ms() / 1_000, "{listed}");
    shell.fails("ottla group list --topic absent", "UNKNOWN_TOPIC_OR_PARTITION");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lag_is_a_lower_bound_while_an_assigned_partition_has_records_but_no_commit() {
    let (test, running) = start("45000").await;
    let output = |line: &str| String::from_utf8(test.ottla(line).output().unwrap().stdout).unwrap();
    // This member never commits, like an application that hangs at its first record.
    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(string("readers").into())
        .with_member_id(string("member"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![topic_name("orders")]))
        .with_topic_partitions(Some(Vec::new()));
    let mut cluster = Cluster::open(vec![test.address.clone()], Default::default()).await.unwrap();
    let joined = cluster.call_coordinator(CoordinatorType::Group, "readers", &join, |it| it.error_code).await;
    assert_eq!(joined.unwrap().error_code, 0);
    wait("the assignment", async || output("group describe readers").contains("Stable")).await;
    assert!(output("group describe readers").contains("total lag: 0\n"), "empty partitions should count as 0");
    test.produce(0..1);
    assert!(output("group describe readers").contains("total lag: at least 0\n"));
    assert!(output("group describe readers --json").contains(r#""total_lag":null"#));
    assert!(output("group list --lag").contains("at least 0"));
    assert!(output("group list --topic orders --json").contains(r#""lags":{"readers":null}"#));
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reset_waits_for_the_members_and_starts_from_their_last_commit() {
    let (test, running) = start("45000").await;
    let output = |line: &str| String::from_utf8(test.ottla(line).output().unwrap().stdout).unwrap();
    let mut member = test.spawn("member", "consume orders --group readers --from-beginning");
    test.produce(0..8);
    wait("the commits", async || output("group seek readers --to-current --export").matches(",2\n").count() == 4).await;
    assert!(output("group seek readers --to-earliest --dry-run --json").contains(r#""has_members":true"#));
    assert!(output("group seek readers --to-earliest --json").contains("NON_EMPTY_GROUP"));

    let mut seek = test.ottla("group seek readers --shift-by -1 --wait").stderr(Stdio::piped()).spawn().unwrap();
    let mut notice = String::new();
    BufReader::new(seek.stderr.as_mut().unwrap()).read_line(&mut notice).unwrap();
    assert!(notice.starts_with("waiting until group readers has no members"), "{notice}");
    test.produce(8..16);
    assert_eq!(printed(&[&member], 16).await, values(0..16));
    assert_eq!(member.end(Signal::TERM), Some(0));
    assert!(seek.wait().unwrap().success());
    let mut restarted = test.spawn("restarted", "consume orders --group readers");
    assert_eq!(printed(&[&restarted], 4).await, values(12..16));
    restarted.end(Signal::TERM);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reset_says_that_it_cannot_wait_for_consumers_that_assign_partitions() {
    let shell = Shell::start(&[]).await;
    assert!(!shell.ok("echo x | ottla produce t && ottla group seek by-hand t --to-latest").contains("assign()"));
    assert!(
        shell
            .ok("ottla group seek by-hand --to-earliest --wait")
            .contains("cannot wait for consumers that use assign()")
    );
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reset_that_exceeds_a_batch_is_committed_in_pieces() {
    let shell = Shell::start(&[("num.partitions", "40")]).await;
    // Each offset's record repeats the name of the group.
    let group = "g".repeat(30_000);
    shell.ok(&format!("echo x | ottla produce t && ottla group seek {group} t --to-earliest"));
    assert_eq!(shell.ok(&format!("ottla group seek {group} --to-current --export")).lines().count(), 40);
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pattern_deletes_groups_unless_it_is_the_name_of_one() {
    let shell = Shell::start(&[]).await;
    shell.ok("echo x | ottla produce t; for g in a1 a2 b '*'; do ottla group seek \"$g\" t --to-latest; done");
    let cluster = Cluster::open(vec![shell.address()], Default::default()).await.unwrap();
    let from_console = tools::queries::run(cluster, &["group", "delete", "a*"].map(str::to_owned)).await.unwrap();
    assert!(from_console.has_failures());
    assert_eq!(shell.ok("ottla group delete '*' 2> notes"), "*: deleted\n");
    shell.fails("ottla group delete b 'c*'", "no group matches c*");
    assert_eq!(shell.ok("ottla group delete a2 'a?' 2> notes"), "a2: deleted\na1: deleted\n");
    assert_eq!(shell.ok("ottla group list | cut -c1-2"), "GR\nb \n");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_learns_without_a_coordinator_whether_it_may_describe_any_topic() {
    let shell = Shell::start(&[super::apply_together::ACLS[0], ("allow.everyone.if.no.acl.found", "true")]).await;
    let mut cluster = Cluster::open(vec![shell.address()], Default::default()).await.unwrap();
    assert!(may_describe_any_topic(&mut cluster).await.unwrap());
    shell.ok("ottla acl add --allow-principal User:admin --operation Describe --topic '*'");
    wait("the ACL", async || !may_describe_any_topic(&mut cluster).await.unwrap()).await;
    shell.running.stop().await.unwrap();
}
