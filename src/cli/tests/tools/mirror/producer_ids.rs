//! New producers get no id that occurs in mirrored records.

use std::time::Duration;

use kafka_protocol::messages::InitProducerIdRequest;
use tools::queries::Options;

use super::Shell;
use crate::moves::add_broker;
use crate::test_port::free_port;

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_replaces_a_block_that_has_the_ids_of_copied_producers() {
    let source = Shell::start(&[]).await;
    let here = Shell::start(&[]).await;
    let options = Options { bootstrap_server: vec![here.address()], ..Options::default() };
    let mut cluster = tools::queries::connect(&options).await.unwrap();
    let init = InitProducerIdRequest::default().with_transactional_id(None);
    let mut new_id = async || cluster.call_until_loaded(1, &init, |it| it.error_code).await.unwrap().producer_id.0;
    assert_eq!(new_id().await, 0);

    source.ok("ottla topic create t -p 1");
    assert_eq!(crate::pipe::begin_transaction(&source, "copied").await.producer_id.0, 0);
    here.ok(&format!("ottla mirror create m --from {} --refresh 100ms", source.address()));
    // Take fewer ids than the first block has, so that it does not just run out.
    for _ in 0..800 {
        if new_id().await >= 1_000_000 {
            return;
        }
        host::task::sleep(Duration::from_millis(75)).await;
    }
    panic!("the broker still hands out the ids of its first block");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_follows_its_source_while_no_controller_can_raise_the_producer_id() {
    let source_listeners = format!("PLAINTEXT://127.0.0.1:{},CONTROLLER://127.0.0.1:0", free_port());
    let source_settings = [("listeners", source_listeners.as_str())];
    let source = Shell::start(&source_settings).await;
    let controller = format!("127.0.0.1:{}", free_port());
    let listeners = format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}");
    let here = Shell::start(&[("listeners", &listeners), ("controller.quorum.bootstrap.servers", &controller)]).await;
    let dir = tempfile::tempdir().unwrap();
    let second = add_broker(&here, &controller, dir.path(), 2).await;
    let copied = format!("ottla consume t --from earliest --until latest -b {}", second.addresses()[0]);

    source.ok("ottla topic create t -p 1");
    here.ok(&format!("ottla mirror create m --from {} --refresh 100ms", source.address()));
    here.until("ottla partition move --topic t --broker-list 2 --replication-factor 1", |_| true);
    // With acks=1, the record has no producer id.
    source.ok("echo a | ottla produce t --acks 1");
    source.until(&copied, |copy| copy == "a\n");

    here.running.stop().await.unwrap();
    source.ok("echo b | ottla produce t");
    source.until(&copied, |copy| copy == "a\nb\n");
    // The restart begins a new leader epoch, which the mirror must look up.
    let source = source.restart_after("true", &source_settings).await;
    source.ok("echo c | ottla produce t");
    source.until(&copied, |copy| copy == "a\nb\nc\n");
}
