//! What `ottla cluster health` says of committed records that are gone.

use super::shell::Shell;

#[tokio::test(flavor = "multi_thread")]
async fn skipped_offsets_are_named_after_a_restart_and_the_cluster_counts_as_healthy() {
    let shell = Shell::start(&[]).await;
    shell.ok("ottla topic create orders --partitions 1");
    shell.ok("for n in 0 1 2 3 4; do echo record | ottla produce orders; done");
    shell.ok("f=$(ls data/orders-0/*.log); for n in 2 4; do \
              printf x | dd of=$f bs=1 conv=notrunc seek=$(($(wc -c <$f) / 5 * n - 1)); done");
    shell.run("ottla partition verify --topic orders");
    let health = "ottla cluster health --max-disk-usage 100";
    shell.until(&format!("! {health}"), |output| output.contains("no good copy is left of the offsets 1-1,3-3"));
    shell.ok("ottla partition skip --topic orders --partition 0");

    let shell = shell.restart().await;
    let warning = |offsets| format!("warning: topic orders: partition 0: the committed offsets {offsets} were dropped");
    shell.until(health, |output| output.contains(&warning("1-1")) && output.contains(&warning("3-3")));
    let json: serde_json::Value = serde_json::from_str(&shell.ok(&format!("{health} --json"))).unwrap();
    assert!(
        json["is_healthy"] == true && json["dropped"][1]["first"] == 3 && json["dropped"][1]["last"] == 3,
        "{json}"
    );
}
