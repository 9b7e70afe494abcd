//! Tests of the console's pages against a running broker.

mod activity;
mod confirmations;
mod consequences;
mod groups;
mod hidden;
mod lag;
mod mirrors;
mod records;
mod replication;
mod resend;
mod schemas;
mod search;
#[path = "../../node/broker/test_port.rs"]
mod test_port;
mod traffic;
mod usage;
mod users;
mod verdicts;

use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::Arc;

use broker::Running;
use config::{NodeConfig, Settings, preset};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{CreateTopicsRequest, InitProducerIdRequest, ProduceRequest};
use kafka_protocol::protocol::StrBytes;
use model::batch::{BatchBuilder, BatchSettings, Header};
use model::{ProducerEpoch, ProducerId, Sequence, Timestamp};
use tempfile::TempDir;
use tools::queries::{Cluster, CoordinatorType};
use web::{Credentials, Pages};

use super::*;

const TRANSACTIONAL_ID: &str = "payments";
/// The settings of a broker with the users root, who may do everything, and alice, who has no ACLs.
const SECURED: [(&str, &str); 6] = [
    ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
    ("sasl.enabled.mechanisms", "PLAIN"),
    ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
    (
        "listener.name.plaintext.plain.sasl.jaas.config",
        "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"node\" password=\"n\" \
         user_node=\"n\" user_alice=\"secret\" user_root=\"secret\";",
    ),
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:node;User:root;User:ANONYMOUS"),
];

