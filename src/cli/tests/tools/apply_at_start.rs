//! What a node with `OTTLA_APPLY` changes when it starts.

use super::apply_together::ACLS;
use super::shell::Shell;
use super::startup::{Node, Setup};

/// Runs `ottla` with these words, and returns its output. It must succeed.
fn ottla(setup: &Setup, node: &Node, line: &str) -> String {
    let mut command = setup.command(&Vec::from_iter(line.split(' ')));
    let output = command.args(["--bootstrap-server", &node.address]).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "`{line}` should succeed: {text}");
    text
}

/// Starts a node with `OTTLA_APPLY=f.yaml`.
fn start(setup: &Setup) -> Node {
    let mut command = setup.command(&["serve", "-c", "server.properties"]);
    command.env("OTTLA_APPLY", "f.yaml");
    setup.start_with(command)
}

fn wait_until(is_true: impl Fn() -> bool) {
    let started = host::clock::monotonic();
    while !is_true() {
        assert!(started.elapsed_ms() < 60_000, "the condition never became true");
    }
}

#[test]
fn a_restart_keeps_a_raised_retention_and_a_removed_acl() {
    let setup = Setup::new(&ACLS.map(|(key, value)| format!("{key}={value}\n")).concat());
    let topic = "topics: [{name: t, configs: {retention.ms: 1h}}]";
    setup.write("f.yaml", &format!("{topic}\nacls: [{{principal: User:a, topic: t, allow: Read}}]\n"));
    let node = start(&setup);
    let first = ottla(&setup, &node, "export");
    assert!(first.contains("retention.ms") && first.contains("User:a"), "{first}");

    // These commands send only IncrementalAlterConfigs and DeleteAcls, as Kafka's tools do.
    ottla(&setup, &node, "kafka-script -- kafka-configs --alter --topic t --add-config retention.ms=-1");
    ottla(&setup, &node, "acl remove --topic t");
    wait_until(|| !ottla(&setup, &node, "export").contains("User:a"));
    let changed = ottla(&setup, &node, "export");
    assert!(changed.contains("-1"), "{changed}");

    drop(node);
    let node = start(&setup);
    wait_until(|| ottla(&setup, &node, "cluster health").contains("ottla apply --dry-run"));
    assert_eq!(ottla(&setup, &node, "export"), changed);

    setup.write("f.yaml", &changed);
    wait_until(|| !ottla(&setup, &node, "cluster health").contains("ottla apply --dry-run"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_start_adds_only_missing_topics_and_their_denials() {
    let shell = Shell::start(&ACLS).await;
    shell.ok("ottla topic create old -p 2");
    shell.write(
        "f.yaml",
        "broker_defaults: {log.retention.ms: 1h}
topics:
- {name: old, partitions: 1, replication_factor: 3, configs: {retention.ms: 1h}}
- {name: pii-new, configs: {retention.ms: 2h}}
acls:
- {principal: User:exact, topic: pii-new, deny: Read}
- {principal: User:prefix, topic: pii-, pattern: prefixed, deny: Read}
- {principal: User:wildcard, topic: '*', deny: Read}
- {principal: User:allowed, topic: pii-new, allow: Read}
- {principal: User:other, topic: old, deny: Read}
- {principal: User:group, group: pii-new, deny: Read}
quotas: [{user: a, limits: {producer_byte_rate: 1}}]
rules: [{name: r, topics: '*', max_partitions: 9}]
",
    );
    let said = shell.ok("ottla apply f.yaml --at-start missing");
    let changes = Vec::from_iter(said.lines().filter(|line| line.starts_with(['+', '~', '-'])));
    assert!(changes.len() == 4 && changes[3] == "+ topic pii-new", "the denials should come first: {said}");
    for expected in ["User:exact", "User:prefix", "User:wildcard", "retention.ms: 7200000"] {
        assert!(said.contains(expected), "{expected}: {said}");
    }
    shell.ok("ottla acl remove --topic pii-new");
    assert_eq!(shell.ok("ottla apply f.yaml --at-start missing"), "nothing to do\n");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_new_until_its_first_application_is_complete() {
    let shell = Shell::start(&[]).await;
    assert!(shell.running.found_new_cluster());
    shell.write("f.yaml", "topics: [{name: t, replication_factor: 3, configs: {retention.ms: 1h}}]\n");
    shell.fails("ottla apply f.yaml --at-start whole", "0 of 1 change made");
    // A client is quicker than the file.
    shell.ok("ottla topic create t");
    assert!(!shell.ok("ottla config get --broker-defaults; ottla export").contains("ottla.applied"));

    let shell = shell.restart().await;
    assert!(shell.running.found_new_cluster());
    assert!(shell.ok("ottla apply f.yaml --at-start whole").contains("retention.ms: (not set) -> 3600000"));
    let shell = shell.restart().await;
    assert!(!shell.running.found_new_cluster());

    shell.ok("ottla config set --broker-defaults ottla.applied.incomplete=1700000000000");
    let shell = shell.restart().await;
    assert!(!shell.running.found_new_cluster(), "an old mark should not count");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_a_client_has_just_created_does_not_stop_the_first_application() {
    let shell = Shell::start(&[]).await;
    shell.ok("ottla topic create t");
    let topics = "topics: [{name: t, configs: {retention.bytes: 1GiB}}]";
    shell.write("f.yaml", &format!("broker_defaults: {{log.retention.ms: 30d}}\n{topics}\n"));
    shell.fails("ottla apply f.yaml", "and its default both change");
    assert!(shell.ok("ottla apply f.yaml --at-start whole").contains("2 changes made"));
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_whose_acls_lock_its_login_out_is_complete() {
    let settings = [ACLS[0], ("allow.everyone.if.no.acl.found", "true")];
    let shell = Shell::start(&settings).await;
    shell.write("f.yaml", "acls: [{principal: User:ANONYMOUS, cluster: true, allow: ClusterAction}]\n");
    assert!(shell.ok("ottla apply f.yaml --at-start whole").contains("1 change made"));
    let shell = shell.restart_after("true", &settings).await;
    assert!(!shell.running.found_new_cluster());
    shell.running.stop().await.unwrap();
}
