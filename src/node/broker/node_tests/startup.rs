//! What a broker refuses while it starts.

use metadata::records::ConfigRecord;
use metadata::{ConfigResource, Record};

use super::*;
use crate::test_port::free_port;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_client_port_refuses_connections_while_there_is_no_controller() {
    let dir = tempfile::tempdir().unwrap();
    let [clients, controller, absent] = [(); 3].map(|()| free_port());
    let mut settings = preset::single_node();
    settings.remove("controller.quorum.bootstrap.servers");
    settings.extend([
        ("listeners".into(), format!("PLAINTEXT://127.0.0.1:{clients},CONTROLLER://127.0.0.1:{controller}")),
        ("controller.quorum.voters".into(), format!("1@127.0.0.1:{controller},2@127.0.0.1:{absent}")),
        ("log.dirs".into(), dir.path().display().to_string()),
    ]);
    let config = NodeConfig::from_settings(settings).unwrap();
    let meta = storage::meta_properties::MetaProperties {
        cluster_id: model::ClusterId(host::random::uuid().to_string()),
        node_id: NodeId(1),
        directory_id: Some(host::random::uuid()),
    };
    meta.write(dir.path(), host::clock::now()).unwrap();
    let starting = host::task::spawn(Running::start(config));
    let connect = |port| host::net::Stream::connect(([127, 0, 0, 1], port).into(), Default::default());
    while connect(controller).await.is_err() {
        assert!(!starting.is_finished(), "{:?}", starting.await.unwrap().err());
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(connect(clients).await.err().map(|error| error.kind()), Some(std::io::ErrorKind::ConnectionRefused));
    starting.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tiered_topic_is_refused_by_name_while_tiered_storage_is_off() {
    let pair = Pair::start("1").await;
    let mut image = node(&pair.leader).published().image.clone();
    let ConfigResource { kind, name } = ConfigResource::topic(TOPIC);
    image.replay(&Record::from(ConfigRecord {
        resource_type: kind.0,
        resource_name: name.to_string(),
        name: "remote.storage.enable".into(),
        value: Some("true".into()),
        ..Default::default()
    }));
    let config = node(&pair.leader).config();
    replicas::tiered_storage::refuse(&config, &image).expect("without a record of remote segments, all are local");
    let topic_id = host::random::uuid();
    let name = "__remote_log_metadata".into();
    image.replay(&Record::from(metadata::records::TopicRecord { name, topic_id, ..Default::default() }));
    let refusal = replicas::tiered_storage::refuse(&config, &image).unwrap_err().to_string();
    assert!(refusal.contains("remote.storage.enable=true: copied."), "{refusal}");
    pair.stop().await;
}
