//! `ottla topic copy`, `topic backup` and `topic restore`.

use serde_json::{Value, json};
use tools::queries::Options;

use super::shell::Shell;

const REGISTRY: (&str, &str) = (config::REGISTRY_LISTENER, "127.0.0.1:0");

/// Returns all that a copy must keep of the records of a topic. The order within each partition is kept.
fn records(shell: &Shell, topic: &str) -> String {
    shell.ok(&format!("ottla consume {topic} --from earliest --until latest -f '%p %T %k %v %h\\n' | sort -snk1,1"))
}

/// Returns the values of a topic with one partition that a group has not read yet.
fn unread(shell: &Shell, group: &str, topic: &str) -> String {
    let offset = shell.ok(&format!("ottla group seek {group} {topic}:0 --to-current --export | cut -d, -f3"));
    shell.ok(&format!("ottla consume {topic}:0 --from {} --until latest", offset.trim()))
}

fn register(shell: &Shell, subject: &str, field: &str) {
    let schema = json!({"type": "record", "name": "R", "fields": [{"name": field, "type": "long", "default": 0}]});
    shell.ok(&format!("echo '{schema}' | ottla schema register {subject} - --type avro"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_keeps_records_configs_and_the_places_of_groups() {
    let shell = Shell::start(&[]).await;
    shell.ok("ottla topic create t -p 2 --config retention.ms=-1 --config message.timestamp.type=LogAppendTime");
    shell.ok("seq 10 | ottla produce t -p 0 --key k --header a=b -z gzip && echo x | ottla produce t -p 1");
    shell.ok("ottla topic trim t:0 --to-offset 3 && ottla group seek g t:0 --to-offset 8");
    assert!(shell.ok("ottla topic copy t u --group g --dry-run").contains("up to 8 records would be copied"));
    shell.fails("ottla topic copy t u --group absent", "absent has no offsets");
    shell.fails("ottla topic describe u", "UNKNOWN_TOPIC");

    assert!(shell.ok("ottla topic copy t u --group g").contains("t: 8 records copied to the new topic u"));
    assert_eq!(records(&shell, "u"), records(&shell, "t"));
    assert_eq!(unread(&shell, "g", "u"), "9\n10\n");
    shell.until("ottla topic describe u", |shown| shown.contains("LogAppendTime") && shown.contains("retention.ms"));

    shell.fails("ottla topic copy t u", "--append");
    shell.fails("ottla topic copy t u --append --group g", "would skip the records of u-0");
    shell.ok("ottla topic copy t:0 u --append --from 4 --until 5");
    assert_eq!(unread(&shell, "g", "u"), "9\n10\n5\n");
    shell.fails("ottla topic create one -p 1 && ottla topic copy t one", "one has 1 partition");
    shell.fails("ottla topic copy __consumer_offsets v", "internal topic");
    let member = "ottla consume t --group g > /dev/null & trap 'kill %1' EXIT";
    let joined = "until ottla group list | grep -q Stable; do :; done";
    shell.fails(&format!("{member}; {joined}; ottla topic copy t v --group g"), "stop its members");
    shell.fails("ottla topic describe v", "UNKNOWN_TOPIC");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_range_of_time_goes_by_each_timestamp_and_large_batches_arrive_whole() {
    let shell = Shell::start(&[("log.retention.ms", "-1")]).await;
    let line = |ms: i64| format!("{}\n", json!({"timestamp_ms": 1_700_000_000_000 + ms, "value": ms.to_string()}));
    let lines = [50, 10, 99, 20, 5, 30].map(line);
    shell.write("lines", &lines.concat());
    shell.ok("ottla topic create t big -p 1 && ottla produce t --from-json < lines");
    shell.ok("ottla topic copy t u --from @1700000000010 --until @1700000000030");
    assert_eq!(shell.ok("ottla consume u --from earliest --until latest"), "10\n20\n");
    shell.fails("ottla topic copy t v --from @1h --until @2h", "--from must be before --until");
    shell.fails("ottla topic copy t v --config retention.ms=1d", "`--config retention.ms=-1`");

    shell.ok("printf '%01000d\\n' $(seq 1500) > lines && ottla produce big < lines");
    shell.ok("ottla group seek g big --to-offset 1499 && ottla topic copy big big2 --from 1 --all-groups");
    shell.ok("ottla consume big2 --from earliest --until latest | cmp - <(tail -n +2 lines)");
    assert_eq!(unread(&shell, "g", "big2").trim_start_matches('0'), "1500\n");

    shell.ok("ottla topic create small -p 1 --config retention.bytes=100000");
    shell.fails("ottla topic copy big small", "`ottla config set --topic small retention.bytes=-1`");
    shell.ok("ottla topic copy big small --from -50");
    shell.fails("ottla topic copy big w --config max.message.bytes=500", "`--config max.message.bytes=SIZE`");
    shell.fails("ottla topic copy t x --config cleanup.policy=compact", "`--config cleanup.policy=delete`");
}

#[tokio::test(flavor = "multi_thread")]
async fn values_get_the_ids_of_the_target_and_keys_keep_theirs() {
    let source = Shell::start(&[REGISTRY]).await;
    let staging = Shell::start(&[REGISTRY]).await;
    source.write(".config/ottla/staging.properties", &format!("bootstrap.servers={}", staging.address()));
    register(&staging, "refunds-value", "refunded");
    register(&source, "t-value", "cents");
    source.ok(r#"echo '{"cents":450}' | ottla produce t --value-subject t-value"#);
    register(&source, "t-value", "euros");
    source.ok(r#"echo '{"euros":4}' | ottla produce t --value-subject t-value"#);
    source.ok("ottla schema delete t-value --version 2");

    source.fails("ottla topic copy t refunds --to-profile staging", "--add-versions");
    source.ok("ottla topic copy t --to-profile staging");
    assert_eq!(records(&staging, "t"), records(&source, "t"));
    assert!(records(&staging, "t").contains(r#"{"cents":450}"#));
    assert!(staging.ok("ottla schema get t-value").contains("cents"));
    assert!(staging.ok("ottla schema get refunds-value").contains("refunded"));

    // The ids 1 to 3 are now taken in staging, and 5 is free.
    for (topic, field) in [("taken", "a"), ("unused", "b"), ("free", "c")] {
        register(&source, &format!("{topic}-key"), field);
        source.ok(&format!("echo v | ottla produce {topic} --key '{{\"{field}\":1}}' --key-subject {topic}-key"));
    }
    source.fails("ottla topic copy taken --to-profile staging", "Keys cannot get another id");
    staging.fails("ottla topic describe taken", "UNKNOWN_TOPIC");
    assert!(source.ok("ottla topic copy free --to-profile staging").contains("schema 5 registered with id 5"));
    assert_eq!(records(&staging, "free"), records(&source, "free"));
    register(&staging, "free-key", "d");

    // Without the subject TOPIC-value, a value's id changes only on request.
    source.ok(r#"echo '{"cents":7}' | ottla produce other --value-subject t-value"#);
    assert!(source.ok("ottla topic copy other raw --to-profile staging").contains("seem to have schema ids"));
    assert!(records(&staging, "raw").contains("refunded"));
    source.ok("ottla topic copy other --to-profile staging --schemas-in values");
    assert_eq!(records(&staging, "other"), records(&source, "other"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_transaction_or_a_signal_is_no_success() {
    let shell = Shell::start(&[]).await;
    shell.ok("ottla topic create payments slow -p 1 && echo a | ottla produce payments");
    super::json::begin_transaction(&Options { bootstrap_server: vec![shell.address()], ..Options::default() }).await;
    shell.fails("ottla topic copy payments p --timeout 1s", "ottla txn blocking payments");
    shell.ok("ottla topic copy payments early --until 1 && ottla txn terminate copier");
    shell.ok("echo b | ottla produce payments && ottla topic copy payments p");
    assert_eq!(shell.ok("ottla consume p --from earliest --until latest"), "a\nb\n");

    shell.ok("seq 1000 | ottla produce slow");
    let interrupted = |command: &str, has_begun: &str| {
        format!("ottla topic {command} --rate 1 & until {has_begun} &> /dev/null; do :; done; kill $!; wait $!")
    };
    shell.fails(&interrupted("copy slow s", "ottla topic describe s"), "delete it with `ottla topic delete s");
    shell.fails(&interrupted("backup slow --to b", "ls b/topics"), "the backup is incomplete");
    shell.fails("ottla topic restore b --as s2", "an incomplete one");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_notices_what_happens_to_its_topics_meanwhile() {
    let shell = Shell::start(&[]).await;
    shell.ok("ottla topic create t -p 1 && for _ in $(seq 10); do printf '%01000d\\n' 1 | ottla produce t; done");
    // The copy is paused from its first record until the change is made.
    let during_copy = |target: &str, change: &str| {
        let has_begun = format!("ottla consume {target} --from earliest --until latest 2> /dev/null | grep -q 1");
        let copy = format!("ottla topic copy t {target} --rate 3000");
        format!("{copy} & until {has_begun}; do :; done; kill -STOP $!; {change}; kill -CONT $!; wait $!")
    };
    let recreate = "ottla topic delete u && ottla topic create u -p 1";
    shell.fails(&during_copy("u", recreate), "u was truncated or created anew");
    assert!(shell.ok(&during_copy("v", "ottla topic alter t -p 2")).contains("it has grown meanwhile"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_private_and_is_restored_only_if_it_is_whole() {
    let shell = Shell::start(&[]).await;
    shell.ok("ottla topic create t empty -p 2 && seq 2000 | ottla produce t -p 0");
    shell.ok("ottla group seek g t:0 --to-offset 1999");
    let saved: Value = serde_json::from_str(&shell.ok("ottla topic backup t empty --to b --json")).unwrap();
    assert_eq!(
        (&saved["topics"][1]["records"], &saved["topics"][1]["has_source_grown"]),
        (&json!(2000), &json!(false))
    );
    assert_eq!(shell.ok("find b -perm -o=r -o -perm -o=x"), "");
    assert!(shell.ok("ottla log dump b/topics/t/0.log --batches").to_lowercase().contains("zstd"));
    shell.fails("ottla topic backup t --to b", "it is in use");

    for (damage, cause) in [
        ("printf X | dd of=topics/t/0.log bs=1 seek=6 conv=notrunc", "does not match its checksum"),
        (": > topics/t/0.log", "has 0 bytes"),
        ("rm topics/t/1.log", "incomplete"),
        ("sed s/1999/1099/ ../b/manifest.json > manifest.json", "does not match manifest.crc32c"),
        ("echo '{\"version\": 2}' > manifest.json", "needs a later release"),
    ] {
        shell.fails(&format!("rm -rf c && cp -r b c && (cd c && {damage}) && ottla topic restore c t --as u"), cause);
    }
    shell.fails("ottla topic restore b t --as u --config retention.bytes=100", "`--config retention.bytes=-1`");
    shell.fails("ottla topic restore b", "t already has records");
    shell.fails("ottla topic describe u", "UNKNOWN_TOPIC");
    shell.ok("ottla topic restore b t --as u --group g");
    assert_eq!(records(&shell, "u"), records(&shell, "t"));
    assert_eq!(unread(&shell, "g", "u"), "2000\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_restore_names_the_topics_that_it_has_created_ahead() {
    let shell = Shell::start(&[]).await;
    shell.ok("ottla topic create a b && ottla topic create c --config message.timestamp.type=LogAppendTime");
    shell.ok("for topic in a b c; do echo $topic | ottla produce $topic; done");
    shell.ok("ottla topic backup a b c --to saved && ottla topic delete a b c");

    // A compacted topic refuses the first record, which has no key. `c` has a deferred config, so it awaits its turn.
    let failing = "set -o pipefail; ottla topic restore saved --config cleanup.policy=compact |& tee log";
    shell.fails(failing, "not started: b c");
    shell.fails("ottla topic describe c", "UNKNOWN_TOPIC");
    shell.ok("ottla topic describe a b");
    shell.ok("grep -o '`ottla [^`]*`' log | tr -d '`' | bash -e");
    shell.fails("ottla topic describe b", "UNKNOWN_TOPIC");

    shell.ok("ottla topic restore saved");
    assert_eq!(
        shell.ok("for topic in a b c; do ottla consume $topic --from earliest --until latest; done"),
        "a\nb\nc\n"
    );
    assert!(shell.ok("ottla config get --topic c").contains("LogAppendTime"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_that_cannot_list_all_groups_is_warned() {
    let shell = Shell::start(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ])
    .await;
    let backup = "ottla topic backup t --to b --dry-run";
    assert!(!shell.ok(&format!("echo x | ottla produce t && {backup}")).contains("groups may be missing"));
    shell.ok("ottla acl add --cluster --allow-principal User:ANONYMOUS --operation ClusterAction");
    shell.until(backup, |shown| shown.contains("groups may be missing"));
}

/// Never change the files of this backup: users keep theirs for years. Add a folder for each new version.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_of_version_1_is_restored() {
    let shell = Shell::start(&[REGISTRY]).await;
    register(&shell, "refunds-value", "refunded");
    let restore = concat!("ottla topic restore '", env!("CARGO_MANIFEST_DIR"), "/tests/backups/1' --all-groups");
    shell.fails(restore, "`--config retention.ms=-1`");
    shell.ok(&format!("{restore} --config retention.ms=-1"));
    let expected = r#"0 1700000000002 b {"total":{"cents":2}} via:web
0 1700000000003 c {"total":{"cents":3}} via:web
0 1700000000004 d {"total":{"cents":4}} via:app
1 1700000000005 e null via:app
"#;
    assert_eq!(records(&shell, "orders"), expected);
    assert_eq!(unread(&shell, "billing", "orders"), "{\"total\":{\"cents\":4}}\n");
    assert!(shell.ok("ottla topic describe orders").contains("compact,delete"));
}
