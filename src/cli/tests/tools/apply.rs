//! `ottla apply` and `ottla export`.

use super::shell::Shell;

const PRUNE: &str = "--prune topics,configs,acls,quotas";

/// Starts a broker with an authorizer. `cluster.yaml` is the example of the manual.
async fn start() -> Shell {
    let shell = Shell::start(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ])
    .await;
    let example = include_str!("../../../../docs/apply.md").split("```").nth(1).unwrap();
    shell.write("cluster.yaml", example.strip_prefix("yaml\n").unwrap());
    shell
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_changes_nothing_on_its_cluster_and_makes_another_the_same() {
    let (shell, other) = (start().await, start().await);
    assert!(shell.ok("ottla apply cluster.yaml --dry-run").ends_with("8 changes would be made (dry run)\n"));
    assert!(shell.ok("ottla apply cluster.yaml").ends_with("8 changes made\n"));
    shell.ok("ottla config set --broker-defaults plug.in.password=hunter2");
    shell.write(
        "odd.yaml",
        r#"
topics: [{name: 007, configs: {min.cleanable.dirty.ratio: 0.50, preallocate: FALSE}}, {name: "null"}]
groups: [{name: loud, configs: {share.auto.offset.reset: EARLIEST}}]
acls:
- {principal: "User:CN=é, O=#\n", transactional_id: "*", host: "::1", allow: All}
- {principal: User:no, cluster: true, host: 10.0.0.0/8, deny: [Describe]}
quotas:
- {user_defaults: true, client: "<default>", limits: {request_percentage: 12.5}}
- {ip: 127.0.0.9, limits: {connection_creation_rate: 100}}
"#,
    );
    shell.ok("ottla apply odd.yaml");
    for input in ["cat cluster.yaml", "cat odd.yaml", "ottla export --json 2> notes"] {
        assert_eq!(shell.ok(&format!("{input} | ottla apply -")), "nothing to do\n");
    }
    assert_eq!(shell.ok(&format!("ottla export 2> notes | ottla apply - {PRUNE} 2> named")), "nothing to do\n");
    let exported = shell.ok("ottla export 2> notes");
    assert!(exported.contains("name: \"007\"") && exported.contains("share.auto.offset.reset: earliest"), "{exported}");
    assert!(!exported.contains("hunter2") && shell.ok("cat notes").contains("plug.in.password is left out"));
    other.write("copy.yaml", &exported);
    // Each node of a cluster may apply the same file at once.
    other.ok("ottla apply copy.yaml & ottla apply copy.yaml && wait $!");
    assert_eq!(other.ok("ottla export"), exported);
    shell.running.stop().await.unwrap();
    other.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_deleted_unless_asked_for_and_a_mistake_changes_nothing() {
    let shell = start().await;
    shell.ok("ottla topic create _schemas && ottla apply cluster.yaml && ottla group seek g jobs --to-earliest");
    let before = shell.ok("ottla export");
    shell.ok("ottla topic create extra && ottla acl add --allow-principal User:b --topic '*'");
    shell.ok("ottla topic alter jobs --config segment.ms=1d --config leader.replication.throttled.replicas=0:1");
    shell.ok("ottla quota set --user alice consumer_byte_rate=5");
    shell.until("ottla quota list", |it| it.contains("consumer_byte_rate"));
    let grown = shell.ok("ottla export");
    for (text, options, cause) in [
        ("", PRUNE, "is empty"),
        ("topics:\n- name: orders\n", "--prune topics", "may be cut off"),
        ("topics:\n- name: orders\n  configs:\n    retention.ms: 60", "", "line 4: the file may be cut off"),
        ("topics: []\n...\n", "--prune topics", "would delete them all"),
        ("topics: []\n...\n", "--prune acls", "would delete them all"),
        ("topics: []\n...\n", "--prune quotas", "would delete them all"),
        ("topics:\n- name: a\n- {name: b, configs: {retention: 1}}\n...", "--prune topics", "on line 3"),
        ("topics: [{name: a}, {name: orders, partitions: 1}]", "", "cannot be removed"),
        ("topics: [{name: orders, replication_factor: 2}]", "", "ottla partition move"),
        ("quotas:\n- user: alice\n  limits:\n    producer_byte_rate: 10", "", "line 4: the file may be cut off"),
        (
            "acls:\n- principal: User:a\n  allow: All\n  pattern: prefixed\n  topic: o",
            "",
            "line 5: the file may be cut",
        ),
        (
            "acls: [{<<: &a {principal: User:a, topic: t}, allow: All}, {<<: *a, host: 10/8, deny: All}]",
            "",
            "no subnet",
        ),
        (
            "broker_defaults: {log.retention.ms: 1}\ntopics: [{name: jobs, configs: {cleanup.policy: compact}}]",
            "",
            "its own retention.ms",
        ),
        ("broker_defaults: {log.retention: 1}", "", "line 1: unknown key"),
        ("acls: [{principal: User:a, group: g, deny: Write}]", "", "has no operation WRITE"),
    ] {
        shell.write("bad.yaml", text);
        shell.fails(&format!("ottla apply bad.yaml {options}"), cause);
    }
    assert_eq!(shell.ok("ottla apply cluster.yaml"), "nothing to do\n");
    assert!(shell.ok(&format!("ottla apply cluster.yaml {PRUNE} --dry-run")).contains("- topic extra\n"));
    assert_eq!(shell.ok("ottla export"), grown);
    assert!(
        shell.ok(&format!("ottla apply cluster.yaml {PRUNE} 2> named")).ends_with("- topic extra\n4 changes made\n")
    );
    assert_eq!(shell.ok("ottla export"), before);

    // The shorter default never applies to the topic.
    shell.write(
        "keep.yaml",
        "broker_defaults: {log.retention.ms: 1}\ntopics: [{name: jobs, configs: {retention.ms: -1}}]",
    );
    assert!(shell.ok("ottla apply keep.yaml").starts_with("~ topic jobs\n"));

    // Each of these names is valid, but they collide.
    shell.write("late.yaml", "topics: [{name: a.b}, {name: a_b}]\n...\n");
    shell.fails("ottla apply late.yaml --prune topics", "- topic orders (not done)\n1 of 4 changes made");
    assert!(shell.ok("echo 'topics: [{name: orders, partitions: 4}]' | ottla apply -").contains("partitions: 3 -> 4"));
    shell.running.stop().await.unwrap();
}
