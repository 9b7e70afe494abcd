//! `ottla apply` with several files, teams and clusters.

use super::shell::Shell;

pub const ACLS: [(&str, &str); 2] = [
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
    assert_eq!(shell.ok("ottla apply own.yaml --prune configs,rules 2> named"), "nothing to do\n");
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
    assert_eq!(shell.ok("ottla export | ottla apply - --prune configs,rules 2> named"), "nothing to do\n");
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
async fn a_login_without_rights_on_the_cluster_applies_its_topics() {
    let shell = Shell::start(&[ACLS[0], ("allow.everyone.if.no.acl.found", "true")]).await;
    shell.ok("ottla acl add --allow-principal User:ANONYMOUS --cluster --operation ClusterAction");
    shell.write("f.yaml", "topics: [{name: t, configs: {retention.ms: 2d}}]\n");
    assert!(shell.ok("ottla apply f.yaml").ends_with("1 change made\n"));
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
