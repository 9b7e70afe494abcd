//! `ottla apply` with several files, teams and clusters, and at the start of a node.

use super::shell::Shell;

const ACLS: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

#[tokio::test(flavor = "multi_thread")]
async fn a_team_applies_its_folder_and_prunes_only_its_scope() {
    let shell = Shell::start(&ACLS).await;
    let team = |name: &str| {
        format!(
            "topics: [{{name: {name}}}]\n---\nquotas: [{{user: {name}, limits: {{producer_byte_rate: 1}}}}]\n\
             acls: [{{principal: User:a, topic: {name}, allow: Read}}]\n\
             rules: [{{name: {name}, topics: {name}, max_partitions: 9}}]\n...\n"
        )
    };
    shell.write("all/a/new.yaml", &team("a-new"));
    shell.write("all/a/old.yml", &team("a-old"));
    shell.write("all/b.yaml", &team("b"));
    shell.write("all/..data/b.yaml", &team("b"));
    shell.write("all/README.md", "Not: [yaml");
    assert!(shell.ok("ottla apply all").ends_with("12 changes made\n"));
    shell.fails("ottla apply all all/..data", "line 1: topic b is already on line 1 of all/b.yaml");
    shell.fails("mkdir empty && ottla apply all empty --prune topics", "the folder has no file");
    shell.write("cut.yaml", "topics: [{name: c}]\n");
    shell.fails("ottla apply all cut.yaml --prune topics", "cut.yaml: the file may be cut off");

    shell.ok("rm all/a/old.yml && ottla acl add --allow-principal User:a --topic a --resource-pattern-type prefixed");
    let said = shell.ok("ottla apply all/a --prune topics,configs,acls,quotas,rules --scope 'a-*,a'");
    let changed = Vec::from_iter(said.lines().filter(|line| line.starts_with(['-', '~'])));
    assert!(changed.len() == 4 && changed.iter().all(|line| line.contains("a-old")), "{said}");

    shell.ok("ottla export --with-cluster-id > own.yaml");
    assert_eq!(shell.ok("ottla apply own.yaml --prune configs,rules"), "nothing to do\n");
    shell.write("foreign.yaml", "cluster_id: another\ntopics: [{name: c}]\n");
    shell.fails("ottla apply foreign.yaml", "line 1: the file is for the cluster another");
    assert!(!shell.ok("ottla topic list").contains("\nc "));
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_are_pruned_only_on_request_and_previews_follow_them() {
    let shell = Shell::start(&[]).await;
    let rule = "{name: keep, topics: ['t*'], protected: true, configs: {retention.ms: 1d.., compression.type: [lz4, producer]}}";
    shell.write("rule.yaml", &format!("topics: [{{name: t}}]\nrules: [{rule}]\n"));
    shell.ok("ottla apply rule.yaml");
    assert_eq!(shell.ok("ottla export | ottla apply - --prune configs,rules"), "nothing to do\n");
    shell.write("none.yaml", "topics: [{name: u}]\nbroker_defaults: {message.max.bytes: 1MB}\n...\n");
    shell.ok("ottla apply none.yaml --prune configs");
    shell.fails("ottla apply none.yaml --prune rules", "would delete them all");
    for line in ["topic delete t", "topic trim t --all", "apply none.yaml --prune topics"] {
        shell.fails(&format!("ottla {line} --dry-run"), "The rule keep forbids");
        shell.fails(&format!("ottla {line}"), "The rule keep forbids");
    }
    shell.write("lifted.yaml", "rules: [{name: keep, topics: ['t*'], max_partitions: 5}]\n");
    assert!(shell.ok("ottla apply lifted.yaml").contains("may lose their protection"));
    shell.ok("ottla topic delete t");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_applies_only_the_edits_of_its_file() {
    let shell = Shell::start(&[ACLS[0], ACLS[1], ("log.initial.task.delay.ms", "3600000")]).await;
    let write = |configs: &str| {
        let acls = "acls: [{principal: User:a, topic: t, allow: Read}]";
        shell.write("f.yaml", &format!("topics: [{{name: t, partitions: 2, configs: {{{configs}}}}}]\n{acls}\n"));
    };
    write("retention.ms: 1d");
    assert!(shell.ok("ottla apply f.yaml --state state --dry-run && test ! -e state").contains("2 changes"));
    shell.ok("ottla apply f.yaml --state state");
    shell.ok("ottla topic alter t -p 3 --config retention.ms=30d && ottla acl remove --topic t");
    shell.until("ottla acl list", |it| !it.contains("User:a"));

    write("retention.ms: 1d, segment.ms: 1h");
    let said = shell.ok("ottla apply f.yaml --state state");
    for expected in
        ["segment.ms: (not set) ->", "1 change made", "partitions stays 3", "ms stays 2592000000", "stays removed"]
    {
        assert!(said.contains(expected), "{expected}: {said}");
    }
    // A node with a new disk does not know which of the two values is the newer.
    let said = shell.ok("ottla apply f.yaml --state lost");
    assert!(said.contains("ms stays 2592000000") && said.contains("could delete records"), "{said}");

    write("retention.ms: 2d, segment.ms: 1h");
    assert!(shell.ok("ottla apply f.yaml --state state").contains("could delete records"));
    let said = shell.ok("sed 's/partitions: 2/partitions: 3/' f.yaml | ottla apply -");
    assert!(said.contains("retention.ms: 2592000000 -> 172800000"));
    write("retention.ms: 1h");
    assert!(shell.ok("ottla apply f.yaml --state state").contains("retention.ms: 172800000 -> 3600000"));
    write("retention.ms: 2d");
    shell.ok("ottla topic delete t");
    shell.until("ottla apply f.yaml --state state", |it| it.contains("+ topic t"));
    shell.ok("ottla topic delete t && ottla topic create t -p 2");
    assert!(shell.ok("ottla apply f.yaml --state state").contains("retention.ms: (not set) -> 172800000"));

    shell.ok("ottla topic alter t --config min.insync.replicas=2 && ottla rule set r --topics t --protected");
    let weaker =
        "topics: [{name: t, configs: {min.insync.replicas: 1}}]\nrules: [{name: r, topics: t, max_partitions: 9}]\n";
    shell.write("weaker.yaml", weaker);
    let said = shell.ok("ottla apply weaker.yaml --state new");
    assert!(said.contains("min.insync.replicas stays 2") && said.contains("rule r stays"), "{said}");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_repeats_nothing_that_was_applied_by_hand() {
    const START: &str = "ottla apply f.yaml --state state --shared-state";
    let shell = Shell::start(&ACLS).await;
    let write = |retention: &str, user: &str| {
        let acls = format!("acls: [{{principal: User:{user}, topic: t, allow: Read}}]");
        shell.write("f.yaml", &format!("topics: [{{name: t, configs: {{retention.ms: {retention}}}}}]\n{acls}\n...\n"));
    };
    write("7d", "a");
    shell.ok("ottla apply f.yaml && ottla acl remove --topic t");
    assert!(!shell.running.has_applied_file());
    assert!(shell.ok(START).contains("stays removed"));
    assert!(shell.running.has_applied_file());

    write("1d", "b");
    shell.ok("ottla apply f.yaml && ottla topic alter t --config retention.ms=7d");
    assert!(shell.ok(START).contains("retention.ms stays 604800000"));

    write("2h", "c");
    shell.ok("ottla apply f.yaml --prune acls");
    assert_eq!(shell.ok(START), "nothing to do\n");
    write("1h", "b");
    let said = shell.ok(START);
    assert!(said.contains("retention.ms: 7200000 -> 3600000") && said.contains("it was revoked"), "{said}");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_with_an_exported_file_undoes_no_later_command() {
    const START: &str = "ottla apply f.yaml --state state --shared-state";
    let shell = Shell::start(&ACLS).await;
    shell.ok("ottla topic create t --config segment.ms=3h && ottla config set --topic t segment.ms=1h");
    assert!(!shell.ok("ottla config get --broker-defaults").contains("ottla.applied"));
    shell.write("f.yaml", "topics: [{name: t}]\n");
    shell.ok(START);

    shell.ok("ottla config set --topic t retention.bytes=1MiB segment.ms=2h max.message.bytes=1000");
    shell.ok("ottla acl add --allow-principal User:a --topic t --operation Read");
    shell.until("ottla export | tee f.yaml", |it| it.contains("User:a"));
    shell.ok("ottla config unset --topic t retention.bytes && ottla config set --topic t segment.ms=4h");
    shell.ok("ottla topic alter t --config max.message.bytes=2000 && ottla acl remove --topic t");
    shell.until("ottla acl list", |it| !it.contains("User:a"));
    let said = shell.ok(START);
    for expected in ["bytes stays unset", "ms stays 14400000", "bytes stays 2000", "stays removed", "nothing to do"] {
        assert!(said.contains(expected), "{expected}: {said}");
    }
    shell.write("f.yaml", "topics: [{name: t, configs: {segment.ms: 5h}}]\n");
    assert!(shell.ok(START).contains("1 change made"));
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_without_rights_on_the_cluster_applies_its_topics() {
    let shell = Shell::start(&[ACLS[0], ("allow.everyone.if.no.acl.found", "true")]).await;
    shell.ok("ottla acl add --allow-principal User:ANONYMOUS --cluster --operation ClusterAction");
    shell.write("f.yaml", "topics: [{name: t, configs: {retention.ms: 2d}}]\n");
    assert!(shell.ok("ottla apply f.yaml").ends_with("1 change made\n"));
    assert!(shell.ok("ottla apply f.yaml --state state --shared-state").contains("cannot keep the state"));
    shell.write("f.yaml", "topics: [{name: t, configs: {retention.ms: 1d}}]\n");
    assert!(shell.ok("ottla apply f.yaml --state state --shared-state").contains("1 change made"));
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_has_nothing_that_the_cluster_has_set_by_itself() {
    let shell = Shell::start(&[("min.insync.replicas", "2"), (config::REGISTRY_LISTENER, "127.0.0.1:0")]).await;
    shell.ok(r#"echo '"string"' > s.avsc && ottla schema register s s.avsc"#);
    assert_eq!(shell.ok("ottla export"), "topics: []\n...\n");
    shell.fails("ottla topic delete _schemas --dry-run", "POLICY_VIOLATION");
    shell.ok("echo 'broker_defaults: {min.insync.replicas: 3}' | ottla apply -");
    assert!(shell.ok("ottla export").contains("min.insync.replicas: 3"));
    let said = shell.ok("echo 'broker_defaults: {min.insync.replicas: 1}' | ottla apply - --dry-run");
    assert!(said.contains("warning: min.insync.replicas falls from 3 to 1"), "{said}");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_file_of_a_production_cluster_works_on_one_node() {
    let shell = Shell::start(&[]).await;
    shell.write(
        "production.yaml",
        "cluster_id: production
broker_defaults: {min.insync.replicas: 2}
topics:
- name: t
  replication_factor: 3
  configs: {remote.storage.enable: true, local.retention.ms: 1h, confluent.value.schema.validation: true}
acls: [{principal: User:a, topic: t, allow: Read}]
rules: [{name: safe, topics: '*', min_replicas: 3, min_isr: 2}]
",
    );
    let said = shell.ok("ottla run --apply production.yaml -- sh -ec 'echo x | ottla produce t; ottla topic create u'");
    assert!(said.contains("t: 1 record written") && said.matches("left out").count() == 3, "{said}");
    shell.running.stop().await.unwrap();
}
