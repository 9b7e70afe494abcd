//! `ottla schema`, and records with the schemas of the cluster's own registry.

use std::io::{Read, Write};
use std::net::TcpStream;

use broker::Running;
use serde_json::{Value, json};

use super::records::{ottla, succeed};

const CITY: &str = r#"{"type": "enum", "name": "City", "symbols": ["OSLO"], "doc": "é\u2028\u009b"}"#;
const ORDER: &str = r#"{"type": "record", "name": "Order", "fields": [{"name": "to", "type": "City"}]}"#;
const ALL: &str = "--from-beginning --until latest";

struct Node {
    running: Running,
    address: String,
    registry: String,
    dir: tempfile::TempDir,
}

impl Node {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let registry = format!("127.0.0.1:{}", super::test_port::free_port());
        let running = super::start(dir.path(), &[("ottla.schema.registry.listener", &registry)]).await;
        Self { address: running.addresses()[0].to_string(), registry, running, dir }
    }

    fn run(&self, line: &str, input: &str) -> String {
        succeed(&self.address, line, input)
    }

    fn expect(&self, line: &str, input: &str, code: i32, text: &str) {
        let (found, stdout, stderr) = ottla(&self.address, line, input);
        assert!(found == code && (stdout.contains(text) || stderr.contains(text)), "{line}: {found} {stdout}{stderr}");
    }

    fn http(&self, request: &str, body: &str) -> Value {
        let (mut stream, mut response) = (TcpStream::connect(&self.registry).unwrap(), String::new());
        write!(stream, "{request} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
        stream.read_to_string(&mut response).unwrap();
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
    }

    fn register_orders(&self, context: &str) {
        self.run(&format!("schema register {context}shop/city - --type avro"), CITY);
        self.run(&format!("schema register {context}orders-value - --type avro --reference City=shop/city"), ORDER);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_is_registered_checked_compared_and_deleted() {
    let node = Node::start().await;
    node.register_orders("");
    let (file, printed) = (node.dir.path().join("city.JSON"), node.run("schema get --id 1", ""));
    let saved = format!("\u{feff}{}", printed.replace('\n', "\r\n"));
    std::fs::write(&file, Vec::from_iter(saved.encode_utf16().flat_map(u16::to_le_bytes))).unwrap();
    node.expect(&format!("schema register shop/city {}", file.display()), "", 0, "already registered as version 1");
    node.expect("schema register shop/city - --type avro", " ", 2, "the file is empty");
    node.expect("schema check shop/city - --type avro", &CITY.replace("OSLO", "ROME"), 1, "cannot read version 1");
    node.run("schema register shop/city - --type avro", &CITY.replace('[', r#"["ROME", "#));
    node.expect("schema register other - --type avro --dry-run", CITY, 0, "would be registered (dry run)");
    node.expect("schema diff shop/city", "", 0, "+    \"ROME\",\n     \"OSLO\"");
    node.expect("schema delete shop/city --dry-run", "", 1, "version 1 is referenced");
    node.run("schema delete shop/city --version 2 --permanent --dry-run", "");
    node.run("schema delete shop/city --version 2", "");
    node.run("schema delete orders-value --permanent", "");
    let listed = node.run("schema list --deleted", "");
    assert_eq!(Vec::from_iter(listed.split_whitespace().skip(6)), ["shop/city", "AVRO", "1", "BACKWARD", "1", "2"]);
    node.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pattern_deletes_only_the_subjects_of_its_context() {
    let node = Node::start().await;
    for subject in ["test-a", "test-b", "kept", ":.c:test-c"] {
        node.run(&format!("schema register {subject} - --type avro"), CITY);
    }
    assert_eq!(node.run("schema delete *test-?", ""), "test-a: soft-deleted\ntest-b: soft-deleted\n");
    node.expect("schema delete test-*", "", 1, "no subject matches test-*");
    assert_eq!(node.run("schema delete test-* :.c:* --permanent", "").lines().count(), 3);
    assert_eq!(node.run("schema list --deleted", "").lines().count(), 2);
    node.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn what_consume_prints_is_produced_again() {
    let node = Node::start().await;
    // The default context has another schema with the id 1.
    node.run("schema register numbers - --type avro", r#""int""#);
    node.run("schema register :.c:orders-key - --type protobuf", "message A {} message B { optional int32 n = 1; }");
    node.register_orders(":.c:");
    let produce = "produce orders --key-subject :.c:orders-key --key-message B --value-subject :.c:orders-value";
    let lines = "{\"n\":1}|{\"to\":\"OSLO\"}\n{\"n\":2}|null\n";
    let refusal = "line 4: the value cannot be encoded: field to: \"ROME\" is not one of OSLO";
    node.expect(
        &format!("{produce} -k | --null-marker null"),
        &format!("{lines}\n{{}}|{{\"to\":\"ROME\"}}"),
        2,
        refusal,
    );
    let dump = node.run(&format!("consume orders {ALL} --json"), "");
    node.run(&format!("{produce} --from-json"), &dump.replace("\"n\":1", "\"n\":3"));
    assert_eq!(node.run(&format!("consume orders {ALL} -f %k|%v\\n"), ""), lines.to_owned() + &lines.replace('1', "3"));
    assert_eq!(node.run(&format!("consume orders {ALL} --max-messages 1 --value-as raw"), ""), "\0\0\0\0\x03\0\n");

    // The byte 1, and the MD5 of `"int"`.
    let header = json!({"name": "__value_schema_id", "value": {"base64": "Ae9STqG5HnMXPZOK3jbB2zI="}});
    let records = [json!({"value": "\x0e", "headers": [header]}), json!({"value": "\0\0\0\0\x63?"})];
    node.run("produce mixed --from-json", &format!("{}\n{}", records[0], records[1]));
    assert_eq!(node.run(&format!("consume mixed {ALL}"), ""), "7\n\0\0\0\0\x63?\n");
    node.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_keeps_its_message_and_plain_values_get_a_warning() {
    let node = Node::start().await;
    let file = "syntax = 'proto3'; message Payment { int32 n = 1; } message Refund { int32 n = 1; }";
    node.run("schema register events-value - --type protobuf", file);
    node.run("produce events --value-subject events-value --value-message Refund", "{\"n\":0}\n{\"n\":1}");
    let dump = node.run(&format!("consume events {ALL} --json --field n=0"), "");
    assert!(dump.ends_with("\"value_schema_id\":1,\"value_type\":\"Refund\",\"decoded_value\":{}}\n"), "{dump}");
    let copy = "produce copy --from-json --value-subject events-value";
    node.run(copy, &dump.replace("{}", "{\"n\":2}"));
    node.expect(&format!("consume copy {ALL} --json"), "", 0, "\"Refund\",\"decoded_value\":{\"n\":2}");
    node.expect(&format!("{copy} --value-message Payment"), &dump, 2, "it is a Refund");
    node.expect("produce events", "{\"n\":1}", 0, "--value-subject events-value encodes it");
    assert_eq!(ottla(&node.address, "produce events --from-json", &dump).2, "");
    node.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_level_and_a_mode_are_set_together_and_reset() {
    let node = Node::start().await;
    for (options, level, mode) in [
        ("--compatibility forward", "FORWARD", "READWRITE"),
        ("s --compatibility full --mode readonly", "FULL", "READONLY"),
        ("s --compatibility none --mode readwrite", "NONE", "READWRITE"),
        ("s --reset", "FORWARD", "READWRITE"),
    ] {
        assert_eq!(
            node.run(&format!("schema config {options}"), ""),
            format!("compatibility: {level}\nmode: {mode}\n")
        );
    }
    node.expect("schema config s --compatibility some", "", 2, "must be one of NONE, BACKWARD");
    node.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_whole_file_is_one_record_with_a_fixed_key() {
    let node = Node::start().await;
    node.register_orders("");
    node.run("produce files --whole-file --key k", "\u{feff}a\r\nb\n");
    node.run("produce files --whole-file --key k", "");
    node.run("produce files --whole-file --key k --value-subject orders-value", "{\n  \"to\": \"OSLO\"\n}\n");
    node.run("produce files --key k", "c\nd");
    let printed = node.run(&format!("consume files {ALL} -f %k=%v|"), "");
    assert_eq!(printed, "k=\u{feff}a\r\nb\n|k=|k={\"to\":\"OSLO\"}|k=c|k=d|");
    node.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_registry_records_are_printed_as_they_are_stored() {
    let dir = tempfile::tempdir().unwrap();
    let running = super::start(dir.path(), &[]).await;
    let (address, line) = (&running.addresses()[0].to_string(), "\0\0\0\0\x01a\n");
    succeed(address, "produce orders", line);
    assert_eq!(ottla(address, &format!("consume orders {ALL}"), ""), (0, line.to_owned(), String::new()));
    assert!(ottla(address, "schema list", "").2.contains("the broker has no schema registry"));
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_makes_an_equal_registry_and_restores_the_modes() {
    let (source, target) = tokio::join!(Node::start(), Node::start());
    source.register_orders("");
    source.register_orders(":.c:");
    source.run("schema delete :.c:orders-value :.c:shop/city", "");
    source.http("POST /subjects/orders-value/versions", r#"{"metadata": {"properties": {"owner": "me"}}}"#);
    for (scope, level) in [("/orders-value", "FULL"), ("/:.c:", "NONE"), ("/:.__GLOBAL:", "FORWARD"), ("", "BACKWARD")]
    {
        source.http(&format!("PUT /config{scope}"), &json!({"compatibility": level}).to_string());
    }
    source.http("PUT /mode/orders-value", r#"{"mode": "READONLY"}"#);
    source.http("PUT /mode/:.c:", r#"{"mode": "READONLY"}"#);
    let file = source.run("schema export", "");
    assert!(
        ["owner", "FULL", "NONE", "FORWARD", "READONLY", "\"is_deleted\": true"].iter().all(|word| file.contains(word))
    );

    let import = &format!("schema import - --schema-registry http://{}", target.registry);
    target.expect("schema import - --dry-run", &file, 0, "orders-value version 2: would be imported");
    assert_eq!(target.http("GET /subjects", ""), json!([]));
    target.expect(import, &file.replace("record", "broken"), 1, "shop/city version 1: imported");
    assert!(!target.run("schema export", "").contains("IMPORT"));
    target.run(import, &file);
    // An import that is killed leaves this behind.
    target.http("PUT /mode/shop%2Fcity?force=true", r#"{"mode": "IMPORT"}"#);
    assert_eq!(target.run("schema import -", &file), "nothing to do\n");
    target.expect(import, &file.replace("OSLO", "ROME").replace("shop/", ""), 1, "nothing was imported");
    assert_eq!(target.run("schema export", ""), file);
    source.running.stop().await.unwrap();
    target.running.stop().await.unwrap();
}
