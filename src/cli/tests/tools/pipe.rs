//! `consume --json | produce --from-json` makes a true copy, or fails.

use client::cluster::CoordinatorType::Transaction;
use client::protocol::{string, topic_name};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, ProduceRequest, TransactionalId};
use model::batch::{BatchBuilder, BatchSettings};
use model::{ProducerEpoch, ProducerId, Sequence};
use serde_json::json;
use tools::queries::Options;

use super::shell::Shell;

/// Writes one record to the topic `t` in the transaction `writer`, and leaves the transaction open.
pub async fn begin_transaction(source: &Shell, value: &str) -> InitProducerIdResponse {
    let options = Options { bootstrap_server: vec![source.address()], ..Options::default() };
    let mut cluster = tools::queries::connect(&options).await.unwrap();
    let id = TransactionalId(string("writer"));
    let init =
        InitProducerIdRequest::default().with_transactional_id(Some(id.clone())).with_transaction_timeout_ms(60_000);
    let producer = cluster.call_coordinator(Transaction, "writer", &init, |it| it.error_code).await.unwrap();
    let mut batch = BatchBuilder::new(BatchSettings {
        producer_id: ProducerId(producer.producer_id.0),
        producer_epoch: ProducerEpoch(producer.producer_epoch),
        base_sequence: Sequence(0),
        is_transactional: true,
        ..BatchSettings::default()
    });
    batch.append(None, Some(value.as_bytes()), &[], host::clock::now());
    let topic = client::leaders::topics(&mut cluster, &["t".to_owned()]).await.unwrap().remove(0);
    let records = PartitionProduceData::default().with_records(Some(batch.build().unwrap()));
    let data = TopicProduceData::default().with_name(topic_name("t")).with_topic_id(topic.topic_id);
    let produce = ProduceRequest::default()
        .with_transactional_id(Some(id))
        .with_acks(-1)
        .with_timeout_ms(30_000)
        .with_topic_data(vec![data.with_partition_data(vec![records])]);
    let produced = cluster.call_until_loaded(1, &produce, |it| it.responses[0].partition_responses[0].error_code).await;
    assert_eq!(produced.unwrap().responses[0].partition_responses[0].error_code, 0);
    producer
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_has_committed_records_and_fails_at_an_open_transaction() {
    let shell = Shell::start(&[]).await;
    shell.ok("ottla topic create t -p 1 && echo before | ottla produce t");
    begin_transaction(&shell, "in").await;
    shell.ok("echo after | ottla produce t");
    let export = |options: &str| {
        let (code, said) = shell.run(&format!("ottla consume t --json {options}"));
        (code, said.matches("\"offset\"").count(), said)
    };
    let (code, records, said) = export("--from earliest --until latest");
    assert!(code == 1 && records == 1 && said.contains("t-0 from offset 1: an open transaction"), "{said}");
    assert_eq!(export("--from 2 --until 3").0, 1);
    for (options, expected) in [("--until 1", 1), ("--until latest --isolation-level read_uncommitted", 3)] {
        let (code, records, said) = export(&format!("--from earliest {options}"));
        assert_eq!((code, records), (0, expected), "{said}");
    }
    let plain = shell.ok("ottla consume t --from earliest --until latest --isolation-level read_committed");
    assert!(plain.contains("before\n") && plain.contains("an open transaction ends t-0 at offset 1"), "{plain}");

    shell.ok("ottla txn terminate writer");
    let all = "ottla consume t --json --from earliest --until latest";
    shell
        .until(all, |said| said.ends_with("left out: 1 record of aborted transactions\n") && said.lines().count() == 3);
    assert_eq!(shell.ok("ottla consume t --from earliest --until latest"), "before\nin\nafter\n");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_fails_if_a_partition_holds_only_expired_records() {
    let shell = Shell::start(&[("log.initial.task.delay.ms", "3600000")]).await;
    let old = |partition: i32| json!({"partition": partition, "key": "k", "value": "v", "timestamp_ms": 5});
    shell.write("old", &format!("{}\n{}\n", old(0), old(1)));
    shell.ok("ottla topic create t -p 2 && echo new | ottla produce t -p 0");
    let (code, said) = shell.run("ottla produce t --from-json -f old");
    assert!(code == 1 && said.contains("2 records written\nexpired: all records of t-1 are"), "{said}");
    let advice = said.split('`').nth(1).unwrap();
    assert!(advice.ends_with(&format!("-b {}", shell.address())), "{advice}");
    shell.ok(advice);
    shell.until("ottla produce t --from-json -f old", |said| said == "t: 2 records written\n");
    for (topic, config, expected) in [
        ("compacted", "cleanup.policy=compact", 0),
        ("both", "cleanup.policy=compact,delete", 1),
        ("stamped", "message.timestamp.type=LogAppendTime", 0),
    ] {
        shell.ok(&format!("ottla topic create {topic} -p 2 --config {config}"));
        assert_eq!(shell.run(&format!("ottla produce {topic} --from-json -f old")).0, expected, "{config}");
    }
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_id_must_mean_the_same_at_the_target_and_edits_must_be_clear() {
    let registry = format!("127.0.0.1:{}", super::test_port::free_port());
    let shell = Shell::start(&[("ottla.schema.registry.listener", &registry)]).await;
    let register = |fields: &str| {
        shell.write("s.avsc", &format!(r#"{{"type": "record", "name": "Order", "fields": [{fields}]}}"#));
        shell.ok("ottla schema register t-value s.avsc");
    };
    let cents = r#"{"name": "cents", "type": {"type": "bytes", "logicalType": "decimal", "precision": 30}}"#;
    register(cents);
    shell.ok(r#"echo '{"cents": 1790000000000000001}' | ottla produce t --value-subject t-value"#);
    shell.ok("ottla topic create copy -p 1 && ottla consume t --from earliest --until latest --json > saved");
    let copy = |edit: &str, options: &str| format!("sed '{edit}' saved | ottla produce copy --from-json {options}");
    let rounding = "s/1790000000000000001/1790000000000000000/";

    // These lines are what a source would print whose schema 1 is another.
    shell.fails(&copy("s/cents/refunded/", ""), r#"decodes the value as the Order {"cents":"#);
    shell.fails(&copy("s/Order/Refund/", ""), "which is not what the line says");
    shell.write("unknown", &json!({"value": "\0\0\0\0\x09", "value_schema_id": 9, "decoded_value": {}}).to_string());
    shell.fails("ottla produce copy --from-json -f unknown", "cannot decode the value (schema 9");
    // The latest version cannot read the stored bytes.
    register(&format!(r#"{cents}, {{"name": "n", "type": "int", "default": 0}}"#));
    shell.fails(&copy(rounding, "--value-subject t-value"), "rounded to a double");
    let meant = format!(r#"sed '{rounding}; s/"value":.*,"headers"/"value":"","headers"/' saved"#);
    shell.ok(&format!("{meant} | ottla produce edited --from-json --value-subject t-value"));
    shell.write("null", r#"{"value": null, "decoded_value": {"cents": 1}}"#);
    shell.fails("ottla produce copy --from-json --value-subject t-value -f null", "`value` is null, but");
    assert_eq!(shell.ok("ottla consume copy --from earliest --until latest"), "");

    assert_eq!(shell.ok(&copy(rounding, &format!("--schema-registry http://{registry}"))), "copy: 1 record written\n");
    shell.ok(r#"sed 's/null/""/' null | ottla produce copy --from-json --value-subject t-value"#);
    shell.ok(r#"sed 's/{"cents": 1}/null/' null | ottla produce copy --from-json --value-subject t-value"#);
    let expected = "{\"cents\":1790000000000000001}\n{\"cents\":1,\"n\":0}\nnull\n";
    assert_eq!(shell.ok("ottla consume copy --from earliest --until latest"), expected);
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn text_is_found_although_json_has_escaped_it() {
    let shell = Shell::start(&[]).await;
    shell.write("in", r#"{"to": "Ren\u00e9 \"R\" \ud83d\ude00", "path": "C:\\a\/b"}"#);
    shell.ok("ottla produce t -f in");
    for (text, offsets) in
        [("René \"R\" 😀", "0"), (r"C:\a/b", "0"), ("\"to\": \"René", "0"), ("u00e9", "0"), ("Rene", "")]
    {
        assert_eq!(shell.ok(&format!("ottla consume t --from earliest --until latest -f %o --text '{text}'")), offsets);
    }
    shell.running.stop().await.unwrap();
}
