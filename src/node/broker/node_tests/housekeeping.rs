//! Tests that a broker writes checkpoints and deletes files on time. It must write checkpoints even while the
//! controller does not respond.

use std::net::TcpListener;

use model::{ClusterId, TopicPartition};
use storage::log::LogConfig;

use super::*;

const CLUSTER: &str = "b3R0bGEtdGVzdC1vZi0zIA";

/// Starts a node of a cluster whose only controller listens on the port `controller`.
pub(super) async fn node_of(role: &str, id: i32, controller: u16, dir: &tempfile::TempDir) -> Running {
    let listener = match role {
        "broker" => "PLAINTEXT://127.0.0.1:0".to_owned(),
        _ => format!("CONTROLLER://127.0.0.1:{controller}"),
    };
    let text = format!(
        "process.roles={role}\nnode.id={id}\nlisteners={listener}\ncontroller.listener.names=CONTROLLER\n\
         controller.quorum.voters=1@127.0.0.1:{controller}\nlog.dirs={}\nreplica.high.watermark.checkpoint.interval.ms=100\n\
         controller.socket.timeout.ms=60000\n\
         controller.quorum.request.timeout.ms=60000\ncontroller.quorum.fetch.timeout.ms=60000\n",
        dir.path().display(),
    );
    let config = NodeConfig::from_text(&text, &[]).unwrap();
    crate::format(&config, &ClusterId(CLUSTER.into()).0, Default::default()).unwrap();
    Running::start(config).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checkpoints_are_written_while_the_controller_does_not_respond() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let port = crate::test_port::free_port();
    let controller = node_of("controller", 1, port, &dirs[0]).await;
    let broker = node_of("broker", 2, port, &dirs[1]).await;
    controller.stop().await.unwrap();
    // Replace the controller with a listener that lets the broker connect but never responds.
    let _silent = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let (node, partition, topic_id) = (node(&broker), TopicPartition::new(TOPIC, 0), host::random::uuid());
    // Queue a directory assignment, so that the broker sends an AssignReplicasToDirs request that hangs.
    node.replicas.assignments.pending.lock().insert((topic_id, PartitionIndex(0)), host::random::uuid());
    until("the directory assignment is sent", || node.replicas.assignments.pending.lock().is_empty()).await;
    node.replicas.logs.get_or_create(&partition, topic_id, None, &LogConfig::default()).unwrap();
    let checkpoint = dirs[1].path().join("replication-offset-checkpoint");
    until("the high watermark is written", || {
        std::fs::read_to_string(&checkpoint).is_ok_and(|text| text.contains(TOPIC))
    })
    .await;
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_files_of_a_deleted_partition_are_removed_after_the_configured_delay() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(1, &dir, &[("log.segment.delete.delay.ms", "0")]).await;
    let (logs, partition) = (&node(&broker).replicas.logs, TopicPartition::new(TOPIC, 0));
    logs.get_or_create(&partition, host::random::uuid(), None, &LogConfig::default()).unwrap();
    assert!(logs.delete(&partition).unwrap());
    until("the files are removed", || {
        std::fs::read_dir(dir.path()).unwrap().all(|it| !it.unwrap().file_name().to_string_lossy().ends_with("-delete"))
    })
    .await;
    broker.stop().await.unwrap();
}
