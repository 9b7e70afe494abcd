//! The minimum ISR and the syncs that a copy gets when its mirror stops.

use broker::Running;

use super::super::moves::add_broker;
use super::super::test_port::free_port;
use super::{Shell, mirrored};

/// Starts a cluster of two brokers. The second keeps its data in `dir`.
async fn two_brokers(dir: &std::path::Path) -> (Shell, Running) {
    let controller = &format!("127.0.0.1:{}", free_port());
    let listeners = format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}");
    let shell = Shell::start(&[("listeners", &listeners), ("controller.quorum.bootstrap.servers", controller)]).await;
    let second = add_broker(&shell, controller, dir, 2).await;
    shell.until("ottla topic create probe --replication-factor 2 --dry-run", |_| true);
    (shell, second)
}

/// Returns the number that a topic sets or inherits.
fn number(shell: &Shell, topic: &str, key: &str) -> i64 {
    let shown = shell.ok(&format!("ottla topic describe {topic}"));
    let (_, rest) = shown.split_once(key).expect(&shown);
    let digits: String = rest.trim_start_matches([' ', '=']).chars().take_while(char::is_ascii_digit).collect();
    digits.parse().expect(&shown)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_applies_the_sources_stricter_values_as_far_as_the_replicas_allow() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let (source, source_second) = two_brokers(dirs[0].path()).await;
    let (here, _second) = two_brokers(dirs[1].path()).await;
    source.ok("ottla config set --broker-defaults min.insync.replicas=2");
    source.ok("ottla topic create moved rescued narrow.moved narrow.rescued -p 1 --replication-factor 2 \
               --config flush.messages=1");
    let from = format!("--from {} --refresh 100ms", source.address());
    here.ok(&format!("ottla mirror create m {from} --exclude-topics 'narrow.*'"));
    here.ok(&format!("ottla mirror create narrow {from} --topics 'narrow.*' --replication-factor 1"));
    here.ok("ottla mirror describe m --wait && ottla mirror describe narrow --wait");
    let values = |topic: &str| ["min.insync.replicas", "flush.messages"].map(|key| number(&here, topic, key));

    here.ok("ottla mirror promote m --topic moved --dry-run");
    assert_eq!(values("moved"), [1, i64::MAX]);
    here.ok("ottla mirror promote m --topic moved");
    assert_eq!(values("moved"), [2, 1]);

    let promote = "ottla mirror promote narrow --topic narrow.moved";
    let advice = "ottla topic alter narrow.moved --config min.insync.replicas=";
    here.fails(&format!("{promote} --dry-run"), advice);
    here.fails(promote, advice);
    here.ok(&format!("{advice}1"));
    assert!(here.ok(promote).contains("keeps min.insync.replicas=1"));
    assert_eq!(values("narrow.moved"), [1, 1]);

    source_second.stop().await.unwrap();
    source.running.stop().await.unwrap();
    here.ok("ottla mirror pause m && ottla mirror failover m");
    assert_eq!(values("rescued"), [2, 1]);
    assert!(here.ok("ottla mirror failover narrow").contains("none would be spare"));
    assert_eq!(values("narrow.rescued"), [1, 1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_that_forbids_the_sources_value_holds_up_a_promotion_but_no_failover() {
    let (source, here) = mirrored("ottla topic create t ruled -p 1", &[]).await;
    here.ok("ottla mirror describe m --wait && ottla rule set r --topics ruled --allow flush.messages=10..");
    source.ok("ottla topic alter t ruled --config flush.messages=1");
    let obstacle = "topic ruled: it cannot get the source's durability";
    here.until("! ottla mirror promote m --dry-run", |said| said.contains(obstacle));
    here.fails("ottla mirror promote m --topic ruled --max-wait 1ms", obstacle);

    // The steward has stored the new value at the latest when it has copied a change that was made later.
    for segment_ms in ["54321", "65432"] {
        source.ok(&format!("ottla topic alter t --config segment.ms={segment_ms}"));
        here.until("ottla topic describe t", |shown| shown.contains(segment_ms));
    }
    here.ok("ottla mirror failover m");
    assert_eq!(number(&here, "t", "flush.messages"), 1);
    assert_eq!(number(&here, "ruled", "flush.messages"), i64::MAX);
}
