//! A change says which records it removes, and who has not read them.

use serde_json::{Value, json};

use super::shell::Shell;

/// Gives the topic `t` 60 records that are three days old and 40 new ones. The group `slow` has read 10.
async fn start() -> Shell {
    let shell = Shell::start(&[("log.retention.hours", "48"), ("log.initial.task.delay.ms", "3600000")]).await;
    let old = json!({"key": "k", "value": "v", "timestamp_ms": host::clock::now().0 - 3 * 86_400_000});
    shell.write("old", &format!("{old}\n").repeat(60));
    shell.ok("ottla topic create t --config retention.ms=30d && ottla produce t --from-json -f old");
    shell.ok("seq 40 | ottla produce t --key k");
    shell.ok("ottla group seek slow t --to-offset 10 && ottla group seek done t --to-latest");
    shell
}

fn removals(shell: &Shell, line: &str) -> Value {
    serde_json::from_str::<Value>(&shell.run(&format!("ottla {line} --json")).1).unwrap()["removals"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_counts_the_records_that_would_go() {
    let shell = start().await;
    shell.write("bare.yaml", "topics: [{name: t}]\n...\n");
    shell.write("other.yaml", "topics: [{name: u}]\n...\n");
    for (line, cause, records) in [
        ("topic delete t", "deletion", 100),
        ("topic trim t --to-offset 30", "trim", 30),
        ("topic alter t --config retention.ms=1d", "retention", 60),
        ("config set --topic t retention.bytes=0", "retention", 100),
        ("config set --topic t cleanup.policy=compact", "compaction", 100),
        // The default is in hours, which the topic's own synonyms do not show.
        ("config unset --topic t retention.ms", "retention", 60),
        ("config set --broker-defaults log.retention.bytes=0", "retention", 100),
        ("apply bare.yaml --prune configs", "retention", 60),
        ("apply other.yaml --prune topics", "deletion", 100),
    ] {
        let found = removals(&shell, &format!("{line} --dry-run"));
        let found = found.as_array().unwrap().iter().find(|removal| removal["topic"] == "t").expect(line);
        assert_eq!((&found["cause"], &found["records"]), (&json!(cause), &json!(records)), "{line}");
        assert_eq!(found["unread"], json!([{"group": "slow", "records": records - 10}]), "{line}");
        assert!(found["bytes"].as_i64() > Some(records), "{line}: {found}");
    }
    for harmless in [
        "config set --topic t retention.ms=60d",
        "config set --broker-defaults log.retention.ms=1",
        "config set --topic t retention.ms=1 nonsense=1",
        "topic trim t --to-offset 101",
    ] {
        assert_eq!(removals(&shell, &format!("{harmless} --dry-run")), Value::Null, "{harmless}");
    }

    let said = shell.ok("ottla topic trim t --to-offset 30 2>&1 > out");
    let (cluster, said) = said.split_once('\n').unwrap();
    assert!(cluster.starts_with("cluster "), "{cluster}");
    assert!(said.starts_with("warning: topic t: the trim removes 30 records (about "), "{said}");
    assert!(said.ends_with("; not yet read by group slow (20 records)\n"), "{said}");
    assert_eq!(shell.ok("cat out"), "t-0: trimmed\n");
    shell.ok("ottla group seek jobs t --to-offset 95 --share");
    let unread = json!([{"group": "jobs", "records": 5}, {"group": "slow", "records": 70}]);
    assert_eq!(removals(&shell, "topic delete t")[0]["unread"], unread);
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_that_removes_unread_records_is_made_only_if_it_is_forced() {
    let shell = start().await;
    shell.write("bare.yaml", "topics: [{name: t}]\n...\n");
    shell.write("short.yaml", "topics: [{name: new}, {name: t, configs: {retention.ms: 1h}}]\n");
    let before = shell.ok("ottla export");
    for line in [
        "config set --topic t retention.ms=7",
        "config set --topic t retention.ms=7 --dry-run",
        "config set --topic t retention.bytes=0",
        "config set --topic t cleanup.policy=compact",
        "config unset --topic t retention.ms",
        "config set --broker-defaults log.retention.bytes=0",
        "config set --broker 1 log.cleanup.policy=compact",
        "topic alter t -p 2 --config retention.ms=1d",
        "topic alter t --delete-config retention.ms",
        "apply short.yaml",
        "apply bare.yaml --prune configs",
    ] {
        let (code, said) = shell.run(&format!("ottla {line}"));
        assert!(code == 1 && said.contains("not all read by group slow; check the value"), "{line}: {said}");
    }
    shell.fails("ottla config set --topic t retention.ms=7 nonsense=1", "INVALID_CONFIG");
    assert_eq!(shell.ok("ottla export"), before);

    // These remove nothing now, or only what every group has read.
    shell.ok("ottla config set --topic t retention.ms=10d retention.bytes=1GiB");
    shell.ok("ottla group seek slow t --to-offset 60 && ottla config set --topic t retention.ms=1d --dry-run");

    shell.ok("ottla group delete slow done");
    shell.fails("ottla config set --topic t retention.ms=1d", "60 records, which no group has read");
    for line in ["config unset --topic t retention.ms", "topic alter t --config retention.ms=1d", "apply short.yaml"] {
        // The old records share their segment with the new ones.
        let said = shell.ok(&format!("ottla {line} --force"));
        assert!(said.contains("expires 60 records") && said.contains("they may all stay readable"), "{line}: {said}");
    }
    shell.ok("ottla config set --topic t retention.ms=7 --force");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_needs_force_if_the_login_cannot_see_what_it_removes() {
    let shell = Shell::start(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
        ("offsets.topic.num.partitions", "1"),
    ])
    .await;
    shell.ok("ottla topic create t empty --config retention.ms=1d && seq 5 | ottla produce t");
    shell.ok("ottla group seek hidden t --to-earliest && ottla group seek done t --to-latest");
    shell.ok("ottla acl add --allow-principal User:other --operation Read --group hidden");
    shell.until("ottla config set --topic t retention.ms=0 --dry-run || true", |said| said.contains("not all groups"));
    let deletion = shell.ok("ottla topic delete t --dry-run");
    assert!(deletion.contains("it is not known which groups have read them"), "{deletion}");
    shell.ok("ottla acl add --allow-principal User:other --operation Describe --cluster");
    shell.until("ottla config unset --topic t retention.ms --dry-run || true", |said| {
        said.contains("not known how many")
    });
    shell.fails("ottla config set --topic t retention.ms=0", "not all groups can be listed");
    shell.ok("ottla config unset --topic empty retention.ms && ottla config set --topic t retention.ms=1h");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_needs_force_if_it_reaches_a_topic_that_the_login_may_not_describe() {
    let shell = Shell::start(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ])
    .await;
    shell.ok("ottla topic create ledger && seq 5 | ottla produce ledger");
    shell.ok("ottla acl add --allow-principal User:ANONYMOUS --operation AlterConfigs --topic ledger");
    shell.until("ottla topic list", |said| !said.contains("ledger"));
    for line in [
        "config set --topic ledger retention.ms=7",
        "topic alter ledger --config retention.ms=7",
        "config set --broker-defaults log.retention.ms=7",
    ] {
        shell.fails(&format!("ottla {line}"), "it is not known how many records topic ledger would lose");
    }
    shell.ok("ottla config set --broker-defaults log.retention.ms=30d");
    shell.ok("ottla config set --topic ledger retention.ms=60d");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_acl_or_a_quota_that_matches_nothing_gets_a_warning_and_such_a_denial_is_refused() {
    let shell = Shell::start(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ])
    .await;
    shell.write("acl.yaml", "acls: [{principal: User:a, topic: t, host: localhost, allow: Read}]\n");
    shell.write("quota.yaml", "quotas: [{client: 'app-*', limits: {producer_byte_rate: 1}}]\n");
    for (line, expected) in [
        ("acl add --allow-principal User:a --topic 'pii-*'", "matches only a *"),
        ("acl add --deny-principal Group:a --topic t", "binds only clients whose token"),
        ("quota set --user User:a producer_byte_rate=1", "without User:"),
        ("apply acl.yaml", "matches no client"),
        ("apply quota.yaml", "no patterns"),
    ] {
        for options in ["--dry-run --json", "2>&1 > out"] {
            let said = shell.ok(&format!("ottla {line} {options}"));
            assert!(said.contains("warning") && said.contains(expected), "{line}: {said}");
        }
    }
    let said = shell.ok("ottla acl add --deny-principal User:a --topic '*'; ottla quota remove --user User:a");
    assert!(!said.contains("warning"), "{said}");

    shell.write("deny.yaml", "acls: [{principal: User:b, topic: 'pii-*', deny: Read}]\n");
    let denial = "--deny-principal User:b --topic 'pii-*' --operation Read";
    for options in ["--dry-run", ""] {
        let line = format!("ottla acl add --allow-principal User:b {denial} {options}");
        shell.fails(&line, "write --topic pii- --resource-pattern-type prefixed");
        shell.fails(&format!("ottla apply deny.yaml {options}"), r#"`topic: "pii-"` and `pattern: prefixed`"#);
    }
    assert!(!shell.ok("ottla acl list").contains("User:b"));
    shell.ok(&format!("ottla acl add --as-kafka-acls {denial}"));
    assert!(shell.ok("ottla apply deny.yaml").contains("nothing to do"));
    assert!(shell.ok("ottla acl remove --principal User:b --topic 'pii-*'").contains("removed"));
    shell.running.stop().await.unwrap();
}
