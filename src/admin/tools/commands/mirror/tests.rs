//! The output of `ottla mirror`, and the settings that it sends.

use std::sync::atomic::{AtomicUsize, Ordering};

use clap::Args;
use client::mock::{Respond, encode, mock};
use expect_test::expect;
use kafka_protocol::messages::DescribeClusterResponse;
use mirroring::{
    Answer, Message as _, MirrorStatus, Notice, PartitionStatus, Plan, Progress, Refusal, State, Subject, TopicStatus,
};
use model::ErrorCode;

use super::create::{self, CreateArgs};
use super::*;
use super::{describe, selection, stop};
use crate::queries::mirror::remainders;

fn args<A: Args>(line: &str) -> A {
    let command = A::augment_args(clap::Command::new("mirror").no_binary_name(true));
    A::from_arg_matches(&command.try_get_matches_from(line.split(' ')).unwrap()).unwrap()
}

fn partition(end: i64, source_end: Option<i64>) -> PartitionStatus {
    let progress = Progress { source_end, ..Progress::default() };
    PartitionStatus { leader: 1, leader_epoch: 0, start: 0, end, has_stop_record: false, lag_ms: 1_250, progress }
}

fn mirror(state: State, partitions: Vec<Option<PartitionStatus>>) -> MirrorStatus {
    MirrorStatus {
        name: "old".into(),
        settings: args::<CreateArgs>("old --from a:1").settings().unwrap(),
        source_cluster_id: "c".into(),
        state,
        topics: vec![TopicStatus { name: "orders".into(), state, partitions }],
        problems: Vec::new(),
        offsets_age_ms: Some(3_000),
        subjects: Default::default(),
        warnings: Vec::new(),
        compared: Vec::new(),
        at_source: None,
    }
}

fn response(answer: &Result<Answer, Refusal>, version: i16) -> Vec<u8> {
    encode(&DescribeClusterResponse::default().with_unknown_tagged_fields(answer.to_fields()), version)
}

