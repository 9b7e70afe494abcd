//! `ottla topic list --unused`.

use serde_json::Value;

use super::shell::Shell;

/// Returns the names of the topics in a list.
fn names(json: &str) -> Vec<String> {
    let listed: Value = serde_json::from_str(json).unwrap();
    listed["topics"].as_array().unwrap().iter().map(|topic| topic["name"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_keeps_its_records_for_ever_is_listed_only_on_request() {
    let shell = Shell::start(&[("log.retention.ms", "-1")]).await;
    let topics = [
        ("by-default", ""),
        ("compacted", "--config retention.ms=1000 --config cleanup.policy=compact"),
        ("debezium", "--config retention.ms=9223372036854775807"),
        ("expires", "--config retention.ms=1000"),
        ("expires-compacted", "--config retention.ms=1000 --config cleanup.policy=compact,delete"),
        ("sized", "--config retention.bytes=1000000"),
    ];
    for (name, configs) in topics {
        shell.ok(&format!("ottla topic create {name} {configs}"));
    }
    let list = "ottla topic list --unused 0s";
    let all = topics.map(|(name, _)| name);
    shell.until(&format!("{list} --include-permanent --json 2>/dev/null"), |json| names(json) == all);
    assert_eq!(names(&shell.ok(&format!("{list} --json 2>/dev/null"))), ["expires", "expires-compacted"]);
    let text = shell.ok(&format!("{list} 2>&1"));
    assert!(text.contains("because it keeps its records for ever: by-default, compacted"), "{text}");
    assert!(text.contains("--include-permanent"), "{text}");
    shell.running.stop().await.unwrap();
}
