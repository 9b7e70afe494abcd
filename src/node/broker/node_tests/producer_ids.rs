//! Blocks of producer ids are allocated in the background.

use model::ProducerId;

use super::housekeeping::node_of;
use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_block_of_producer_ids_is_prefetched() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let broker = node(&running);
    for id in 0..950 {
        assert_eq!(broker.transactions.producer_ids.next().await, Ok(ProducerId(id)));
    }
    let prefetched = broker.controllers.until_applied(|image| image.next_producer_id == Some(ProducerId(2000)));
    host::task::timeout(Duration::from_secs(30), prefetched).await.expect("a second block should be allocated");
    for id in 950..2050 {
        assert_eq!(broker.transactions.producer_ids.next().await, Ok(ProducerId(id)));
    }
    running.stop().await.unwrap();
}

#[test]
fn producers_get_a_retriable_error_while_the_controller_hangs() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let port = crate::test_port::free_port();
    let one_thread = || tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let (controller_runtime, broker_runtime) = (one_thread(), one_thread());
    let controller = controller_runtime.block_on(node_of("controller", 1, port, &dirs[0]));
    let broker = broker_runtime.block_on(node_of("broker", 2, port, &dirs[1]));
    // Block the controller's only worker thread until `resume` is dropped. Its connections stay open.
    let (resume, resume_rx) = std::sync::mpsc::channel::<()>();
    controller_runtime.block_on(async {
        let (blocked, blocked_rx) = tokio::sync::oneshot::channel();
        host::task::spawn(async move {
            blocked.send(()).unwrap();
            let _ = resume_rx.recv();
        });
        blocked_rx.await.unwrap();
    });
    broker_runtime.block_on(async {
        let deadline = host::clock::monotonic().plus_ms(20_000);
        for _ in 0..20 {
            let result = host::task::timeout_at(deadline, node(&broker).transactions.producer_ids.next()).await;
            assert_eq!(result.ok(), Some(Err(ErrorCode::CoordinatorLoadInProgress)));
        }
    });
    drop(resume);
    broker_runtime.block_on(broker.stop()).unwrap();
    controller_runtime.block_on(controller.stop()).unwrap();
}
