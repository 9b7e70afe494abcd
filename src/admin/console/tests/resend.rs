//! Sending records and dead letters again.

use serde_json::json;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn records_and_dead_letters_are_sent_again_as_they_were_first_written() {
    let (_dir, running, console) = start(&[]).await;
    let cluster = &mut connect(&console).await;
    send(&console, "/create-topic", &[("topic", "jobs"), ("partitions", "1")]).await;
    send(&console, "/create-topic", &[("topic", "dlq"), ("partitions", "1")]).await;
    let long = "\r\n".repeat(decoding::LONG_BYTES);
    put(cluster, "jobs", [Some(b"\xff"), Some(long.as_bytes())], &[("trace", "1")]).await;
    let about =
        |offset| [("__dlq.errors.topic", "jobs"), ("__dlq.errors.partition", "0"), ("__dlq.errors.offset", offset)];
    put(cluster, "dlq", [None, None], &about("0")).await;
    put(cluster, "dlq", [None, Some(b"gone")], &about("99")).await;
    put(cluster, "dlq", [None, Some(b"of an earlier topic")], &about("0")).await;
    put(cluster, "dlq", [None, Some(b"spring")], &[("kafka_dlt-original-topic", "jobs"), ("trace", "1")]).await;
    put(cluster, "dlq", [None, None], &about("99")).await;

    let at = |topic, offset| [("topic", topic), ("partition", "0"), ("offset", offset)];
    for place in [at("jobs", "0"), at("dlq", "0"), at("dlq", "1"), at("dlq", "2"), at("dlq", "3")] {
        assert!(get(&console, request("/resend", &place, None)).await.1.contains("name=\"to\" value=\"jobs\""));
        send(&console, "/resend", &place).await;
    }
    let (status, page) = get(&console, form("/resend", &at("dlq", "4"))).await;
    assert!(status == StatusCode::BAD_REQUEST && page.contains("has no copy"), "{page}");
    let misspelled = [&at("dlq", "1")[..], &[("to", "jbos")]].concat();
    assert_eq!(get(&console, form("/resend", &misspelled)).await.0, StatusCode::NOT_FOUND);

    let trace = json!([{"name": "trace", "value": "1"}]);
    let mut expected = vec![json!([{"base64": "/w=="}, long, trace]); 3];
    expected.extend([
        json!([null, "gone", []]),
        json!([null, "of an earlier topic", []]),
        json!([null, "spring", trace]),
    ]);
    let stored = exported(&console, &[("topic", "jobs")]).await;
    assert_eq!(Vec::from_iter(stored.iter().map(|it| json!([it["key"], it["value"], it["headers"]]))), expected);

    // A letter returns to the partition of its record, if the topic still has that.
    send(&console, "/create-topic", &[("topic", "wide"), ("partitions", "6")]).await;
    for (offset, prefix, number, partition) in [
        ("5", "__connect.errors.", "5", 5),
        ("6", "__streams.errors.", "4", 4),
        ("7", "kafka_dlt-original-", "\0\0\0\x03", 3),
        ("8", "__connect.errors.", "6", 2),
    ] {
        let names = ["topic", "partition"].map(|name| format!("{prefix}{name}"));
        put(cluster, "dlq", [Some(b"k"), Some(b"v")], &[(&names[0], "wide"), (&names[1], number)]).await;
        let (_, page) = get(&console, form("/resend", &at("dlq", offset))).await;
        assert!(page.contains(&format!("wide, partition {partition},")), "{page}");
    }
    running.stop().await.unwrap();
}