#[test]
fn a_description_has_lag_progress_and_escaped_problems() {
    let mut failed = partition(0, Some(20));
    (failed.progress.problem, failed.progress.has_failed) = (Some("it\ndiverges".into()), true);
    let status = mirror(State::Mirroring, vec![Some(partition(40, Some(80))), Some(failed)]);
    expect![[r"
        mirror: old (mirroring)
        source: a:1 (cluster c)
        options: '--exclude-topics=__.*' --refresh=5000ms
        group offsets: copied 3.0s ago

        TOPIC   STATE      PARTITIONS  LAG  BEHIND
        orders  mirroring  2           -    1.2s
        problem: orders:1 has failed: it\ndiverges
    "]]
    .assert_eq(describe::report(&status, false).text());
    let copying = |state| mirror(state, vec![Some(partition(40, Some(80))), Some(partition(0, Some(20)))]);
    let row = "orders  mirroring  2           60   1.2s    [##########---------------] 40 %";
    assert!(describe::report(&copying(State::Mirroring), false).text().contains(row));
    assert!(describe::report(&copying(State::Paused), false).json()["lag"].is_null());
    assert!(describe::Goals::default().unreached(&status, 0).is_err());
    let unknown = mirror(State::Mirroring, vec![Some(partition(1, Some(1))), None]);
    assert!(describe::report(&unknown, true).json()["lag"].is_null());
}

#[test]
fn a_wait_needs_news_of_the_source_and_ends_under_load() {
    let mut goals = describe::Goals::default();
    for (end, source_end, waited_ms, is_over) in [(5, 5, 0, false), (5, 9, 2_000, false), (9, 12, 3_000, true)] {
        let status = mirror(State::Mirroring, vec![Some(partition(end, Some(source_end)))]);
        assert_eq!(goals.unreached(&status, waited_ms).unwrap().is_empty(), is_over, "after {waited_ms} ms");
    }
}

#[test]
fn a_failover_reports_what_an_earlier_leader_knew() {
    let before = mirror(State::Mirroring, vec![Some(partition(5, Some(10))), Some(partition(3, None))]);
    let mut stopped = partition(9, None);
    (stopped.progress.copied_end, stopped.progress.aborted_transactions) = (Some(7), 1);
    let after = mirror(State::Stopped, vec![Some(stopped), None]);
    expect![[r"
        TOPIC   PARTITION  END  KNOWN-LAG  BEHIND   ABORTED-TRANSACTIONS
        orders  0          7    3          1.2s     1
        orders  1          3    unknown    unknown  unknown

        may be missing: the known lag, and all that the source took after its last answer
        group offsets: copied 3.0s ago; consumers may read records again
        orders: open to producers
    "]]
    .assert_eq(stop::failover_report(&before, &after.topics, false).text());
}

#[test]
fn only_a_dry_run_fails_on_problems() {
    let plan = Plan { problems: vec!["ACLs: denied".into()], ..Plan::default() };
    assert_eq!(create::report(&args("old --from a:1 --dry-run"), plan.clone(), Vec::new()).exit_code(), 1);
    assert_eq!(create::report(&args("old --from a:1"), plan, Vec::new()).exit_code(), 0);
}

#[test]
fn a_source_that_wants_a_login_gets_a_hint() {
    let error = ToolError::kafka(ErrorCode::InvalidRequest, "a:1 requires a login: set security.protocol=SASL_SSL");
    assert!(create::with_hint(error, false).to_string().contains("--from-config"));
}

#[test]
fn stores_are_sent_as_pem_without_their_passwords() {
    let (file, dir) =
        (tempfile::NamedTempFile::new().unwrap(), concat!(env!("CARGO_MANIFEST_DIR"), "/../../io/tls/testdata"));
    let text = format!(
        "security.protocol=SSL\nacks=all\nsasl.jaas.config=unused\nssl.keystore.location={dir}/broker.p12\n\
         ssl.keystore.password=changeit\nssl.truststore.location={dir}/trust.jks\nssl.truststore.password=changeit"
    );
    std::fs::write(&file, text).unwrap();
    let client = create::client_settings(file.path()).unwrap();
    assert_eq!(
        client::protocol::joined(client.keys()),
        "security.protocol,ssl.keystore.certificate.chain,ssl.keystore.key,ssl.keystore.type,\
         ssl.truststore.certificates,ssl.truststore.type"
    );
    assert!(channels::channel_of_client(client, &config::Settings::new()).unwrap().tls.is_some());
}

#[tokio::test]
async fn a_promotion_outlasts_dead_brokers_and_waits_for_the_stop() {
    static CALLS: AtomicUsize = AtomicUsize::new(0);
    let respond: Respond = |_, version| {
        let answer = match CALLS.fetch_add(1, Ordering::Relaxed) {
            0 => Ok(Answer::Elsewhere(2)),
            1 => Err(Refusal::new(ErrorCode::StaleBrokerEpoch, "")),
            2 => Ok(Answer::Waiting(vec!["lag".into()])),
            3 => Ok(Answer::Done(vec!["late".into()])),
            4 => Ok(Answer::Mirrors(vec![mirror(State::Stopping, vec![None])])),
            _ => Ok(Answer::Mirrors(vec![mirror(State::Stopped, vec![None])])),
        };
        response(&answer, version)
    };
    let report = stop::promote(&mut mock(&[1], respond).await, args("old")).await.unwrap();
    assert_eq!(report.text(), "warning: late\norders: open to producers\n");
}

#[tokio::test]
async fn a_pattern_without_topics_does_not_stand_for_all() {
    let respond: Respond = |_, version| response(&Ok(Answer::Mirrors(vec![mirror(State::Mirroring, vec![])])), version);
    let mut cluster = mock(&[1], respond).await;
    assert_eq!(selection::expand(&mut cluster, args("old --topic o*")).await.unwrap().topics, ["orders"]);
    assert!(selection::expand(&mut cluster, args("old --topic x*")).await.is_err());
}

#[test]
fn a_reader_is_not_told_of_topics_and_groups_that_it_may_not_see() {
    let mut status = mirror(State::Mirroring, vec![None]);
    status.add_problem(Notice::topic("salaries", "refused"));
    status.add_problem(Notice::general("the source is down"));
    status.warnings.push(Notice::group("payroll", "ahead"));
    status.keep_visible(|subject| *subject == Subject::Mirror);
    let shown = serde_json::to_string(&status).unwrap();
    assert!(["orders", "salaries", "payroll"].iter().all(|name| !shown.contains(name)), "{shown}");
    assert_eq!(status.problems, ["the source is down"]);
}

#[test]
fn the_saved_records_begin_with_the_transactions_that_the_stop_has_aborted() {
    let mut status = mirror(State::Stopped, vec![None]);
    let remainder =
        mirroring::Remainder { topic: "orders".into(), partition: 0, from: 1, end: 6, repeats_below: Some(4) };
    status.at_source = Some(mirroring::SourceView { remainders: vec![remainder], ..Default::default() });
    let shown = remainders::warnings(&status).concat();
    assert!(shown.contains("--from 1 ") && shown.contains("below 4 are here already"), "{shown}");
}
