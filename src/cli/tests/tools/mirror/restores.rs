//! A mirror whose source is restored from a snapshot, and healthy sources that must not be mistaken for such a one.

use client::protocol::string;
use kafka_protocol::messages::{EndTxnRequest, RequestHeader, TransactionalId};
use kafka_protocol::protocol::{Encodable, Request};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::super::test_port::free_port;
use super::{Shell, mirrored};

const VALUES: &str = "ottla consume t --from earliest --until latest -f '%v '";
const KEYS: &str = "ottla consume t --from earliest --until latest -f '%k '";
const DESCRIBE: &str = "ottla mirror describe m || true";
const COMPACTED: &str = "ottla topic create t -p 1 --config cleanup.policy=compact --config delete.retention.ms=1 \
                         --config segment.ms=1 --config min.cleanable.dirty.ratio=0";

/// Starts a source on a port that it can take again after a restart.
async fn start_source() -> Shell {
    Shell::start(&[("listeners", &listeners(&format!("127.0.0.1:{}", free_port())))]).await
}

fn listeners(address: &str) -> String {
    format!("PLAINTEXT://{address},CONTROLLER://127.0.0.1:0")
}

/// Stops the source, runs a line in its directory, and starts it at the same address.
async fn while_down(source: Shell, line: &str) -> Shell {
    let listeners = listeners(&source.address());
    source.restart_after(line, &[("listeners", &listeners)]).await
}

async fn mirror_of(source: &Shell) -> Shell {
    let here = Shell::start(&[]).await;
    here.ok(&format!("ottla mirror create m --from {} --refresh 100ms", source.address()));
    here
}

