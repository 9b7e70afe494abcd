//! A transaction is called hanging, and is aborted on one partition, only on proof.

use client::cluster::Cluster;
use client::protocol::{string, topic_name};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ApiKey, ProduceRequest};
use model::batch::{BatchBuilder, BatchSettings};
use model::{ProducerEpoch, ProducerId, Sequence, Timestamp};
use serde_json::{Value, json};
use tools::queries::Options;

use super::shell::Shell;

const UNKNOWN: &str = "unknown, or hidden by ACLs";
const AUTHORIZER: (&str, &str) = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
const ABORT: &str = "ottla txn abort payments 0 --start-offset 0";

/// Starts a broker with a live transaction at offset 0 of `payments`. Its record has a timestamp from 1970.
async fn with_a_live_transaction(settings: &[(&str, &str)]) -> Shell {
    let shell = Shell::start(settings).await;
    shell.ok("ottla topic create payments -p 1 --config retention.ms=-1");
    shell.until("ottla cluster health", |_| true);
    crate::json::begin_transaction(&Options { bootstrap_server: vec![shell.address()], ..Options::default() }).await;
    shell
}

/// Writes a transactional record to `payments`, for a producer that no coordinator knows.
async fn leave_hanging(shell: &Shell, timestamp: Timestamp) {
    let mut cluster = Cluster::open(vec![shell.address()], Default::default()).await.unwrap();
    let mut batch = BatchBuilder::new(BatchSettings {
        producer_id: ProducerId(4_711),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(0),
        is_transactional: true,
        ..BatchSettings::default()
    });
    batch.append(None, Some(b"never committed"), &[], timestamp);
    let partition = PartitionProduceData::default().with_records(Some(batch.build().unwrap()));
    let topic = TopicProduceData::default().with_name(topic_name("payments")).with_partition_data(vec![partition]);
    let request = ProduceRequest::default()
        .with_transactional_id(Some(string("gone").into()))
        .with_acks(-1)
        .with_timeout_ms(10_000)
        .with_topic_data(vec![topic]);
    let broker = cluster.broker_ids().await.unwrap()[0];
    let mut connection = cluster.connect_to(broker).await.unwrap();
    // From version 12 on, the broker would add the partition to the transaction.
    connection.pin_version(ApiKey::Produce as i16, 9);
    let response = connection.call(&request, host::clock::monotonic().plus_ms(60_000)).await.unwrap();
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

/// Starts a broker with a hanging transaction at offset 0 of `payments`.
async fn with_a_hanging_transaction(settings: &[(&str, &str)], timestamp: Timestamp) -> Shell {
    let shell = Shell::start(&[settings, &[("transaction.partition.verification.enable", "false")]].concat()).await;
    shell.ok("ottla topic create payments -p 1 --config retention.ms=-1");
    shell.until("ottla cluster health", |_| true);
    leave_hanging(&shell, timestamp).await;
    shell
}

/// Waits until `ottla txn blocking` has this verdict on its only transaction.
#[track_caller]
fn await_verdict(shell: &Shell, is_hanging: &Value) {
    shell.until("ottla txn blocking --json", |output| {
        let output: Value = serde_json::from_str(output).unwrap();
        output["transactions"][0].get("is_hanging") == Some(is_hanging)
    });
}

/// Checks that no command calls the transaction hanging or aborts it, and that each says why.
#[track_caller]
fn expect_unknown(shell: &Shell, reason: &str) {
    await_verdict(shell, &Value::Null);
    for command in ["ottla txn blocking", "ottla txn hanging", "ottla cluster health", ABORT] {
        let (code, output) = shell.run(command);
        assert!(output.contains(UNKNOWN) && output.contains(reason), "{command}: {output}");
        assert!(!output.contains("is hanging") && !output.contains("txn abort"), "{command}: {output}");
        assert_eq!(code, i32::from(!command.ends_with("blocking")), "{command}: {output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_live_transaction_is_not_aborted_on_one_partition() {
    let shell = with_a_live_transaction(&[AUTHORIZER, ("allow.everyone.if.no.acl.found", "true")]).await;
    shell.fails(ABORT, "txn terminate");
    // Once a prefix has an ACL, `allow.everyone.if.no.acl.found` does not apply to its ids.
    shell.ok("ottla acl add --allow-principal User:bob --operation Write --transactional-id cop --resource-pattern-type prefixed");
    expect_unknown(&shell, "may not describe all transactional ids");
    assert!(shell.ok("ottla txn list").contains("any transactions that ACLs hide"));
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_hanging_only_for_a_login_that_sees_all_ids_and_coordinators() {
    let settings = [AUTHORIZER, ("allow.everyone.if.no.acl.found", "true")];
    let shell = with_a_hanging_transaction(&settings, Timestamp(1)).await;
    let me = "User:ANONYMOUS --operation Describe";
    shell.ok(&format!("ottla acl add --allow-principal {me} --transactional-id '*'"));
    shell.ok("ottla acl add --deny-principal User:bob --operation All --transactional-id pay --resource-pattern-type prefixed");
    shell.ok("ottla acl add --allow-principal User:ANONYMOUS --topic '*' --cluster");
    // This creates `__transaction_state`.
    shell.fails("ottla txn describe absent", "TRANSACTIONAL_ID_NOT_FOUND");
    for (resource, reason) in [
        ("--transactional-id secret", "may not describe all transactional ids"),
        ("--topic __transaction_state", "__transaction_state cannot be described"),
    ] {
        await_verdict(&shell, &json!(true));
        shell.ok(&format!("ottla acl add --deny-principal {me} {resource}"));
        shell.until("ottla txn blocking", |output| output.contains(reason));
        shell.fails("ottla txn hanging", reason);
        shell.fails(ABORT, reason);
        shell.ok(&format!("ottla acl remove --permission deny --principal {me} {resource}"));
    }
    shell.ok(&format!("ottla acl add --deny-principal {me} --cluster"));
    shell.until("ottla txn blocking", |output| output.contains("the ACLs of transactional ids cannot be read"));

    // No DENY applies to a super user.
    let shell = shell.restart_after("true", &[AUTHORIZER, ("super.users", "User:ANONYMOUS")]).await;
    shell.ok(&format!("ottla acl add --deny-principal {me} --transactional-id secret"));
    await_verdict(&shell, &json!(true));
    shell.fails("ottla cluster health", "is hanging");
    shell.ok(ABORT);
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hanging_transaction_is_found_whatever_its_timestamp() {
    let shell = with_a_hanging_transaction(&[], host::clock::now().plus_ms(50 * 60_000)).await;
    assert!(shell.ok("ottla txn hanging").contains("4711"));
    assert!(!shell.ok("ottla txn hanging --max-transaction-timeout 15m").contains("4711"));
    shell.fails("ottla cluster health", "is hanging");
    shell.ok(ABORT);
    assert!(!shell.ok("ottla txn hanging").contains("4711"));
    shell.running.stop().await.unwrap();
}
