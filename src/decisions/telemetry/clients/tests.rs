//! Subscriptions, push intervals, and the export of client metrics to Prometheus.

use super::*;

const ID: Uuid = Uuid(uuid::Uuid::from_u128(77));

fn info() -> ClientInfo {
    ClientInfo { client_id: "billing".to_owned(), port: 4_000, ..ClientInfo::default() }
}

fn subscribed(matches: &str) -> ClientTelemetry {
    let telemetry = ClientTelemetry::default();
    let subscription = Subscription::new(vec!["*".to_owned()], 1_000, &[matches.to_owned()]).unwrap();
    telemetry.set_subscriptions(vec![subscription]);
    telemetry
}

fn push<'a>(subscription: &ClientSubscription, metrics: &'a [u8]) -> Push<'a> {
    Push { subscription_id: subscription.id, is_terminating: false, compression: 0, metrics, max_bytes: 1 << 20 }
}

/// Encodes a length-delimited Protobuf field: a string or a nested message.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut field = vec![number << 3 | 2];
    let mut len = content.len();
    while len > 0x7f {
        field.push((len & 0x7f) as u8 | 0x80);
        len >>= 7;
    }
    field.push(len as u8);
    field.extend_from_slice(content);
    field
}

/// Wraps encoded metrics in an OTLP `MetricsData` message, the payload of PushTelemetry.
fn payload(metrics: &[u8]) -> Vec<u8> {
    field(1, &field(2, metrics))
}

/// Returns a data point whose attributes all have the value "1".
fn point(value: f64, attributes: &[&str]) -> Vec<u8> {
    let attribute = |name: &&str| field(7, &[field(1, name.as_bytes()), field(2, &field(1, b"1"))].concat());
    let attributes: Vec<u8> = attributes.iter().flat_map(attribute).collect();
    [attributes, vec![4 << 3 | 1], value.to_le_bytes().to_vec()].concat()
}

fn metrics() -> Vec<u8> {
    let name = field(1, b"org.apache.kafka.producer.request.latency.avg");
    let latency = [name, field(5, &field(1, &point(2.5, &["node.id", ""])))].concat();
    // Build an OTLP `Sum`. The four trailing bytes set delta temporality (field 2) and `is_monotonic` (field 3).
    let sum = [field(1, &point(10.0, &["node.id"])), vec![2 << 3, 1, 3 << 3, 1]].concat();
    let open_fds = [field(1, b"process.open.fds"), field(7, &sum)].concat();
    payload(&[field(2, &latency), field(2, &open_fds)].concat())
}

#[test]
fn a_client_pushes_at_its_interval_and_its_metrics_are_reported() {
    let telemetry = subscribed("client_id=bill.*");
    let now = Timestamp(1_000_000);
    let subscription = telemetry.subscription(ID, info(), now).unwrap();
    assert_eq!((subscription.interval_ms, subscription.metrics.first().unwrap().as_str()), (1_000, "*"));
    assert_eq!(telemetry.subscription(ID, info(), now.plus_ms(10)), Err(ErrorCode::ThrottlingQuotaExceeded));

    let bytes = metrics();
    let push = push(&subscription, &bytes);
    assert_eq!(telemetry.push(ID, info(), push, now.plus_ms(600)), Ok(()), "an early first push should be accepted");
    assert_eq!(telemetry.push(ID, info(), push, now.plus_ms(700)), Err(ErrorCode::ThrottlingQuotaExceeded));
    let later = now.plus_ms(1_700);
    assert_eq!(telemetry.push(ID, info(), push, later), Ok(()));
    let mut page = Page::default();
    telemetry.write(&mut page, later);
    let labels = format!("{{client_id=\"billing\",client_instance_id=\"{ID}\",node_id=\"1\"}}");
    let text = page.into_text();
    assert!(text.contains(&format!("\norg_apache_kafka_producer_request_latency_avg{labels} 2.5\n")), "{text}");
    assert!(
        text.contains(&format!("\nclient_process_open_fds_total{labels} 20\n")),
        "deltas should be accumulated: {text}"
    );

    let mut page = Page::default();
    telemetry.write(&mut page, later.plus_ms(61_000));
    assert!(!page.into_text().contains("billing"), "the client should expire after an idle minute");
}

