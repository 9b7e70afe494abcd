//! Paging through records, following a topic, and the marks on records of transactions.

use super::*;

/// Returns the query of the first link or attribute that contains `part`.
fn query_with(page: &str, part: &str) -> Option<Vec<(String, String)>> {
    let address = page.split('"').find(|it| it.contains(part) && !it.contains("earliest") && !it.contains("latest"))?;
    let query = address.rsplit('?').next()?.replace("&amp;", "&");
    Some(form_urlencoded::parse(query.as_bytes()).into_owned().collect())
}

/// Returns the values on a page that are numbers after `v`.
fn values(page: &str) -> Vec<i64> {
    page.split("<code>v").skip(1).map(|rest| rest.split('<').next().unwrap().parse().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn paging_in_either_direction_shows_each_match_once_whatever_the_timestamps() {
    let (_dir, running, console) = start(&[]).await;
    let mut cluster = connect(&console).await;
    send(&console, "/create-topic", &[("topic", "orders"), ("partitions", "3")]).await;
    let now = host::clock::now().0;
    for (partition, numbers) in [(0, 0..150), (1, 150..230), (2, 230..231)] {
        let mut batch = BatchBuilder::new(BatchSettings::default());
        for number in numbers {
            let time = Timestamp(now - number * 7_919 % 1_000);
            batch.append(None, Some(format!("v{number}").as_bytes()), &[], time);
            batch.append(None, Some(b"other"), &[], time);
        }
        append(&mut cluster, "orders", partition, batch.build().unwrap(), None).await;
    }
    for (direction, from, text) in [("older", "latest", "v"), ("newer", "earliest", "v"), ("older", "latest", "")] {
        let first = request("/records", &[("topic", "orders"), ("text", text), (direction, from)], None);
        let (mut next, mut seen) = (Some(first.parameters.clone()), Vec::new());
        while let Some(parameters) = next {
            let (_, page) = get(&console, Request { parameters, ..first.clone() }).await;
            seen.extend(values(&page));
            assert!(seen.len() <= 231, "{seen:?}");
            next = query_with(&page, &format!("&amp;{direction}="));
        }
        seen.sort_unstable();
        assert_eq!(seen, (0..231).collect::<Vec<_>>(), "{direction} {from}");
    }
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tail_has_only_what_was_produced_since() {
    let (_dir, running, console) = start(&[]).await;
    write(&mut connect(&console).await, "orders", &[("1", "v1")]).await;
    let first = request("/tail", &[("topic", "orders")], None);
    let (_, page) = get(&console, first.clone()).await;
    assert_eq!(values(&page), [1]);
    let fields = [("topic", "orders"), ("value", "v2"), ("headers", "trace=a=b\r\n")];
    assert!(send(&console, "/produce", &fields).await.contains("partition 0, offset 1"));
    let (_, page) = get(&console, Request { parameters: query_with(&page, "since=").unwrap(), ..first }).await;
    assert!(values(&page) == [2] && !page.contains("data-skipped"), "{page}");
    let place = [("topic", "orders"), ("partition", "0"), ("offset", "1")];
    assert!(get(&console, request("/record", &place, None)).await.1.contains("<code>a=b</code>"));
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tombstone_needs_the_partitioner_that_has_written_its_key() {
    let (_dir, running, console) = start(&[("num.partitions", "7"), ("log.cleanup.policy", "compact")]).await;
    tools::queries::run(connect(&console).await, &["topic", "create", "customers"].map(str::to_owned)).await.unwrap();
    let record = [("topic", "customers"), ("key", "foobar"), ("partitioner", "crc32"), ("tombstone", "on")];
    assert!(send(&console, "/produce", &record[..3]).await.contains("partition 6, offset 0"));
    let (status, page) = get(&console, form("/produce", &[record[0], record[1], record[3]])).await;
    assert!(status == 400 && page.contains("may miss its key"), "{page}");
    assert!(send(&console, "/produce", &record).await.contains("partition 6, offset 1"));
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn records_of_open_and_aborted_transactions_are_marked_and_not_exported() {
    let (_dir, running, console) = start(&[("transaction.state.log.num.partitions", "1")]).await;
    begin_transaction(&mut connect(&console).await).await;
    let marks = async || {
        let (_, page) = get(&console, request("/records", &[("topic", "orders")], None)).await;
        [">pending<", ">aborted<", ">unchecked<", "<time>"].map(|mark| page.matches(mark).count())
    };
    assert_eq!(marks().await, [2, 0, 0, 2]);
    let export = async || get(&console, request("/export", &[("topic", "orders")], None)).await.1;
    assert!(export().await.contains("The file lacks 2 records in or after an open transaction"));
    let file = console.page(request("/export", &[("topic", "orders"), ("download", "on")], None)).await.unwrap();
    assert!(file.headers[0].1.contains("orders-partial.jsonl"), "{:?}", file.headers);
    assert!(exported(&console, &[("topic", "orders")]).await.is_empty());
    send(&console, "/terminate", &[("id", TRANSACTIONAL_ID)]).await;
    send(&console, "/produce", &[("topic", "orders"), ("value", "plain")]).await;
    assert_eq!(marks().await, [0, 2, 0, 3]);
    assert!(export().await.contains("The file leaves out 2 records of aborted transactions"));
    let lines = exported(&console, &[("topic", "orders")]).await;
    assert!(lines.len() == 1 && lines[0]["value"] == "plain", "{lines:?}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_suggested_times_are_taken_and_mistakes_are_no_server_errors() {
    let (_dir, running, console) = start(&[]).await;
    write(&mut connect(&console).await, "orders", &[("1", "v1")]).await;
    let (_, page) = get(&console, request("/records", &[("topic", "orders")], None)).await;
    let hint = page.split('"').find(|it| it.contains("2h or")).unwrap().split(',').next().unwrap();
    let cases = [
        ("before", hint, StatusCode::OK),
        ("before", "@2h", StatusCode::OK),
        ("before", "@2026-01-31T12:00", StatusCode::OK),
        ("before", "2026-01-31 12:00:00.123", StatusCode::OK),
        ("from", "1h", StatusCode::OK),
        ("from", "1,234", StatusCode::OK),
        ("before", "soon", StatusCode::BAD_REQUEST),
        ("partition", "x", StatusCode::BAD_REQUEST),
        ("partition", "9", StatusCode::NOT_FOUND),
    ];
    for (name, value, expected) in cases {
        let (status, page) = get(&console, request("/records", &[("topic", "orders"), (name, value)], None)).await;
        assert_eq!(status, expected, "{value}: {page}");
    }
    for path in ["/topic", "/group"] {
        assert_eq!(get(&console, request(path, &[("name", "absent")], None)).await.0, StatusCode::NOT_FOUND);
    }
    running.stop().await.unwrap();
}

/// Writes records with these values and ages to a partition of `orders`.
async fn write_aged(cluster: &mut Cluster, partition: i32, records: impl Iterator<Item = (String, i64)>) {
    let now = host::clock::now().0;
    let mut batch = BatchBuilder::new(BatchSettings::default());
    for (value, age_ms) in records {
        batch.append(None, Some(value.as_bytes()), &[], Timestamp(now - age_ms));
    }
    append(cluster, "orders", partition, batch.build().unwrap(), None).await;
}

const DAY: i64 = 86_400_000;

#[tokio::test(flavor = "multi_thread")]
async fn a_page_is_not_filled_with_old_matches_while_another_partition_has_newer_ones() {
    let (_dir, running, console) = start(&[]).await;
    let cluster = &mut connect(&console).await;
    tools::queries::run(connect(&console).await, &["topic", "create", "orders", "--partitions=2"].map(String::from))
        .await
        .unwrap();
    write_aged(cluster, 1, (0..60).map(|number| (format!("v{number}"), 3 * DAY - number))).await;
    let today = |number: i64| if number % 100 == 0 { format!("v{}", 100 + number) } else { "other".to_owned() };
    write_aged(cluster, 0, (0..5_000).map(|number| (today(number), 5_000 - number))).await;
    let (_, page) = get(&console, request("/records", &[("topic", "orders"), ("text", "v")], None)).await;
    assert_eq!(values(&page), Vec::from_iter((1..=50).rev().map(|number| number * 100)));
    assert!(!page.contains("out of order"), "{page}");
    let last_hour = exported(&console, &[("topic", "orders"), ("text", "v"), ("from", "1h")]).await;
    assert_eq!(last_hour.len(), 50);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn timestamps_out_of_order_are_found_or_announced() {
    let (_dir, running, console) = start(&[]).await;
    let cluster = &mut connect(&console).await;
    write(cluster, "orders", &[("1", "v0")]).await;
    write_aged(cluster, 0, (1..=100).map(|number| (format!("v{number}"), DAY))).await;
    let open = async |parameters: &[(&str, &str)]| {
        get(&console, request("/records", &[parameters, &[("topic", "orders")]].concat(), None)).await.1
    };
    assert!(open(&[]).await.contains("Timestamps are out of order in 1 partition"));
    assert_eq!(values(&open(&[("from", "1h")]).await), [0]);

    // The limit holds on the next pages too, which would otherwise end with today's record.
    let older = async |page: &str| {
        let next = query_with(page, "&amp;older=").unwrap();
        open(&Vec::from_iter(next.iter().map(|(name, value)| (name.as_str(), value.as_str())))).await
    };
    let page = open(&[("before", "@2h")]).await;
    assert_eq!(values(&page), Vec::from_iter((51..=100).rev()));
    let page = older(&page).await;
    assert_eq!(values(&page), Vec::from_iter((1..=50).rev()));
    let page = older(&page).await;
    assert!(page.contains("value=\"@2h\"") && page.contains("0 records of 1 read"), "{page}");

    write_aged(cluster, 0, (0..20_000).map(|_| (String::new(), 0))).await;
    assert!(open(&[("before", "@2h")]).await.contains("20,101 later offsets were not searched"));
    assert_eq!(values(&open(&[("before", "@2h"), ("older", "latest")]).await).len(), 50);
    running.stop().await.unwrap();
}