async fn start(settings: &[(&str, &str)]) -> (TempDir, Running, Console) {
    let dir = tempfile::tempdir().unwrap();
    let mut all: Settings = preset::single_node();
    all.insert("listeners".into(), "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0".into());
    all.insert("log.dirs".into(), dir.path().display().to_string());
    all.extend(settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    let running = Running::start(NodeConfig::from_settings(all.clone()).unwrap()).await.unwrap();
    let console = Console::new(running.user_listener().unwrap(), 1, running.cluster_id(), None).with_settings(all);
    // A slow machine must not be taken for a broker in trouble.
    (dir, running, Console { timeout: Duration::from_secs(90), ..console })
}

async fn connect(console: &Console) -> Cluster {
    connect_as(console, "").await
}

async fn connect_as(console: &Console, user: &str) -> Cluster {
    visit::log_in(console, Credentials { user: user.to_owned(), password: "secret".to_owned() }).await.unwrap().0
}

fn form(path: &str, fields: &[(&str, &str)]) -> Request {
    Request { is_form: true, ..request(path, fields, None) }
}

fn request(path: &str, parameters: &[(&str, &str)], password: Option<&str>) -> Request {
    Request {
        path: path.to_owned(),
        parameters: parameters.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
        credentials: password.map(|it| Credentials { user: "alice".to_owned(), password: it.to_owned() }),
        host: "localhost".to_owned(),
        ..Request::default()
    }
}

/// Sends one request.
async fn open(console: &Console, request: Request) -> (StatusCode, String) {
    let page = console.page(request).await.unwrap();
    (page.status, String::from_utf8(page.body.to_vec()).unwrap())
}

/// Returns the token with which a page confirms its change.
fn token(page: &str) -> Option<&str> {
    page.split_once(r#"name="token" value=""#)?.1.split('"').next()
}

/// Opens a page. For the form of a change, gets its preview, and then confirms it if the preview allows that.
async fn get(console: &Console, mut request: Request) -> (StatusCode, String) {
    if request.is_form && actions::is_at(&request.path) && request.parameter("preview").is_none() {
        let mut preview = request.clone();
        preview.parameters.push(("preview".to_owned(), "on".to_owned()));
        let (status, page) = open(console, preview).await;
        let Some(token) = token(&page) else { return (status, page) };
        request.parameters.push(("token".to_owned(), token.to_owned()));
    }
    open(console, request).await
}

/// Sends a form with these fields.
async fn send(console: &Console, path: &str, fields: &[(&str, &str)]) -> String {
    let (status, page) = get(console, form(path, fields)).await;
    assert_eq!(status, StatusCode::OK, "{page}");
    page
}

/// Writes records with these keys and values to a new topic. The records' timestamps are an hour apart, and the last
/// record has the current time.
async fn write(cluster: &mut Cluster, topic: &'static str, records: &[(&str, &str)]) {
    write_batch(cluster, topic, records, BatchSettings::default()).await;
}

async fn write_batch(cluster: &mut Cluster, topic: &'static str, records: &[(&str, &str)], settings: BatchSettings) {
    let name = StrBytes::from_static_str(topic);
    let new = CreatableTopic::default().with_name(name.into()).with_num_partitions(1).with_replication_factor(1);
    let request = CreateTopicsRequest::default().with_topics(vec![new]).with_timeout_ms(10_000);
    assert_eq!(cluster.call(&request).await.unwrap().topics[0].error_code, 0);
    let mut batch = BatchBuilder::new(settings);
    let now = host::clock::now().0;
    for (hours, (key, value)) in (0..records.len() as i64).rev().zip(records) {
        batch.append(Some(key.as_bytes()), Some(value.as_bytes()), &[], Timestamp(now - hours * 3_600_000));
    }
    append(cluster, topic, 0, batch.build().unwrap(), settings.is_transactional.then_some(TRANSACTIONAL_ID)).await;
}

/// Writes one record to partition 0.
async fn put(cluster: &mut Cluster, topic: &'static str, [key, value]: [Option<&[u8]>; 2], headers: &[(&str, &str)]) {
    let headers = headers.iter().map(|(name, value)| Header { key: name.as_bytes(), value: Some(value.as_bytes()) });
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.append(key, value, &Vec::from_iter(headers), host::clock::now());
    append(cluster, topic, 0, batch.build().unwrap(), None).await;
}

/// Returns the records of an export.
async fn exported(console: &Console, parameters: &[(&str, &str)]) -> Vec<serde_json::Value> {
    let (_, file) = get(console, request("/export", &[parameters, &[("download", "on")]].concat(), None)).await;
    file.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

async fn append(cluster: &mut Cluster, topic: &'static str, index: i32, batch: bytes::Bytes, id: Option<&'static str>) {
    let transactional_id = id.map(|id| StrBytes::from_static_str(id).into());
    let partition = PartitionProduceData::default().with_index(index).with_records(Some(batch));
    let data = TopicProduceData::default()
        .with_name(StrBytes::from_static_str(topic).into())
        .with_partition_data(vec![partition]);
    let request = ProduceRequest::default()
        .with_transactional_id(transactional_id)
        .with_acks(-1)
        .with_timeout_ms(10_000)
        .with_topic_data(vec![data]);
    let started = host::clock::monotonic();
    // Retry, because the broker learns of the topic a moment after the controller has created it.
    while cluster.call(&request).await.unwrap().responses[0].partition_responses[0].error_code != 0 {
        assert!(started.elapsed_ms() < 10_000);
        host::task::sleep(std::time::Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_works_if_only_outsiders_reach_the_advertised_address() {
    // This socket never responds, and the console must not notice.
    let mapped = TcpListener::bind("127.0.0.1:0").unwrap();
    let advertised = format!("PLAINTEXT://{}", mapped.local_addr().unwrap());
    let (_dir, running, console) = start(&[("advertised.listeners", &advertised)]).await;
    write(&mut connect(&console).await, "orders", &[("1", "first")]).await;
    let (status, page) = get(&console, request("/records", &[("topic", "orders")], None)).await;
    assert!(status == StatusCode::OK && page.contains("<code>first"), "{page}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_found_by_key_and_shown_as_text() {
    let (_dir, running, console) = start(&[]).await;
    let mut cluster = connect(&console).await;
    write(&mut cluster, "orders", &[("1", "first"), ("2", "<script>alert(1)</script>"), ("3", "third")]).await;
    let (status, page) = get(&console, request("/records", &[("topic", "orders"), ("key", "2")], None)).await;
    assert!(status == StatusCode::OK && page.contains("&lt;script&gt;alert(1)&lt;/script&gt;"), "{page}");
    assert!(!page.contains("<script>") && !page.contains("third"), "{page}");
    let (_, page) = get(&console, request("/records", &[("topic", "orders"), ("text", "ir")], None)).await;
    assert!(page.find("<code>third") < page.find("<code>first"), "the newest record should come first: {page}");
    let (status, _) =
        get(&console, request("/record", &[("topic", "orders"), ("partition", "0"), ("offset", "3")], None)).await;
    assert_eq!(status, StatusCode::NOT_FOUND);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_host_names_are_rejected_if_no_login_is_required() {
    let (_dir, running, console) = start(&[]).await;
    for (host, status) in
        [("127.0.0.1", StatusCode::OK), ("[::1]", StatusCode::OK), ("example.com", StatusCode::FORBIDDEN)]
    {
        let request = Request { host: host.to_owned(), ..request("/topics", &[], None) };
        assert_eq!(get(&console, request).await.0, status, "{host}");
    }
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_are_reset_only_after_confirmation() {
    let (_dir, running, console) = start(&[]).await;
    let mut cluster = connect(&console).await;
    write(&mut cluster, "orders", &[("1", "first"), ("2", "second"), ("3", "third")]).await;
    let fields = [("group", "billing & co"), ("topic", "orders"), ("to", "offset"), ("value", "2")];
    let (_, page) = get(&console, request("/seek", &fields, None)).await;
    assert!(page.contains("<strong>2</strong>"), "{page}");
    let line = format!("ottla group seek -b {} --to-offset=2 -- 'billing &amp; co' orders", console.listener.address);
    assert!(page.replace("<kbd>", "").replace("</kbd>", "").contains(&line), "{page}");
    let group = request("/group", &[("name", "billing & co")], None);
    assert_ne!(get(&console, group.clone()).await.0, StatusCode::OK, "the dry run should not create the group");
    assert!(send(&console, "/seek", &fields).await.contains("Done."));
    let (_, page) = get(&console, group).await;
    assert!(page.contains(">2</td><td class=\"number wide\">3</td><td class=\"number\">1</td>"), "{page}");
    let (_, page) = get(&console, request("/seek", &[("group", "a"), ("to", "offset"), ("value", "x")], None)).await;
    assert!(page.contains("must be a whole number") && token(&page).is_none(), "{page}");
    running.stop().await.unwrap();
}

/// Leaves a transaction open, with records in a new topic.
async fn begin_transaction(cluster: &mut Cluster) {
    let id = StrBytes::from_static_str(TRANSACTIONAL_ID);
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(id.into()))
        .with_transaction_timeout_ms(60_000)
        .with_producer_id((-1).into())
        .with_producer_epoch(-1);
    let coordinator = cluster.coordinator(CoordinatorType::Transaction, TRANSACTIONAL_ID).await.unwrap();
    let producer = cluster.call_until_loaded(coordinator, &request, |response| response.error_code).await.unwrap();
    let settings = BatchSettings {
        producer_id: ProducerId(producer.producer_id.0),
        producer_epoch: ProducerEpoch(producer.producer_epoch),
        base_sequence: Sequence(0),
        is_transactional: true,
        ..BatchSettings::default()
    };
    write_batch(cluster, "orders", &[("1", "first"), ("2", "second")], settings).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_live_transaction_with_a_hidden_id_is_not_shown_as_hanging() {
    let settings = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
        ("transaction.state.log.num.partitions", "1"),
    ];
    let (_dir, running, console) = start(&settings).await;
    let mut cluster = connect(&console).await;
    begin_transaction(&mut cluster).await;
    // To hide the transactional id from the console, add an ACL for another user, bob. Once the id has an ACL,
    // `allow.everyone.if.no.acl.found` no longer applies to it, so only bob may describe it.
    let fields = [("principal", "User:bob"), ("operation", "Describe"), ("resource", "transactional-id:payments")];
    assert!(send(&console, "/allow", &fields).await.contains("added"));
    let started = host::clock::monotonic();
    while !tools::queries::transactions(&mut cluster).await.unwrap().is_empty() {
        assert!(started.elapsed_ms() < 10_000);
    }
    let (_, page) = get(&console, request("/transactions", &[], None)).await;
    assert!(page.contains("orders") && !page.contains("hanging") && !page.contains("/abort"), "{page}");
    assert!(page.contains("unknown, or hidden by ACLs: the login may not describe all transactional ids"), "{page}");
    let fields = [("topic", "orders"), ("partition", "0"), ("offset", "0")];
    let (_, page) = get(&console, request("/abort", &fields, None)).await;
    assert!(page.contains("unknown, or hidden by ACLs") && token(&page).is_none(), "{page}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_transaction_is_shown_and_aborted() {
    let (_dir, running, console) = start(&[]).await;
    let mut cluster = connect(&console).await;
    begin_transaction(&mut cluster).await;
    let (_, page) = get(&console, request("/transactions", &[], None)).await;
    assert!(page.contains("/terminate?id=payments") && !page.contains("hanging"), "{page}");
    assert!(send(&console, "/terminate", &[("id", TRANSACTIONAL_ID)]).await.contains("payments: terminated"));
    let (_, page) = get(&console, request("/transactions", &[], None)).await;
    assert!(page.contains("No open transaction"), "{page}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denied_operation_is_explained_and_can_then_be_allowed() {
    let settings = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ];
    let (_dir, running, console) = start(&settings).await;
    let fields = [("principal", "User:alice"), ("operation", "Read"), ("resource", "topic:orders")];
    let (_, page) = get(&console, request("/access", &fields, None)).await;
    assert!(page.contains("denied: no ACL allows it"), "{page}");
    assert!(send(&console, "/allow", &fields).await.contains("ALLOW User:alice READ on TOPIC orders (LITERAL): added"));
    let (_, page) = get(&console, request("/access", &fields, None)).await;
    assert!(page.contains("allowed: by the ACL") && page.contains("/revoke?"), "{page}");
    let fields = [&fields[..], &[("pattern", "LITERAL"), ("permission", "ALLOW")]].concat();
    assert!(send(&console, "/revoke", &fields).await.contains("(LITERAL): removed"));
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_configuration_is_shown_beside_its_default() {
    let (_dir, running, console) = start(&[]).await;
    let mut cluster = connect(&console).await;
    write(&mut cluster, "orders", &[("1", "first")]).await;
    let topic = [("type", "topic"), ("name", "orders")];
    let change = |value| [&topic[..], &[("key", "retention.ms"), ("value", value)]].concat();
    let (_, page) = get(&console, request("/configure", &change("2h"), None)).await;
    let preview = page.split("What would happen").nth(1).unwrap();
    assert!(preview.find(">7 days<").is_some_and(|old| Some(old) < preview.find(">2 h<")), "{preview}");
    assert!(send(&console, "/configure", &change("2h")).await.contains("topic orders: changed"));
    let (_, page) = get(&console, request("/configs", &topic, None)).await;
    assert!([">2 h<", ">7200000<", ">604800000<", "Age at which"].iter().all(|it| page.contains(it)), "{page}");
    let (status, page) = get(&console, form("/configure", &change("soon"))).await;
    assert!(status == StatusCode::BAD_REQUEST && !page.contains("Done."), "{page}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn avro_values_are_searched_and_shown_with_a_schema_from_the_registry() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let registry = host::task::spawn_thread("registry", move || {
        let (mut client, _) = listener.accept().unwrap();
        let mut request = [0; 4_096];
        let length = client.read(&mut request).unwrap();
        let body = r#"{"schema": "{\"type\": \"map\", \"values\": \"int\"}"}"#;
        write!(client, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
        String::from_utf8_lossy(&request[..length]).into_owned()
    });
    let (_dir, running, console) = start(&[]).await;
    let console = Console { registry: Some(RegistryClient::at(&url, console.timeout)), ..console };
    let mut cluster = connect(&console).await;
    let records = [("a", "\0\0\0\0\u{7}\u{2}\u{2}a\u{6}\0"), ("b", "\0\0\0\0\u{7}\0"), ("c", r#"{"a":3}"#)];
    write(&mut cluster, "orders", &records).await;
    // The first search has to load the schema.
    for condition in [("text", "3"), ("field", "a=3"), ("text", "\"a\": 3")] {
        let (_, page) = get(&console, request("/records", &[("topic", "orders"), condition], None)).await;
        assert!(page.contains("schema 7</span> {&quot;a&quot;:3}") && page.contains("2 records of 3 read"), "{page}");
    }
    assert_eq!(exported(&console, &[("topic", "orders")]).await[0]["decoded_value"]["a"], 3);
    let console = Console { registry: None, ..console };
    let (_, page) = get(&console, request("/records", &[("topic", "orders"), ("text", "3")], None)).await;
    assert!(page.contains("Only the stored bytes of 2 records were searched: schema 7"), "{page}");
    let requested = registry.unwrap().join().unwrap();
    assert!(requested.starts_with("GET /schemas/ids/7 "), "{requested}");
    running.stop().await.unwrap();
}