#[test]
fn a_push_is_validated_as_in_apache_kafka() {
    let telemetry = subscribed("client_id=other");
    let now = Timestamp(1_000_000);
    let subscription = telemetry.subscription(ID, info(), now).unwrap();
    assert_eq!((subscription.interval_ms, subscription.metrics.len()), (300_000, 0), "no subscription should match");
    let good =
        Push { subscription_id: subscription.id, is_terminating: true, compression: 0, metrics: &[], max_bytes: 4 };
    let outcome = |change: fn(&mut Push<'_>)| {
        let telemetry = subscribed("client_id=other");
        let mut push = good;
        change(&mut push);
        telemetry.push(ID, info(), push, now).err()
    };
    assert_eq!(outcome(|_| ()), None);
    assert_eq!(outcome(|push| push.subscription_id += 1), Some(ErrorCode::UnknownSubscriptionId));
    assert_eq!(outcome(|push| push.compression = 9), Some(ErrorCode::UnsupportedCompressionType));
    assert_eq!(outcome(|push| push.metrics = &[0; 5]), Some(ErrorCode::TelemetryTooLarge));
    assert_eq!(outcome(|push| push.metrics = &[0xff; 4]), Some(ErrorCode::InvalidRecord));
    assert_eq!(telemetry.push(Uuid::ZERO, info(), good, now), Err(ErrorCode::InvalidRequest));
    assert_eq!(telemetry.push(ID, info(), good, now), Ok(()));
    assert_eq!(telemetry.push(ID, info(), good, now), Err(ErrorCode::InvalidRequest), "termination should be final");
}

#[test]
fn a_changed_subscription_can_be_fetched_before_the_interval_is_over() {
    let telemetry = subscribed("client_id=billing");
    let now = Timestamp(5);
    let first = telemetry.subscription(ID, info(), now).unwrap();
    telemetry.set_subscriptions(Vec::new());
    let second = telemetry.subscription(ID, info(), now.plus_ms(1)).unwrap();
    assert!(first.id != second.id && second.metrics.is_empty(), "{second:?}");
}

