//! New producers get no id that occurs in mirrored records.

use std::time::Duration;

use kafka_protocol::messages::InitProducerIdRequest;
use tools::queries::Options;

use super::Shell;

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
