//! The audit log, and the rules for topics that it reports on.

use super::Node;

impl Node {
    /// Runs a command, and returns the next audit line that contains `text`.
    fn audited(&self, line: &str, text: &str) -> String {
        let _ = self.ottla(line);
        let line = self.log_until(text).pop().unwrap();
        assert!(line.contains(r#"principal="User:ANONYMOUS" address=127.0.0.1 client_id="ottla""#), "{line}");
        line
    }

    fn write(&self, dir: &std::path::Path, topic: &str) {
        let file = dir.join("records");
        std::fs::write(&file, "a\nb\nc\n").unwrap();
        self.ottla(&format!("produce {topic} --file {}", file.display())).unwrap();
    }
}

#[test]
fn each_change_has_its_caller_and_a_reset_is_undone_from_its_line() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.audited("topic create t --partitions 1", r#"action="CreateTopics" resource="topic t" outcome="done""#);
    node.write(dir.path(), "t");
    node.audited("group seek g t --to-latest", r#"new="t,0,3""#);
    let line = node.audited("group seek g t --to-earliest", r#"new="t,0,0""#);
    let old = line.split_once(r#"old=""#).unwrap().1.split_once('"').unwrap().0;
    node.audited(&format!("group seek g --to-offsets {old}"), r#"old="t,0,0" new="t,0,3""#);
    let line = node.audited("group delete g", r#"action="DeleteGroups""#);
    assert!(line.contains(r#"old="t,0,3""#), "{line}");
    node.audited("topic trim t --to-offset 2", r#"old="start=0" new="start=2""#);
    node.audited("config set --topic t retention.ms=1h", r#"old="retention.ms=(unset)" new="retention.ms=3600000""#);
    node.audited("quota set --client a\"b producer_byte_rate=9", r#"resource="quota client-id=a\"b""#);
    node.audited("topic delete t", r#"partitions=1 replicas=1 retention.ms=3600000""#);
}

#[test]
fn a_protected_topic_is_kept_and_each_attempt_is_logged() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.ottla("topic create ledger --partitions 1").unwrap();
    node.write(dir.path(), "ledger");
    let set = node.ottla("rule set keep --topics led* --protected --min-replicas 3 --allow retention.ms=1d..").unwrap();
    assert!(set.contains("topic ledger stays as it is, although the replication factor must be at least 3"), "{set}");
    assert!(node.ottla("rule list").unwrap().contains("protected min-replicas=3 retention.ms=1d.."));
    for line in ["topic delete ledger", "topic trim ledger --to-offset 2", "config set --topic ledger retention.ms=2d"]
    {
        for option in ["--dry-run", ""] {
            let error = node.ottla(&format!("{line} {option}")).unwrap_err();
            assert!(error.contains("The rule keep forbids"), "{line} {option}: {error}");
        }
        let logged = node.log_until("POLICY_VIOLATION").pop().unwrap();
        assert!(logged.contains("topic ledger") && logged.contains("The rule keep forbids"), "{logged}");
    }
    let check = node.ottla("migrate check").unwrap_or_else(|text| text);
    assert!(check.contains("rule keep: Apache Kafka keeps this rule, but does not enforce it"), "{check}");
    node.audited("rule delete keep", r#"new="ottla.rule.keep=(unset)""#);
    node.ottla("topic delete ledger").unwrap();
}

#[test]
fn a_mirror_has_a_line_only_when_it_sets_a_share_group_back() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let source = Node::start(dirs[0].path());
    let here = Node::start(dirs[1].path());
    source.ottla("topic create t --partitions 1").unwrap();
    source.write(dirs[0].path(), "t");
    source.ottla("group seek jobs t --to-offset 2 --share").unwrap();
    here.ottla(&format!("mirror create m --from {} --refresh 100ms", source.broker)).unwrap();
    let started = host::clock::monotonic();
    while !here.ottla("group describe jobs --json").is_ok_and(|shown| shown.contains(r#""committed_offset":2"#)) {
        assert!(started.elapsed_ms() < 60_000, "the offset should be copied");
    }
    source.ottla("group seek jobs t --to-offset 1").unwrap();
    let line = here.log_until("AlterShareGroupOffsets").pop().unwrap();
    assert!(line.contains(r#"old="t,0,2" new="t,0,1""#), "{line}");
}
