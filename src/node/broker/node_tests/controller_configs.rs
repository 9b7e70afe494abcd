//! Dynamic configurations on a node without the broker role.

use kafka_protocol::messages::IncrementalAlterConfigsRequest;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};

use super::housekeeping::node_of;
use super::*;

/// Returns true if the listener closes a new connection at once.
async fn rejects_connections(port: u16) -> bool {
    let (channel, deadline) = (client::ChannelBuilder::default(), host::clock::monotonic().plus_ms(30_000));
    let connection = client::connect("127.0.0.1", port, &channel, -1, deadline).await;
    let Ok((_requests, mut responses)) = connection else { return true };
    matches!(host::task::timeout(Duration::from_millis(200), responses.next()).await, Ok(Err(_)))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_only_node_applies_dynamic_connection_limits() {
    let dir = tempfile::tempdir().unwrap();
    let port = crate::test_port::free_port();
    let controller = node_of("controller", 1, port, &dir).await;
    // Wait until the controller has registered itself, which shows that it is active.
    quorum(&controller).watch().wait_for(|applied| !applied.image.controllers.is_empty()).await.unwrap();
    assert!(!rejects_connections(port).await);

    let limit = AlterableConfig::default()
        .with_name(StrBytes::from_static_str("max.connections.per.ip.overrides"))
        .with_value(Some(StrBytes::from_static_str("127.0.0.1:0")));
    let all_nodes = AlterConfigsResource::default().with_resource_type(4).with_configs(vec![limit]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![all_nodes]);
    assert_eq!(send(controller.addresses()[0], 1, request).await.responses[0].error_code, 0);
    let altered_at = host::clock::monotonic();
    while !rejects_connections(port).await {
        assert!(altered_at.elapsed_ms() < 30_000, "the listener should enforce the new limit");
    }
    controller.stop().await.unwrap();
}
