//! A command that takes many items sends as many requests for 100 of them as for 10.

use std::io::{Read as _, Write as _};
use std::thread::JoinHandle;

use client::cluster::{Cluster, CoordinatorType};
use client::protocol::string;
use kafka_protocol::messages::{DescribeClusterRequest, InitProducerIdRequest};
use wire::own_fields::{self, RegistryAnswer, RegistryCall};

use super::shell::Shell;
use super::test_port::free_port;

/// In these lines, `@` stands for the names of all items, and `%` for a pattern that matches them. Each item is a
/// topic, a group, a transactional id and a subject. The number says how many requests each item needs for itself,
/// because they can name only one. Such requests overlap.
const COMMANDS: &[(&str, u64)] = &[
    ("topic list %", 0),
    ("topic describe @ --producers", 0),
    ("topic alter @ --config retention.ms=1d --partitions 2 --dry-run", 0),
    ("topic trim @ --all --dry-run", 0),
    ("topic trim @ --all", 0),
    ("config set --topic % retention.ms=1d", 0),
    ("config get --topic %", 0),
    ("config list", 0),
    ("export | tee cluster.yaml", 0),
    ("config unset --topic % retention.ms", 0),
    ("apply cluster.yaml", 0),
    ("partition list --topic %", 0),
    ("txn describe @", 0),
    ("txn producers @", 0),
    ("txn hanging @", 0),
    ("txn blocking @", 0),
    ("acl add --allow-principal User:a --operation Read --topic=@ --dry-run", 0),
    ("acl add --allow-principal User:a --operation Read --topic=@", 0),
    ("acl list --topic=@", 1),
    ("acl remove --topic=@", 0),
    ("cluster health", 0),
    ("group seek wide @ --to-earliest", 0),
    ("group delete-offsets wide @ --dry-run", 0),
    ("group delete-offsets wide @", 0),
    ("group describe --events", 0),
    ("group describe @", 0),
    ("group list --lag", 0),
    ("group list --topic t", 0),
    ("topic copy t copied --all-groups --dry-run", 0),
    ("group delete @ --dry-run", 0),
    ("group delete %", 0),
    ("topic delete @ --dry-run", 0),
    ("topic delete %", 0),
    ("schema list", 1),
    ("schema export", 2),
    ("schema delete % --dry-run", 3),
];

/// Returns the number of requests that a node has handled for clients.
fn requests(metrics_address: &str) -> u64 {
    let mut stream = std::net::TcpStream::connect(metrics_address).unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    let mut page = String::new();
    stream.read_to_string(&mut page).unwrap();
    let counters = page.lines().filter(|line| line.starts_with("kafka_network_requestmetrics_requests_total{"));
    // A connection begins with ApiVersions. The others are the node's own requests to its controller.
    let of_clients =
        counters.filter(|line| !["\"ApiVersions", "\"Broker", "\"Fetch\""].iter().any(|it| line.contains(it)));
    of_clients.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

/// Creates a group, a transactional id and a subject with this name.
async fn create(cluster: &mut Cluster, name: &str) {
    let offsets = [(model::TopicPartition::new("t", 0), 0)].into();
    client::consumer::offsets::commit(cluster, name, None, &offsets).await.unwrap();
    let init = InitProducerIdRequest::default()
        .with_transactional_id(Some(string(name).into()))
        .with_transaction_timeout_ms(60_000);
    let started = cluster.call_coordinator(CoordinatorType::Transaction, name, &init, |it| it.error_code).await;
    assert_eq!(started.unwrap().error_code, 0);
    let register = RegistryCall {
        method: "POST".to_owned(),
        target: format!("/subjects/{name}/versions"),
        body: r#"{"schema": "\"int\""}"#.into(),
        ..RegistryCall::default()
    };
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(&register));
    let response = cluster.call(&request).await.unwrap();
    assert_eq!(own_fields::get::<RegistryAnswer>(&response.unknown_tagged_fields).unwrap().status, 200);
}

/// Returns the number of requests of each command, without those that can name only one item.
async fn count(items: u64) -> Vec<i64> {
    let metrics_address = format!("127.0.0.1:{}", free_port());
    let shell = Shell::start(&[
        ("ottla.metrics.listener", &metrics_address),
        ("ottla.schema.registry.listener", &format!("127.0.0.1:{}", free_port())),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ])
    .await;
    let names = format!("item{{1..{items}}}");
    shell.ok(&format!("ottla topic create {names} && echo x | ottla produce t"));
    shell.until("ottla cluster health", |_| true);
    let mut cluster = Cluster::open(vec![shell.address()], Default::default()).await.unwrap();
    for index in 1..=items {
        create(&mut cluster, &format!("item{index}")).await;
    }
    let mut counts = Vec::new();
    for (command, for_each_item) in COMMANDS {
        let before = requests(&metrics_address);
        shell.ok(&format!("set -o pipefail; ottla {}", command.replace('@', &names).replace('%', "'item*'")));
        let count = requests(&metrics_address) - before;
        counts.push(count.cast_signed() - (for_each_item * items).cast_signed());
    }
    shell.running.stop().await.unwrap();
    counts
}

/// Counts on a thread of its own. In a task, the commands would block a worker of the broker's runtime. If that worker
/// had polled the sockets last, no other would take over, and the broker would stop answering.
fn start_counting(items: u64) -> JoinHandle<Vec<i64>> {
    let runtime = host::task::runtime().unwrap();
    host::task::spawn_thread("count", move || runtime.block_on(count(items))).unwrap()
}

#[test]
fn the_requests_do_not_grow_with_the_number_of_items() {
    let few = start_counting(10);
    let many = start_counting(100);
    let few = few.join().unwrap();
    let many = many.join().unwrap();
    assert!(few.iter().sum::<i64>() > 50, "the requests should be counted: {few:?}");
    let mut growing = Vec::new();
    for (((command, _), few), many) in COMMANDS.iter().zip(few).zip(many) {
        // Leave some room for retries, and because a node counts a request only after it has sent the response.
        if many > few + 20 {
            growing.push(format!("{command}: {few}, then {many}"));
        }
    }
    assert!(growing.is_empty(), "{growing:#?}");
}
