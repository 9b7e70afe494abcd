//! The replicas and the minimum ISR that topics get in a cluster without settings for them.

use super::moves::add_broker;
use super::shell::Shell;

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_grows_to_three_brokers_keeps_three_copies() {
    let controller = &format!("127.0.0.1:{}", super::test_port::free_port());
    let listeners = format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}");
    let settings = [("listeners", listeners.as_str()), ("controller.quorum.bootstrap.servers", controller)];
    let (shell, dir) = (Shell::start(&settings).await, tempfile::tempdir().unwrap());
    let expect_minimum = |topic: &str, value: &str| {
        let command = format!("ottla config get --topic {topic} min.insync.replicas");
        shell.until(&command, |shown| shown.split_whitespace().any(|word| word == value));
    };
    shell.ok("echo x | ottla produce one");
    let second = add_broker(&shell, controller, dir.path(), 2).await;
    shell.ok("ottla topic create two");
    let third = add_broker(&shell, controller, dir.path(), 3).await;
    shell.ok("echo x | ottla produce three");
    expect_minimum("three", "2");
    expect_minimum("two", "1");
    expect_minimum("one", "1");
    let own = shell.ok("ottla config list");
    assert!(!own.contains("topic one") && !own.contains("topic two"), "{own}");

    // A typed minimum is announced with the topics that it leaves without a spare replica.
    for (change, named) in [
        ("--broker-defaults min.insync.replicas=2", "down: two;"),
        ("--broker-defaults min.insync.replicas=3", "down: three, two;"),
        ("--topic one --topic two --topic three min.insync.replicas=2", "down: two;"),
    ] {
        let preview = shell.ok(&format!("ottla config set {change} --dry-run 2>&1"));
        assert!(preview.contains(named), "{preview}");
    }

    // Nobody has set these minimums, so a file neither gets them nor has to name them.
    let exported = shell.ok("ottla export | tee all.yaml");
    let factors = Vec::from_iter(exported.split("replication_factor: ").skip(1).map(|rest| &rest[..1]));
    assert_eq!(factors, ["1", "3", "2"], "{exported}");
    assert!(!exported.contains("min.insync") && !exported.contains("automatic"), "{exported}");
    let plan = shell.ok("ottla apply all.yaml --prune configs --dry-run");
    assert!(!plan.contains("min.insync"), "{plan}");
    assert!(!shell.ok("ottla config get --broker-defaults; ottla config get --topic two").contains("automatic"));
    let plan = shell.ok("echo 'broker_defaults: {min.insync.replicas: 1}' | ottla apply - --dry-run");
    assert!(plan.contains("min.insync.replicas falls from 2 to 1"), "{plan}");

    second.stop().await.unwrap();
    shell.ok("for topic in one two three; do echo y | ottla produce $topic; done");

    // A file that names the automatic value makes it the operator's, and it then applies to every topic.
    let applied = shell.ok("echo 'broker_defaults: {min.insync.replicas: 2}' | ottla apply - 2>&1");
    assert!(applied.contains("down: two;"), "{applied}");
    expect_minimum("two", "2");
    third.stop().await.unwrap();
    shell.running.stop().await.unwrap();
}
