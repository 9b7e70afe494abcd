//! A command does what was asked, and reports what it did.

use super::shell::Shell;

/// Starts a broker whose user may only describe it and its topic `t`.
async fn only_describing() -> Shell {
    let shell = Shell::start(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ])
    .await;
    shell.ok("echo x | ottla produce t");
    let allow = "ottla acl add --allow-principal User:ANONYMOUS --operation Describe";
    shell.ok(&format!("{allow} --topic t && {allow} --operation ClusterAction --cluster"));
    shell.until("ottla acl list", |it| it.contains("CLUSTER_ACTION"));
    shell
}

#[tokio::test(flavor = "multi_thread")]
async fn output_that_cannot_be_written_is_a_failure() {
    let shell = Shell::start(&[]).await;
    shell.ok("seq 3 | ottla produce t && ottla group seek g t --to-earliest");
    for line in [
        "consume t --from earliest --until end",
        "consume t --group g --max-messages 1",
        "group seek g --to-current --export",
        "topic list --json",
        &format!("kafka-script -- kafka-topics --bootstrap-server {} --list", shell.address()),
    ] {
        shell.fails(&format!("ottla {line} > /dev/full"), "the output cannot be written");
    }
    // The record that was not printed is not committed either.
    assert!(shell.ok("ottla group describe g").contains("total lag: 3\n"));
    assert!(shell.ok("ottla group list --lag --json").contains(r#""lags":{"g":3}"#));
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_says_that_it_is_one_and_an_error_says_what_to_do() {
    let shell = Shell::start(&[]).await;
    shell.ok("seq 3 | ottla produce t");
    for line in ["group seek g t --to-latest", "cluster balance", "topic create t --if-not-exists", "group delete no"] {
        assert!(shell.run(&format!("ottla {line} --dry-run 2> named")).1.ends_with("(dry run)\n"), "{line}");
        assert!(!shell.run(&format!("ottla {line}")).1.contains("dry run"), "{line}");
    }
    assert_eq!(shell.ok("ottla topic create t u --if-not-exists > out && sort out"), "t: already exists\nu: created\n");
    shell.fails("ottla topic create a/b --if-not-exists", "INVALID_TOPIC");
    shell.fails("ottla group delete no", "`ottla group list`");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_gets_all_of_an_alteration_or_none() {
    let shell = Shell::start(&[]).await;
    shell.ok("ottla topic create t -p 2");
    shell.fails("ottla topic alter t -p 1 --config retention.ms=1d", "INVALID_PARTITIONS");
    shell.fails("ottla topic alter t -p 9 --config nonsense=1", "INVALID_CONFIG");
    shell.ok("ottla topic alter t -p 3 --config retention.bytes=10GiB");
    shell.until("ottla topic describe t", |it| it.contains("retention.bytes=10737418240") && it.contains("\n2 "));
    assert!(!shell.ok("ottla topic describe t").contains("retention.ms"));
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_fails_where_the_change_does() {
    let shell = Shell::start(&[("delete.topic.enable", "false")]).await;
    shell.ok("echo x | ottla produce t && ottla topic create compacted --config cleanup.policy=compact");
    shell.until("ottla topic describe compacted", |it| !it.contains("missing"));
    for (line, cause) in [
        ("topic trim t:0 --to-offset 2", "OFFSET_OUT_OF_RANGE"),
        ("topic trim compacted --all", "POLICY_VIOLATION"),
        ("topic delete t", "TOPIC_DELETION_DISABLED"),
        ("group delete-offsets absent t", "GROUP_ID_NOT_FOUND"),
        ("broker drain 33", "there is no broker 33"),
        ("cluster unregister 33", "BROKER_ID_NOT_REGISTERED"),
        ("cluster unregister 1", "it is running"),
        ("user delete absent", "RESOURCE_NOT_FOUND"),
        ("token create", "DELEGATION_TOKEN"),
        ("token expire AAAA", "DELEGATION_TOKEN"),
        ("acl add --allow-principal User:a --operation Read --topic t", "SECURITY_DISABLED"),
    ] {
        shell.fails(&format!("ottla {line} --dry-run"), cause);
        shell.fails(&format!("ottla {line}"), cause);
    }
    shell.fails("ottla broker drain 1 --cordon", "error");
    shell.ok("ottla user set kept --password x");
    shell.until("ottla user list kept", |_| true);
    for line in ["user set new", "user delete kept", "cluster unregister 1 --force", "topic trim t --all"] {
        assert!(shell.ok(&format!("ottla {line} --dry-run")).contains("would be"), "{line}");
    }
    let state = shell.ok("ottla user list; ottla broker list; ottla config list; ottla consume t --from 0 --until end");
    assert!(state.contains("kept") && state.contains("running") && state.ends_with("x\n"), "{state}");
    assert!(!state.contains("new") && !state.contains("cordoned"), "{state}");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_fails_without_the_right_to_make_the_change() {
    let shell = only_describing().await;
    for line in
        ["topic delete t", "topic trim t --all", "user set a --password x", "partition elect", "acl remove --topic t"]
    {
        shell.fails(&format!("ottla {line} --dry-run"), "AUTHORIZATION_FAILED");
        shell.fails(&format!("ottla {line}"), "AUTHORIZATION_FAILED");
    }
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_for_moves_removes_only_the_throttles_of_moves() {
    let shell = Shell::start(&[]).await;
    let list = "leader.replication.throttled.replicas";
    shell.ok(&format!("ottla topic create own --config '{list}=*'"));
    shell.ok("ottla config set --broker 1 leader.replication.throttled.rate=1MB");
    shell.ok(&format!("ottla topic create moved --config {list}=7:1,2147483647:2147483647,0:1"));
    shell.until("ottla config list", |it| it.contains("0:1"));
    let health = "ottla cluster health --max-disk-usage 100";
    let warned = shell.ok(health);
    assert!(warned.contains("the throttle of an earlier move is still set on moved, and"), "{warned}");
    assert!(shell.ok("ottla partition move --wait").contains(&format!("-b {}`", shell.address())));
    shell.until("ottla config list", |it| !it.contains("0:1"));
    let left = shell.ok("ottla config list");
    assert!([" * ", " 7:1 ", " 1000000 "].iter().all(|value| left.contains(value)), "{left}");
    assert!(!shell.ok(health).contains("throttle"));
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_is_not_set_is_told_from_one_that_does_not_exist() {
    let shell = Shell::start(&[]).await;
    for key in ["log.retention.ms", "ottla.group.stall.ms"] {
        shell.fails(&format!("ottla config get --broker-defaults {key}"), "is not set for broker defaults");
    }
    shell.fails("ottla config get --broker 1 leader.replication.throttled.rate", "is not set for broker 1");
    shell.fails("ottla config get --broker-defaults min.insync", "has no configuration min.insync");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn patterns_select_topics_on_the_command_line_only() {
    let shell = Shell::start(&[]).await;
    shell.ok("for t in a.1 a.2 ab1; do echo $t | ottla produce $t; done; ottla group seek g 'a*' --to-earliest");
    assert_eq!(shell.ok("ottla consume 'a.?:0' --from earliest --until end | sort"), "a.1\na.2\n");
    assert_eq!(shell.ok("ottla topic list '*1' | cut -c1-3"), "TOP\na.1\nab1\n");
    shell.fails("ottla topic describe 'b*'", "no topic matches b*");
    shell.ok("ottla topic create __remote_log_metadata");
    assert!(!shell.ok("ottla topic list; ottla topic describe").contains("__remote"));
    shell.fails("ottla topic delete '_*'", "no topic matches _*");
    let cluster = tools::queries::Cluster::open(vec![shell.address()], Default::default()).await.unwrap();
    let from_console = tools::queries::run(cluster, &["topic", "delete", "*"].map(str::to_owned)).await.unwrap();
    assert!(from_console.has_failures());
    assert_eq!(shell.ok("ottla topic delete '*' a.1 2> notes"), "a.1: deleted\na.2: deleted\nab1: deleted\n");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn files_may_be_pipes_and_come_from_any_editor() {
    let shell = Shell::start(&[("num.partitions", "2")]).await;
    assert_eq!(shell.ok(r"ottla produce t -p 0 --file <(printf 'a\rb\r\nc\r')"), "t: 3 records written\n");
    assert_eq!(shell.ok("echo d | ottla produce t -p 1 --file -"), "t: 1 record written\n");
    shell.write("offsets.csv", "\u{feff}g,t,0,2\rg,t,1,1\r");
    assert_eq!(shell.ok("ottla group seek g --from-file - --export < offsets.csv"), "t,0,2\nt,1,1\n");
    shell.write("trim.json", "\u{feff}{\"partitions\": [{\"topic\": \"t\", \"partition\": 0, \"offset\": 1}]}");
    assert_eq!(shell.ok("ottla topic trim --offset-json-file <(cat trim.json) 2> notes"), "t-0: trimmed\n");
    shell.write("dump.json", "\u{feff}{\"value\": \"e\"}\r\n");
    assert_eq!(shell.ok("ottla produce t --from-json < dump.json"), "t: 1 record written\n");
    shell.fails("ottla group seek g t --by-duration P1M", "no months");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_this_client_cannot_reach_does_not_count_as_stopped() {
    let unreachable = host::net::ReservedPort::new().unwrap();
    let shell = Shell::start(&[("advertised.listeners", &format!("PLAINTEXT://{}", unreachable.address()))]).await;
    shell.fails("ottla cluster unregister 1 --timeout 5s", "it is running");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn only_byte_rates_of_quotas_have_units() {
    let shell = Shell::start(&[]).await;
    shell.fails("ottla quota set --user a request_percentage=1kB", "not a number");
    shell.ok("ottla quota set --user a producer_byte_rate=10MiB consumer_byte_rate=2e3");
    shell.until("ottla quota list --json", |it| it.contains("10485760") && it.contains("2000"));
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn health_needs_only_the_right_to_describe() {
    let shell = only_describing().await;
    shell.ok("ottla cluster health --max-disk-usage 100");
    shell.running.stop().await.unwrap();
}
