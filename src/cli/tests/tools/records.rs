//! Copying records with `consume --json` and `produce --from-json`, and decoding them with a schema registry.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

/// Runs `ottla` with this input. Returns its exit code, stdout and stderr.
pub fn ottla(address: &str, line: &str, input: &str) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    command.args(line.split_whitespace()).args(["-b", address]).env_clear();
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    (output.status.code().unwrap(), stdout, stderr)
}

pub fn succeed(address: &str, line: &str, input: &str) -> String {
    let (code, stdout, stderr) = ottla(address, line, input);
    assert_eq!(code, 0, "{line}: {stdout}{stderr}");
    stdout
}

fn dump(address: &str, topic: &str) -> String {
    succeed(address, &format!("consume {topic} --from-beginning --until latest --json"), "")
}

/// Returns the records of a dump without their topic, sorted by partition and offset.
fn records(dump: &str) -> Vec<Value> {
    let mut records: Vec<Value> = dump.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    records.iter_mut().for_each(|record| _ = record.as_object_mut().unwrap().remove("topic"));
    records.sort_by_key(|record| (record["partition"].as_i64(), record["offset"].as_i64()));
    records
}

fn lines(records: &[Value]) -> String {
    records.iter().map(|record| format!("{record}\n")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_is_copied_byte_for_byte() {
    let dir = tempfile::tempdir().unwrap();
    let running = super::start(dir.path(), &[("log.retention.ms", "-1")]).await;
    let address = &running.addresses()[0].to_string();
    let headers = json!([
        {"name": "a", "value": "1"},
        {"name": "a", "value": null},
        {"name": "", "value": {"base64": "/wA="}},
        {"name": "\u{fffd}", "raw_name": {"base64": "/w=="}, "value": ""},
    ]);
    let record = |partition: i32, offset: i64, timestamp: i64, key: Value, value: Value, headers: &Value| {
        json!({"partition": partition, "offset": offset, "timestamp_ms": timestamp, "key": key, "value": value,
            "headers": headers})
    };
    let original = [
        record(0, 0, 1_700_000_000_123, json!("k"), json!("two\r\nlines \u{0} é"), &headers),
        record(0, 1, 5, json!(""), json!(""), &json!([])),
        record(0, 2, -1, json!(null), json!(null), &json!([])),
        record(2, 0, 0, json!("k"), json!({"base64": "gAD/Cg=="}), &json!([])),
        record(2, 1, 7, json!({"base64": "/w=="}), json!("null"), &json!([])),
    ];
    succeed(address, "topic create from to --partitions 3", "");
    succeed(address, "produce from --from-json", &lines(&original));
    let dumped = dump(address, "from");
    assert_eq!(records(&dumped), original);
    succeed(address, "produce to --from-json --compression zstd", &dumped);
    assert_eq!(records(&dump(address, "to")), original);

    succeed(address, "topic create small --partitions 1", "");
    let (code, _, error) = ottla(address, "produce small --from-json", &lines(&original[3..]));
    assert!(code == 2 && error.contains("line 1: the topic has no partition 2"), "{error}");
    succeed(address, "produce small --from-json --repartition", &dumped);
    assert_eq!(dump(address, "small").lines().count(), original.len());
    running.stop().await.unwrap();
}

/// Starts a registry with an Avro schema 1 and a Protobuf schema 2, for the user `me`. Returns its URL.
fn registry() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://me:p%40ss@{}", listener.local_addr().unwrap());
    let amount = json!({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2});
    let fields = json!([{"name": "z", "type": "int"}, {"name": "amount", "type": amount}]);
    let avro = json!({"schema": json!({"type": "record", "name": "Order", "fields": fields}).to_string()});
    let protobuf = json!({"schemaType": "PROTOBUF", "schema": "syntax = 'proto3'; message Key { sfixed32 id = 1; }"});
    let serve = move || {
        for mut client in listener.incoming().map(Result::unwrap) {
            let head = BufReader::new(&client).lines().map(Result::unwrap).take_while(|line| !line.is_empty());
            let head: Vec<String> = head.collect();
            let (status, body) = match head[0].split(' ').nth(1).unwrap() {
                _ if !head.iter().any(|line| line.ends_with("Basic bWU6cEBzcw==")) => (401, String::new()),
                "/schemas/ids/1" => (200, avro.to_string()),
                "/schemas/ids/2" => (200, protobuf.to_string()),
                _ => (404, String::new()),
            };
            write!(client, "HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
        }
    };
    host::task::spawn_thread("registry", serve).unwrap();
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn consume_decodes_avro_and_protobuf_and_fails_if_it_cannot() {
    let dir = tempfile::tempdir().unwrap();
    let running = super::start(dir.path(), &[]).await;
    let (address, url) = (&running.addresses()[0].to_string(), registry());
    let stored = [
        json!({"key": {"base64": "AAAAAAIADfv///8="}, "value": {"base64": "AAAAAAECBAPy"}}),
        json!({"key": "plain", "value": null}),
        json!({"value": "\0\0\0\0\tunknown"}),
    ];
    succeed(address, "topic create orders copy --partitions 1", "");
    succeed(address, "produce orders --from-json", &lines(&stored));
    let consume =
        |url: &str, options: &str| format!("consume orders --from-beginning --schema-registry {url} {options}");

    let text = succeed(address, &consume(&url, r"--until 2 --format %k=%v\n"), "");
    assert_eq!(text, "{\"id\":-5}={\"z\":1,\"amount\":10.10}\nplain=null\n");

    let (code, dumped, error) = ottla(address, &consume(&url, "--until latest --json"), "");
    assert!(dumped.contains(r#","decoded_key":{"id":-5},"decoded_value":{"z":1,"amount":10.10}}"#), "{dumped}");
    let expected = "orders-0 at offset 2: the value is printed as stored: schema 9 cannot be used";
    assert!(code == 1 && error.starts_with(expected), "{error}");
    succeed(address, "produce copy --from-json", &dumped);
    assert_eq!(records(&dump(address, "copy")), records(&dump(address, "orders")));

    let (code, _, error) = ottla(address, &consume(&url.replace("p%40ss", "secret"), "--until 1"), "");
    assert!(code == 1 && error.contains("401") && !error.contains("secret"), "{error}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn consume_selects_and_decodes_records_as_it_is_told() {
    let dir = tempfile::tempdir().unwrap();
    let running = super::start(dir.path(), &[]).await;
    let (address, url) = (&running.addresses()[0].to_string(), registry());
    let stored = [
        json!({"key": "\0\0\0\u{1}", "value": "null"}),
        json!({"key": "\0\0\0\u{2}", "value": null, "headers": [{"name": "trace", "value": "t1"}]}),
        json!({"key": "\0\0\0\u{3}", "value": {"base64": "AAAAAAECBAPy"}}),
    ];
    succeed(address, "topic create orders --partitions 1", "");
    succeed(address, "produce orders --from-json", &lines(&stored));
    let all = "consume orders --from-beginning --until latest";
    for (options, expected) in [
        ("--max-messages 2", "null\nnull\n"),
        ("--max-messages 2 --null-marker -", "null\n-\n"),
        ("--key-as int --key 2 --max-messages 1 -f %k", "2"),
        ("--header trace=t1 -f %o", "1"),
        (&format!("--schema-registry {url} --field amount=10.1 --field z -f %o"), "2"),
        (&format!("--schema-registry {url} --text 10.10 -f %o"), "2"),
    ] {
        assert_eq!(succeed(address, &format!("{all} {options}"), ""), expected, "{options}");
    }
    let first = &records(&succeed(address, &format!("{all} --json --key-as int --value-as hex"), ""))[0];
    assert_eq!(
        json!([first["value"], first["decoded_key"], first["decoded_value"]]),
        json!(["null", 1, "6e 75 6c 6c"])
    );
    for (line, expected, message) in [
        ("consume orders --until latest", 0, "add --from-beginning"),
        (&format!("{all} --text 10.10"), 0, "searched as stored: it seems to need --schema-registry"),
        (&format!("{all} --value-as int"), 1, "offset 2: the value is printed as stored: it is not an integer"),
        // A member would commit or accept the records that it has not printed.
        ("consume orders --group g --key 1 --max-messages 0", 2, "cannot be used with"),
        ("consume orders --share g --field a --max-messages 0", 2, "cannot be used with"),
    ] {
        let (code, _, error) = ottla(address, line, "");
        assert!(code == expected && error.contains(message), "{line}: {code} {error}");
    }
    assert_eq!(ottla(address, all, "").2, "");
    running.stop().await.unwrap();
}
