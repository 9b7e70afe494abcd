//! Moves replicas in a cluster with brokers that are cordoned or down.

use broker::Running;
use config::NodeConfig;

use super::shell::Shell;

pub async fn add_broker(shell: &Shell, controller: &str, dir: &std::path::Path, id: i32) -> Running {
    let dir = dir.display();
    let text = format!(
        "process.roles=broker\nnode.id={id}\nlisteners=PLAINTEXT://127.0.0.1:0\nlog.dirs={dir}/{id}\n\
         controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@{controller}\n"
    );
    shell.write("node.properties", &text);
    shell.ok(&format!("ottla format --cluster-id={} --config node.properties", shell.running.cluster_id()));
    Running::start(NodeConfig::from_text(&text, &[]).unwrap()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn plans_pass_over_brokers_that_are_cordoned_or_down() {
    let controller = &format!("127.0.0.1:{}", super::test_port::free_port());
    let listeners = format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}");
    let (shell, dir) = (
        Shell::start(&[("listeners", &listeners), ("controller.quorum.bootstrap.servers", controller)]).await,
        tempfile::tempdir().unwrap(),
    );
    shell.ok("for topic in shared grown alone; do echo x | ottla produce $topic; done");
    let (second, third) =
        (add_broker(&shell, controller, dir.path(), 2).await, add_broker(&shell, controller, dir.path(), 3).await);
    shell.until("ottla partition move --topic shared --broker-list 2,3 --replication-factor 2", |_| true);
    shell.ok("ottla partition move --topic alone --broker-list 3");
    shell.ok("ottla config set --broker 2 'cordoned.log.dirs=*'");
    shell.until("! ottla topic create wide --replication-factor 3 --dry-run", |it| it.contains("cordoned"));

    shell.fails("ottla partition move --topic grown --broker-list 2 --dry-run", "broker 2 is cordoned");
    shell.fails("ottla partition move --topic grown --replication-factor 3 --dry-run", "broker 2 is cordoned");
    let preview = shell.ok("ottla partition move --topic grown --replication-factor 2 --dry-run");
    assert!(preview.contains("1,3") && preview.ends_with("(dry run)\n"), "{preview}");

    third.stop().await.unwrap();
    shell.until("ottla broker list", |it| it.contains("fenced"));
    shell.fails("ottla broker drain 3 --cordon", "no leader to copy from");
    assert!(!shell.ok("ottla partition list --reassigning").contains("alone"));
    second.stop().await.unwrap();
    shell.until("ottla consume shared --from 0 --until end", |it| it == "x\n");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_throttle_that_is_too_low_is_reported_and_can_be_raised_during_the_move() {
    let controller = &format!("127.0.0.1:{}", super::test_port::free_port());
    let listeners = format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}");
    let shell = Shell::start(&[("listeners", &listeners), ("controller.quorum.bootstrap.servers", controller)]).await;
    shell.ok("printf '%65535s\\n' {1..128} | ottla produce busy");
    let dir = tempfile::tempdir().unwrap();
    let second = add_broker(&shell, controller, dir.path(), 2).await;

    let start = "ottla partition move --topic busy --broker-list 2 --throttle 1KiB";
    shell.until(&format!("{start} --dry-run --json"), |it| it.contains(r#""warnings":["with a throttle of 1.0 KiB/s"#));
    let plan = shell.ok("ottla cluster balance --traffic");
    assert!(plan.starts_with("nothing to move") && plan.contains("1 partition stays put"), "{plan}");
    assert!(shell.ok(&format!("{start} --no-wait")).contains("MiB` is enough"));
    shell.until("ottla cluster health", |it| it.contains("run `ottla partition move --throttle "));

    shell.fails("ottla partition move --topic busy --throttle 1GiB", "applies to all moves");
    shell.ok("ottla partition move --throttle 2KiB");
    shell.until("ottla cluster health", |it| it.contains("a throttle of 2.0 KiB/s"));
    shell.ok("ottla partition move --wait --throttle 1GiB");
    shell.until("ottla partition move --wait", |it| it == "nothing to move\n");
    second.stop().await.unwrap();
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_that_the_controller_would_undo_fails_until_the_broker_is_cordoned() {
    let controller = &format!("127.0.0.1:{}", super::test_port::free_port());
    let listeners = format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}");
    let settings = [
        ("listeners", listeners.as_str()),
        ("controller.quorum.bootstrap.servers", controller),
        ("offsets.topic.replication.factor", "3"),
    ];
    let (shell, dir) = (Shell::start(&settings).await, tempfile::tempdir().unwrap());
    let (second, third) =
        (add_broker(&shell, controller, dir.path(), 2).await, add_broker(&shell, controller, dir.path(), 3).await);
    shell.ok(
        "for topic in __consumer_offsets t; do ottla topic create $topic --partitions 1 --replication-factor 3; done",
    );

    let shrink = "ottla partition move --topic __consumer_offsets --topic t --broker-list 1,2 --replication-factor 2";
    let cordon = "ottla config set --broker 3 'cordoned.log.dirs=*'";
    shell.until(&format!("! {shrink} --dry-run"), |it| it.contains("offsets.topic.replication.factor is 3"));
    for command in [shrink, "ottla broker drain 3"] {
        let (code, output) = shell.run(command);
        let names_ways_out = output.contains(cordon) && output.contains("offsets.topic.replication.factor=2");
        assert!(code != 0 && names_ways_out, "{command}: {output}");
    }
    let left = shell.ok(&format!("{cordon} && {shrink}"));
    assert!(left.contains("__consumer_offsets") && !left.contains("\nt "), "only t should have moved before: {left}");
    shell.until("ottla broker drain 3", |it| it == "nothing to move\n");
    third.stop().await.unwrap();
    second.stop().await.unwrap();
    shell.running.stop().await.unwrap();
}
