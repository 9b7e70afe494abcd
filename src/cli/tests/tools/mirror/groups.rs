//! The groups of a mirror.

use model::{Offset, Uuid};
use tools::queries::Options;
use wire::messages::share_fetch::{AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest};

use super::{Shell, mirrored};

const NINE_RECORDS: &str = "ottla topic create t -p 1 && seq 9 | ottla produce t";

fn until_at(here: &Shell, group: &str, offset: i64) {
    here.until(&format!("ottla group describe {group} --json"), |shown| {
        shown.replace([' ', '\n'], "").contains(&format!("offset\":{offset},"))
    });
}

/// Has the share group `jobs` acquire the topic `t`, and accept these offsets.
async fn accept(source: &Shell, offsets: &[i64]) {
    let options = Options { bootstrap_server: vec![source.address()], ..Options::default() };
    let mut cluster = tools::queries::connect(&options).await.unwrap();
    let topic = client::leaders::topics(&mut cluster, &["t".to_owned()]).await.unwrap().remove(0);
    let accepted = offsets.iter().map(|offset| AcknowledgementBatch {
        first_offset: Offset(*offset),
        last_offset: Offset(*offset),
        acknowledge_types: vec![1],
        ..Default::default()
    });
    for (epoch, max_wait_ms, acknowledgement_batches) in [(0, 20_000, vec![]), (1, 0, accepted.collect())] {
        let partitions = vec![FetchPartition { acknowledgement_batches, ..Default::default() }];
        let fetch = ShareFetchRequest {
            group_id: Some("jobs".to_owned()),
            member_id: Some("worker".to_owned()),
            share_session_epoch: epoch,
            max_wait_ms,
            min_bytes: 1,
            max_records: 10,
            batch_size: 10,
            topics: vec![FetchTopic { topic_id: Uuid(topic.topic_id), partitions, ..Default::default() }],
            ..Default::default()
        };
        let response = cluster.call(&fetch).await.unwrap();
        assert_eq!((response.error_code, response.responses[0].partitions[0].acknowledge_error_code), (0, 0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_follow_their_source_unless_they_have_gone_on_here() {
    let setup = "ottla topic create t -p 1 && seq 9 | ottla produce t && for g in early rewound deleted; do \
                 ottla group seek $g t --to-offset 5; done && ottla config set --group jobs share.auto.offset.reset=earliest \
                 && ottla consume t --share jobs --max-messages 9 && seq 10 11 | ottla produce t";
    let (source, here) = mirrored(setup, &[]).await;
    until_at(&here, "early", 5);
    until_at(&here, "deleted", 5);
    here.ok("ottla group seek early t --to-offset 7 && ottla group delete deleted");
    source.ok("ottla group seek rewound t --to-offset 2");
    until_at(&here, "rewound", 2);
    until_at(&here, "deleted", 5);
    // The second commit shows that a whole pass has missed the group.
    source.ok("ottla group delete deleted");
    for offset in [3, 4] {
        source.ok(&format!("ottla group seek rewound t --to-offset {offset}"));
        until_at(&here, "rewound", offset);
    }
    source.ok("ottla group seek deleted t --to-offset 1");
    until_at(&here, "deleted", 1);
    assert!(here.ok("ottla mirror promote m").contains("group early: it has read further here"));
    until_at(&here, "early", 7);
    assert!(here.ok("ottla config get --group jobs share.auto.offset.reset").contains("earliest"));
    assert_eq!(here.ok("ottla consume t --share jobs --max-messages 2"), "10\n11\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_restart_the_mirror_sets_back_its_own_offsets_and_no_others() {
    let groups = "for g in copied early; do ottla group seek $g t --to-offset 5 \
                  && ottla group seek $g-jobs t --to-offset 5 --share; done";
    let (source, here) = mirrored(&format!("{NINE_RECORDS} && {groups}"), &[]).await;
    for group in ["copied", "early", "copied-jobs", "early-jobs"] {
        until_at(&here, group, 5);
    }
    let take_one = "ottla consume t --share early-jobs --max-messages 1";
    here.ok(take_one);
    source.ok("ottla group seek early-jobs t --to-offset 7");
    until_at(&here, "early-jobs", 7);
    here.ok(take_one);
    here.ok("ottla mirror pause m && ottla group seek early t --to-offset 8");
    source.ok("for g in copied early copied-jobs early-jobs; do ottla group seek $g t --to-offset 2; done");
    let here = here.restart().await;
    let said = here.ok("ottla mirror resume m && ottla mirror promote m");
    for (group, offset) in [("copied", 2), ("early", 8), ("copied-jobs", 2), ("early-jobs", 8)] {
        assert_eq!(said.contains(&format!("group {group}: it has read further here")), offset == 8, "{said}");
        until_at(&here, group, offset);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_equal_offset_without_the_mirrors_mark_gets_it_after_a_restart() {
    let (source, here) = mirrored(&format!("{NINE_RECORDS} && ottla group seek g t --to-offset 5"), &[]).await;
    until_at(&here, "g", 5);
    here.ok("ottla group seek g t --to-offset 5");
    let here = here.restart().await;
    here.until("ottla mirror describe m", |shown| shown.contains("group offsets: copied"));
    source.ok("ottla group seek g t --to-offset 2");
    until_at(&here, "g", 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promoted_share_group_gets_no_record_that_it_has_acknowledged() {
    let (source, here) =
        mirrored(&format!("{NINE_RECORDS} && ottla group seek jobs t --to-earliest --share"), &[]).await;
    accept(&source, &[0, 2, 3, 7]).await;
    let said = here.ok("ottla mirror promote m");
    assert!(!said.contains("group jobs"), "{said}");
    // The stop has added one offset.
    assert!(here.ok("ottla group describe jobs").contains("total lag: 6"));
    assert_eq!(here.ok("ottla consume t --share jobs --max-messages 5 -f '%o '"), "1 4 5 6 8 ");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_warns_if_it_may_not_read_what_a_share_group_has_acknowledged() {
    let authorizer = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let source = Shell::start(&[authorizer, ("allow.everyone.if.no.acl.found", "true")]).await;
    source.ok(&format!("{NINE_RECORDS} && ottla group seek jobs t --to-offset 4 --share"));
    let here = Shell::start(&[]).await;
    here.ok(&format!("ottla mirror create m --from {} --refresh 100ms", source.address()));
    until_at(&here, "jobs", 4);
    source.ok("ottla acl add --allow-principal User:ANONYMOUS --cluster --operation Describe");
    here.until("ottla mirror promote m --dry-run", |said| said.contains("needs the right ClusterAction"));
    assert!(here.ok("ottla mirror promote m").contains("group jobs: it may get acknowledged records again"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copied_offset_below_the_log_start_is_a_loss_only_after_the_stop() {
    let setup = format!("{NINE_RECORDS} && ottla group seek copied t --to-offset 1");
    let (source, here) = mirrored(&setup, &[("ottla.group.stall.ms", "2000")]).await;
    until_at(&here, "copied", 1);
    here.ok("ottla group seek own t --to-offset 1");
    source.ok("ottla topic trim t --to-offset 5");
    let health = "ottla cluster health || true";
    here.until(health, |shown| shown.contains("group own: has lost records"));
    assert!(!here.ok(health).contains("group copied"));
    here.ok("ottla mirror failover m");
    here.until(health, |shown| shown.contains("group copied: has lost records"));
}
