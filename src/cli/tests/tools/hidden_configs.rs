//! Commands say which topics and configurations the login may not see.

use super::shell::Shell;

#[tokio::test(flavor = "multi_thread")]
async fn hidden_topics_and_configurations_are_counted() {
    let shell = Shell::start(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ])
    .await;
    shell.ok("ottla topic create salaries closed --config retention.ms=1d");
    shell.until("ottla export", |it| it.contains("salaries") && it.contains("closed"));
    assert!(!shell.ok("ottla export && ottla config list").contains("missing"));

    shell.ok("ottla acl add --allow-principal User:other --topic salaries");
    shell.until("ottla topic list", |it| !it.contains("salaries"));
    let exported = shell.ok("ottla export --only topics");
    let expected = "missing: some topics: the cluster has 1 topic that this login may not describe";
    assert!(exported.contains(expected) && !exported.contains("salaries"), "{exported}");

    shell.ok("ottla acl add --allow-principal 'User:*' --topic closed --operation Delete");
    shell.until("ottla config list", |it| !it.contains("closed"));
    for (line, what) in [
        ("config list", "the configuration of 2 topics"),
        ("cluster health", "the minimum ISR and the other settings of 1 topic"),
        ("topic trim closed --all --dry-run", "the cleanup policy of 1 topic"),
        ("rule set all --topics '*' --min-replicas 3 --dry-run", "the breaches of 1 topic"),
    ] {
        let (_, output) = shell.run(&format!("ottla {line}"));
        let expected = format!("missing: {what}: the login lacks the right DescribeConfigs");
        assert!(output.contains(&expected) && !output.contains("salaries"), "{line}: {output}");
    }
    shell.running.stop().await.unwrap();
}