/// Commits one record to the topic `t` in a transaction, and waits until its marker is written.
async fn commit(source: &Shell, value: &str) {
    let producer = crate::pipe::begin_transaction(source, value).await;
    let end = EndTxnRequest::default()
        .with_transactional_id(TransactionalId(string("writer")))
        .with_producer_id(producer.producer_id)
        .with_producer_epoch(producer.producer_epoch)
        .with_committed(true);
    // The tools never end a transaction, so their client cannot send this request.
    let header = RequestHeader::default().with_request_api_key(EndTxnRequest::KEY).with_request_api_version(5);
    let mut frame = Vec::new();
    header.encode(&mut frame, 2).unwrap();
    end.encode(&mut frame, 5).unwrap();
    let mut stream = TcpStream::connect(source.address()).await.unwrap();
    stream.write_u32(frame.len() as u32).await.unwrap();
    stream.write_all(&frame).await.unwrap();
    source.until("ottla txn describe writer", |shown| shown.contains("CompleteCommit"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_source_with_the_same_last_marker_fails_the_copy_until_its_own_disk_returns() {
    let source = start_source().await;
    source.ok("ottla topic create t -p 1");
    commit(&source, "a").await;
    let source = while_down(source, "cp -a data snapshot").await;
    commit(&source, "undone").await;
    let here = mirror_of(&source).await;
    here.ok("ottla mirror describe m --wait && ottla mirror pause m");

    // The restored log gets the same length, the same leader epochs and the same last marker as the copy.
    let source = while_down(source, "mv data original && mv snapshot data").await;
    commit(&source, "other").await;
    here.fails("ottla mirror resume m && ottla mirror promote m", "the source has other records than the copy");
    commit(&source, "later").await;
    let here = here.restart().await;
    here.until(DESCRIBE, |shown| shown.contains("the source has other records than the copy"));
    assert_eq!(here.ok(VALUES), "a undone ");

    here.ok("ottla mirror pause m");
    let source = while_down(source, "rm -r data && mv original data").await;
    commit(&source, "b").await;
    here.ok("ottla mirror resume m");
    here.until(VALUES, |copy| copy == "a undone b ");
    here.ok("ottla mirror promote m");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_lost_records_is_kept_after_a_restart_although_the_sources_start_has_passed_it() {
    let source = start_source().await;
    source.ok("for t in t u; do ottla topic create $t -p 1 && seq 3 | ottla produce $t; done");
    let here = mirror_of(&source).await;
    here.ok("ottla mirror describe m --wait");
    let source = while_down(source, "rm -r data/t-0").await;
    here.until("grep -rl starts.diverged data/__cluster_metadata-0", |_| true);

    here.ok("ottla mirror pause m");
    source.ok("for t in t u; do seq 9 | ottla produce $t && ottla topic trim $t --to-offset 7; done");
    let here = here.restart().await;
    here.until(DESCRIBE, |shown| shown.contains("t:0 has failed"));
    here.ok("ottla mirror resume m");
    // The healthy topic skips in the same fetches in which the failed one would.
    here.until("ottla consume u --from earliest --until latest", |copy| copy.starts_with("5\n"));
    assert_eq!(here.ok(VALUES), "1 2 3 ");
    here.fails("ottla mirror promote m", "the source has lost records");
    here.ok("ottla mirror refill m --topic t");
    here.until(VALUES, |copy| copy == "8 9 ");
    here.ok("ottla mirror promote m");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_goes_on_although_the_source_has_compacted_its_last_record_away() {
    let setup = format!("{COMPACTED} && echo key:old | ottla produce t -k :");
    let (source, here) = mirrored(&setup, &[("log.cleaner.backoff.ms", "10")]).await;
    here.ok("ottla mirror describe m --wait && ottla mirror pause m");
    source.until(&format!("echo key:new | ottla produce t -k : && {VALUES}"), |left| !left.contains("old"));
    here.ok("ottla mirror resume m && ottla mirror promote m");
    assert!(here.ok(VALUES).ends_with("new "));
}

fn tier_settings(url: &str) -> [(&str, &str); 6] {
    [
        ("remote.log.storage.system.enable", "true"),
        ("ottla.remote.storage.url", url),
        ("remote.log.manager.task.interval.ms", "50"),
        ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
        ("log.initial.task.delay.ms", "0"),
        ("log.retention.check.interval.ms", "50"),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_whose_last_record_is_only_in_its_tier_fails_and_recovers_like_any_other() {
    let source = start_source().await;
    source.ok("ottla topic create t -p 1 && echo a | ottla produce t");
    let source = while_down(source, "cp -a data snapshot").await;
    source.ok("echo undone | ottla produce t");
    let dir = tempfile::tempdir().unwrap();
    let url = format!("file://{}", dir.path().join("store").display());
    let here = Shell::start(&tier_settings(&url)).await;
    here.ok(&format!("ottla mirror create m --from {} --refresh 100ms", source.address()));
    here.ok("ottla mirror describe m --wait && ottla mirror pause m");
    here.ok("ottla config set --topic t remote.storage.enable=true local.retention.ms=1");
    let remote = r#"ottla topic describe t --json | grep -o '"remote":{[^}]*}' | grep '"size_bytes":[1-9]'"#;
    here.until(remote, |shown| shown.contains(r#""copy_lag_bytes":0"#) && shown.contains(r#""local_start_offset":0"#));
    // Local retention keeps this segment. A disk that runs low does not, and neither did earlier releases.
    let here = here.restart_after("rm data/t-0/00000000000000000000.*", &tier_settings(&url)).await;

    let source = while_down(source, "mv data original && mv snapshot data").await;
    source.ok("seq 3 | ottla produce t");
    here.fails("ottla mirror resume m && ottla mirror promote m", "the source has other records than the copy");

    here.ok("ottla mirror pause m");
    let source = while_down(source, "rm -r data && mv original data").await;
    source.ok("echo b | ottla produce t");
    here.ok("ottla mirror resume m");
    here.until(VALUES, |copy| copy == "a undone b ");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_waits_until_the_sources_tier_sends_its_last_record() {
    let dir = tempfile::tempdir().unwrap();
    let store = dir.path().join("store").display().to_string();
    let source = Shell::start(&tier_settings(&format!("file://{store}"))).await;
    source.ok("ottla topic create t -p 1 --config remote.storage.enable=true --config local.retention.bytes=1 \
               --config segment.ms=1 && echo 0 | ottla produce t");
    let here = mirror_of(&source).await;
    here.until(DESCRIBE, |shown| shown.contains("this cluster has no store"));
    here.until(VALUES, |copy| copy == "0 ");
    let pause_and_move_to_tier = |last: u32| {
        here.ok("ottla mirror pause m");
        source.ok(&format!("echo {} | ottla produce t", last + 1));
        source.until(&format!("test ! -e data/t-0/{last:020}.log"), |_| true);
    };
    pause_and_move_to_tier(0);
    here.ok("ottla mirror resume m");
    here.until(VALUES, |copy| copy == "0 1 ");

    pause_and_move_to_tier(1);
    source.ok(&format!("mv {store} {store}.gone && touch {store}"));
    here.ok("ottla mirror resume m");
    here.until(DESCRIBE, |shown| {
        shown.contains("KAFKA_STORAGE_ERROR") || shown.contains("waits for the source to send")
    });
    assert_eq!(here.ok(VALUES), "0 1 ");
    source.ok(&format!("rm {store} && mv {store}.gone {store}"));
    here.until(VALUES, |copy| copy == "0 1 2 ");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quota_at_the_source_only_slows_the_comparisons_down() {
    let large = "for key in gone b c d; do printf \"$key:%0100000d\\n\" 1 | ottla produce t -k :; done";
    let settings = [("log.cleaner.backoff.ms", "10"), ("quota.window.num", "2")];
    let (source, here) = mirrored(&format!("{COMPACTED} && {large}"), &settings).await;
    here.ok("ottla mirror describe m --wait && ottla mirror pause m");
    source.ok("echo gone:- | ottla produce t -k : --null-marker -");
    source.until(&format!("echo kept:1 | ottla produce t -k : && {KEYS}"), |left| !left.contains("gone"));
    source.ok("ottla quota set --client ottla-mirror consumer_byte_rate=150000");
    here.ok("ottla mirror resume m && ottla mirror promote m --max-wait 1m");
    assert!(here.ok(KEYS).starts_with("b c d kept "));
}