#[test]
fn the_series_and_labels_of_a_client_are_limited() {
    let telemetry = subscribed("client_id=billing");
    let subscription = telemetry.subscription(ID, info(), Timestamp(0)).unwrap();
    let names: Vec<String> = (0..17).map(|number| format!("label{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let many_labels = field(1, &point(1.0, &names));
    let points = (0..MAX_SERIES + 7).flat_map(|number| field(1, &point(1.0, &[&format!("a{number}")])));
    let gauge = many_labels.into_iter().chain(points).collect::<Vec<u8>>();
    let bytes = payload(&field(2, &[field(1, b"x"), field(5, &gauge)].concat()));
    let push = push(&subscription, &bytes);
    assert_eq!(telemetry.push(ID, info(), push, Timestamp(0)), Ok(()));
    let mut page = Page::default();
    telemetry.write(&mut page, Timestamp(0));
    let text = page.into_text();
    assert_eq!(text.lines().filter(|line| line.starts_with("client_x")).count(), MAX_SERIES);
    assert!(text.contains("\nottla_client_series_dropped 8\n"));
    assert_eq!(telemetry.reports(Timestamp(0))[0].dropped, 8);
    assert!(!text.contains("label0"));
}

#[test]
fn long_client_strings_are_truncated_or_dropped() {
    let telemetry = subscribed("client_id=x.*");
    let long = || "x".repeat(30_000);
    let info = ClientInfo { client_id: long(), software_name: long(), software_version: long(), ..info() };
    let subscription = telemetry.subscription(ID, info.clone(), Timestamp(0)).unwrap();
    let names: Vec<String> = (0..16).map(|number| format!("a{number}{}", long())).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let gauge = [field(1, &point(1.0, &names)), field(1, &point(1.0, &names[..1]))].concat();
    let bytes = payload(&field(2, &[field(1, b"x"), field(5, &gauge)].concat()));
    assert_eq!(telemetry.push(ID, info, push(&subscription, &bytes), Timestamp(0)), Ok(()));
    let mut page = Page::default();
    telemetry.write(&mut page, Timestamp(0));
    let longest = page.into_text().lines().map(str::len).max().unwrap();
    assert!(longest < 1_000, "{longest}");
    let kept = telemetry.reports(Timestamp(0)).remove(0).info;
    assert_eq!((kept.software_name.len(), kept.software_version.len()), (200, 200));
}

/// Pushes encoded metrics, and returns the text that Prometheus would scrape.
fn scrape_after_push(metrics: &[u8]) -> String {
    let telemetry = subscribed("client_id=billing");
    let subscription = telemetry.subscription(ID, info(), Timestamp(0)).unwrap();
    assert_eq!(telemetry.push(ID, info(), push(&subscription, &payload(metrics)), Timestamp(0)), Ok(()));
    let mut page = Page::default();
    telemetry.write(&mut page, Timestamp(0));
    page.into_text()
}

#[test]
fn labels_that_prometheus_reserves_are_dropped() {
    let points = field(1, &point(1.0, &["__name__", "..name..", "node"]));
    let text = scrape_after_push(&field(2, &[field(1, b"x"), field(5, &points)].concat()));
    assert!(text.contains("node=") && !text.contains("__name__"), "{text}");
}

#[test]
fn a_name_that_is_pushed_with_two_types_is_declared_once() {
    let points = field(1, &point(1.0, &[]));
    let gauge = [field(1, b"x.total"), field(5, &points)].concat();
    // The two trailing bytes set `is_monotonic` (field 3), which makes the sum a counter.
    let sum = [points, vec![3 << 3, 1]].concat();
    let counter = [field(1, b"x.total"), field(7, &sum)].concat();
    let text = scrape_after_push(&[field(2, &gauge), field(2, &counter)].concat());
    assert_eq!(text.matches("# TYPE client_x_total").count(), 1, "{text}");
}

/// Returns a payload with a lag for each of these partitions.
fn lags(partitions: std::ops::Range<usize>) -> Vec<u8> {
    let points = Vec::from_iter(partitions.flat_map(|number| field(1, &point(1.0, &[&format!("p{number}")]))));
    payload(&field(2, &[field(1, b"lag"), field(5, &points)].concat()))
}

fn reported_series(telemetry: &ClientTelemetry, now: Timestamp) -> usize {
    telemetry.reports(now).iter().map(|client| client.metrics.len()).sum()
}

#[test]
fn a_series_ends_with_the_first_push_that_lacks_it() {
    let telemetry = subscribed("client_id=billing");
    let subscription = telemetry.subscription(ID, info(), Timestamp(0)).unwrap();
    for (now, partitions) in [(0, 0..800), (1_000, 700..900), (2_000, 0..0)] {
        let bytes = lags(partitions.clone());
        assert_eq!(telemetry.push(ID, info(), push(&subscription, &bytes), Timestamp(now)), Ok(()));
        assert_eq!(reported_series(&telemetry, Timestamp(now)), partitions.len());
    }
}

#[test]
fn series_end_when_a_client_stops_pushing() {
    let after_one_push = |interval_ms, is_terminating| {
        let telemetry = ClientTelemetry::default();
        telemetry.set_subscriptions(vec![Subscription::new(vec!["*".to_owned()], interval_ms, &[]).unwrap()]);
        let subscription = telemetry.subscription(ID, info(), Timestamp(0)).unwrap();
        let bytes = lags(0..2);
        telemetry.push(ID, info(), Push { is_terminating, ..push(&subscription, &bytes) }, Timestamp(0)).unwrap();
        assert_eq!(reported_series(&telemetry, Timestamp(60_000)), 2);
        telemetry
    };
    let unsubscribed = after_one_push(1_000, false);
    unsubscribed.set_subscriptions(Vec::new());
    let only_asking = after_one_push(1_000, false);
    only_asking.subscription(ID, info(), Timestamp(60_000)).unwrap();
    let shut_down = after_one_push(300_000, true);
    for telemetry in [unsubscribed, only_asking, shut_down] {
        assert_eq!(reported_series(&telemetry, Timestamp(60_001)), 0);
    }
}

#[test]
fn series_beyond_the_room_of_the_broker_are_counted() {
    let subscription = ClientSubscription::of(ID, &info(), &[]);
    let mut pushed = Pushed::default();
    pushed.replace(payload::decode(push(&subscription, &lags(0..5))).unwrap(), 3, Timestamp(0));
    assert_eq!((pushed.series.len(), pushed.dropped), (3, 2));
}
