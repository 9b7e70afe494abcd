//! `ottla schema`, and records with the schemas of the cluster's own registry.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};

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

fn http(registry: &str, request: &str, body: &str) -> Value {
    let (mut stream, mut response) = (TcpStream::connect(registry).unwrap(), String::new());
    write!(stream, "{request} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
    stream.read_to_string(&mut response).unwrap();
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

/// Starts a registry that gives the answers of `respond` to GET requests, and returns its URL.
fn other_registry(mut respond: impl FnMut(&str) -> Value + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let serve = move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            let body = respond(head[0].trim_end_matches(" HTTP/1.1"));
            let status = body["error_code"].as_u64().map_or("200".to_owned(), |code| code.to_string());
            write!(stream, "HTTP/1.1 {} \r\nConnection: close\r\n\r\n{body}", &status[..3]).unwrap();
        }
    };
    host::task::spawn_thread("registry", serve).unwrap();
    url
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
        http(&self.registry, request, body)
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

#[tokio::test(flavor = "multi_thread")]
async fn an_export_and_a_list_do_not_depend_on_how_a_registry_lists_its_schemas() {
    let node = Node::start().await;
    node.http("PUT /config", r#"{"compatibility": "NONE"}"#);
    for subject in [":.c:a", "a", "b", "c", "d", "hidden", "z"] {
        for kind in ["int", "long", "string"] {
            node.http(
                &format!("POST /subjects/{subject}/versions"),
                &json!({"schema": json!(kind).to_string()}).to_string(),
            );
        }
    }
    node.http("DELETE /subjects/a/versions/3", "");
    node.http("DELETE /subjects/b", "");
    node.http("PUT /config/hidden", r#"{"alias": "c"}"#);
    let outputs = |option: &str| {
        ["export", "list --json", "list --deleted :."]
            .map(|it| ottla(&node.address, &format!("schema {it}{option}"), ""))
    };
    let expected = outputs("");
    assert!(expected[0].2.contains("which its alias c hides"), "{expected:?}");
    assert_eq!(expected[0].1.matches("\"is_deleted\": true").count(), 4);

    let registry = node.registry.clone();
    let without_the_route = other_registry(move |request| match request.starts_with("GET /schemas?") {
        true => json!({"error_code": 404}),
        false => http(&registry, request, ""),
    });
    assert_eq!(outputs(&format!(" --schema-registry {without_the_route}")), expected);

    // This one cuts the list short, does not mark deleted versions in it, and has a rate limit.
    let (registry, mut is_first) = (node.registry.clone(), true);
    let older = other_registry(move |request| {
        if std::mem::take(&mut is_first) {
            return json!({"error_code": 429});
        }
        // Only the alias and the last listed subject should need requests of their own.
        assert!(!request.starts_with("GET /subjects/d/"), "{request}");
        let mut answer = http(&registry, request, "");
        if let (true, Some(page)) = (request.starts_with("GET /schemas?"), answer.as_array_mut()) {
            page.truncate(4);
            for version in page {
                version.as_object_mut().unwrap().remove("deleted");
            }
        }
        answer
    });
    assert_eq!(outputs(&format!(" --schema-registry {older}")), expected);

    // A permanent delete between two pages moves all later versions forward.
    let registry = node.registry.clone();
    let changing = other_registry(move |request| {
        if request.contains("offset=6") {
            http(&registry, "DELETE /subjects/a/versions/3?permanent=true", "");
        }
        let mut answer = http(&registry, request, "");
        if let (true, Some(page)) = (request.starts_with("GET /schemas?"), answer.as_array_mut()) {
            page.truncate(7);
        }
        answer
    });
    let during = ottla(&node.address, &format!("schema export --schema-registry {changing}"), "");
    assert_ne!(during, expected[0]);
    assert_eq!(during, ottla(&node.address, "schema export", ""));
    node.running.stop().await.unwrap();
}

/// Returns the number in a request's parameter, or 0.
fn parameter(request: &str, name: &str) -> usize {
    let value = request.split(['?', '&']).find_map(|part| part.strip_prefix(name)?.strip_prefix('='));
    value.map_or(0, |value| value.parse().unwrap())
}

/// Answers a request about one subject, as a registry whose subjects all have the versions 1 to `versions`. Like
/// Apicurio, it lists at most 500 of them.
fn about_a_subject(request: &str, versions: usize) -> Value {
    let schema = r#""int""#;
    let version = |subject: &str, at: usize| json!({"subject": subject, "version": at, "id": at, "schema": schema});
    let path = request.split('?').next().unwrap();
    match Vec::from_iter(path.split('/'))[1..] {
        ["subjects", _, "versions"] => json!(Vec::from_iter(1..=versions.min(500))),
        ["subjects", subject, "versions", "latest"] => version(subject, versions),
        ["subjects", subject, "versions", number] if number.parse::<usize>().unwrap() <= versions => {
            version(subject, number.parse().unwrap())
        }
        _ => json!({"error_code": 40401}),
    }
}

/// Runs `ottla schema` on another registry, and expects it to succeed.
fn on_registry(url: &str, command: &str) -> String {
    let mut ottla = std::process::Command::new(env!("CARGO_BIN_EXE_ottla"));
    let output = ottla.arg("schema").args(command.split(' ')).args(["--schema-registry", url]).output().unwrap();
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn all_subjects_are_found_however_a_registry_cuts_their_list() {
    let names = Vec::from_iter((0..11).map(|number| format!("topic{number}-value")));
    let registry = |mut page: Box<dyn FnMut(usize) -> Vec<String> + Send>| {
        other_registry(move |request| match request.starts_with("GET /subjects?") {
            true => json!(page(parameter(request, "offset"))),
            false => about_a_subject(request, 1),
        })
    };
    let all = names.clone();
    let in_fours = registry(Box::new(move |offset| all.iter().skip(offset).take(4).cloned().collect()));
    let all = names.clone();
    let ignoring_offset = registry(Box::new(move |_| all.clone()));
    // Four subjects of the first page are deleted before the second page, which moves all others forward.
    let mut all = Vec::from_iter((0..4).map(|number| format!("gone{number}")).chain(names.clone()));
    let changing = registry(Box::new(move |offset| {
        let page = all.iter().skip(offset).take(4).cloned().collect();
        all.retain(|name| !name.starts_with("gone"));
        page
    }));
    for url in [in_fours, ignoring_offset, changing] {
        for command in ["export", "list", "delete topic* --dry-run"] {
            let output = on_registry(&url, command);
            assert!(names.iter().all(|name| output.contains(name)), "{command}: {output}");
        }
    }
}

#[test]
fn versions_beyond_the_end_of_a_cut_list_are_found() {
    let url = other_registry(|request| match request.starts_with("GET /subjects?") {
        true => json!(["orders-value"]),
        false => about_a_subject(request, 502),
    });
    let listed: Value = serde_json::from_str(&on_registry(&url, "list --json")).unwrap();
    assert_eq!(listed["subjects"][0]["versions"], json!(Vec::from_iter(1..=502)));
    assert_eq!(listed["subjects"][0]["id"], 502);
}

#[test]
fn an_export_from_karapace_has_only_what_was_set_there() {
    let url = other_registry(|request| match request.split('?').next().unwrap() {
        "GET /subjects" if request.contains("deleted=true") => json!(["frozen", "later", "orders"]),
        "GET /subjects" => json!(["frozen", "orders"]),
        "GET /subjects/later/versions" => json!({"error_code": 40401}),
        "GET /config/later" => json!({"compatibilityLevel": "FULL"}),
        "GET /mode" | "GET /mode/orders" | "GET /mode/later" => json!({"mode": "READWRITE"}),
        "GET /mode/frozen" => json!({"mode": "READONLY"}),
        _ => about_a_subject(request, 1),
    });
    let exported: Value = serde_json::from_str(&on_registry(&url, "export")).unwrap();
    assert_eq!(exported["versions"].as_array().unwrap().len(), 2);
    let later = json!({"config": {"compatibilityLevel": "FULL"}});
    let settings = json!({":.:": {"mode": "READWRITE"}, "frozen": {"mode": "READONLY"}, "later": later});
    assert_eq!(exported["settings"], settings);
    assert!(on_registry(&url, "delete * --permanent --dry-run").contains("later: has no schemas"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_keeps_a_mode_that_was_set_and_reports_versions_that_are_out_of_reach() {
    let node = Node::start().await;
    node.register_orders("");
    node.http("PUT /mode/orders-value", r#"{"mode": "READWRITE"}"#);
    let exported: Value = serde_json::from_str(&on_registry(&format!("http://{}", node.registry), "export")).unwrap();
    assert_eq!(exported["settings"]["orders-value"], json!({"mode": "READWRITE"}));

    let registry = node.registry.clone();
    let proxy = other_registry(move |request| match request.starts_with("GET /schemas?") || request.contains("%2F") {
        true => json!({"error_code": 404}),
        false => http(&registry, request, ""),
    });
    node.expect(&format!("schema export --schema-registry {proxy}"), "", 1, "missing: the versions of shop/city");
    node.running.stop().await.unwrap();
}
