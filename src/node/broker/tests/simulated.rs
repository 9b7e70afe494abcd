//! Three combined nodes on simulated machines: they serve, outlive faults, and do exactly the same for the same seed.

use std::time::Duration;

use broker::Running;
use client::ChannelBuilder;
use client::cluster::Cluster;
use client::producer::{NewRecord, produce};
use config::NodeConfig;
use host::simulation::{Machine, World};
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;

const MINUTE: Duration = Duration::from_secs(60);

fn config(node: &Machine) -> NodeConfig {
    let name = node.name();
    let text = format!(
        "process.roles=broker,controller\nnode.id={}\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\n\
         controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@node1:9093,2@node2:9093,3@node3:9093\n\
         log.dirs=/data\ndefault.replication.factor=3\nmin.insync.replicas=2\n",
        name.trim_start_matches("node"),
    );
    NodeConfig::from_text(&text, &[]).unwrap()
}

fn start(node: &Machine) {
    let config = config(node);
    node.start(async move {
        let running = Running::start(config).await.unwrap();
        panic!("the node has failed: {}", running.failed().await);
    });
}

/// Writes a record with acks=all until it is acknowledged, and returns its offset. Creates the topic if it is missing.
async fn write() -> i64 {
    let attempt = |id: i32| async move {
        let addresses = vec![format!("node{id}:9092")];
        let mut cluster = Cluster::open(addresses, ChannelBuilder::default()).await?;
        let topic = MetadataRequestTopic::default().with_name(Some(client::protocol::topic_name("events")));
        let request = MetadataRequest::default().with_topics(Some(vec![topic]));
        cluster.metadata(&request.with_allow_auto_topic_creation(true)).await?;
        let record = NewRecord { key: None, value: Some(b"value"), headers: vec![], partition: None, timestamp: None };
        produce(&mut cluster, "events", &record).await
    };
    // A node that is cut off keeps answering with its old metadata.
    let mut id = 0;
    loop {
        id = id % 3 + 1;
        if let Ok(Ok((_, offset))) = host::task::timeout(Duration::from_secs(3), attempt(id)).await {
            return offset;
        }
        host::task::sleep(Duration::from_millis(500)).await;
    }
}

/// Writes through one fault of each kind, and returns all that has happened.
fn history(seed: u64) -> (u64, Vec<String>) {
    let world = World::new(seed);
    world.keep_events();
    let nodes = ["node1", "node2", "node3"].map(|name| world.add_machine(name));
    let client = world.add_machine("client");
    for node in &nodes {
        node.inspect(|| broker::format(&config(node), "b3R0bGEtdGVzdC1vZi0zIA", Default::default())).unwrap();
        start(node);
    }
    let mut offsets = Vec::new();
    let mut write_after = |what: &str| {
        let offset = world.run(&client, MINUTE * 2, write());
        assert_eq!(world.panics(), [""; 0], "seed {seed}, after {what}");
        offsets.push(offset.unwrap_or_else(|| panic!("seed {seed}: no write was acknowledged after {what}")));
    };
    write_after("the start");
    nodes[0].kill();
    write_after("a kill");
    start(&nodes[0]);
    nodes[1].pause();
    write_after("a pause");
    nodes[1].resume();
    nodes[2].power_off();
    write_after("a power cut");
    start(&nodes[2]);
    nodes[1..].iter().for_each(|other| nodes[0].cut_to(other));
    write_after("a cut");
    world.heal();
    write_after("the end of all faults");
    assert!(offsets.is_sorted_by(|earlier, later| earlier < later), "seed {seed}: {offsets:?}");
    (world.trace_hash(), world.events())
}

#[test]
fn a_cluster_serves_through_faults_and_a_seed_repeats_its_history() {
    for seed in seed::series(1) {
        let beside = std::thread::spawn(move || history(seed));
        let (hash, events) = history(seed);
        let (other_hash, other_events) = beside.join().unwrap();
        let parting = events.iter().zip(&other_events).find(|(one, other)| one != other);
        assert_eq!((parting, hash), (None, other_hash), "seed {seed}");
        eprintln!("seed {seed}: {} events, hash {hash:016x}", events.len());
    }
}
