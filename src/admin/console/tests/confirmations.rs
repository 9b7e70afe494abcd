//! A confirmation does what its preview has shown, once.

use std::collections::BTreeSet;

use super::*;

type Fields<'a> = &'a [(&'a str, &'a str)];

const ONE_PARTITION_EACH: [(&str, &str); 2] =
    [("offsets.topic.num.partitions", "1"), ("transaction.state.log.num.partitions", "1")];
const AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

async fn run(console: &Console, line: &str) -> String {
    let words = Vec::from_iter(line.split(' ').map(str::to_owned));
    let report = tools::queries::run(connect(console).await, &words).await.unwrap();
    assert!(!report.has_failures(), "{line}: {}", report.text());
    report.text().to_owned()
}

/// Returns the page of the preview.
async fn preview(console: &Console, path: &str, fields: Fields<'_>) -> String {
    open(console, form(path, &[fields, &[("preview", "on")]].concat())).await.1
}

/// Sends fields with the token of a page.
async fn confirm(console: &Console, path: &str, fields: Fields<'_>, page: &str) -> (StatusCode, String) {
    let token = token(page).unwrap_or_else(|| panic!("{path} should offer its change: {page}"));
    open(console, form(path, &[fields, &[("token", token)]].concat())).await
}

/// Returns all that the forms can change on one broker.
async fn state(console: &Console) -> String {
    let mut state = String::new();
    for line in ["partition list", "config list", "acl list", "user list", "quota list", "group list", "txn list"] {
        state += &run(console, line).await;
    }
    let partitions = [model::TopicPartition::new("orders", 0)];
    let extent = tools::queries::extents(&mut connect(console).await, &partitions, false).await.unwrap()[0];
    format!("{state} {:?} {:?}", extent.start, extent.end)
}

/// Appends a transactional record to `orders`, for a producer that no coordinator knows.
async fn leave_hanging(cluster: &mut Cluster) {
    let mut batch = BatchBuilder::new(BatchSettings {
        producer_id: ProducerId(4_711),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(0),
        is_transactional: true,
        ..BatchSettings::default()
    });
    batch.append(None, Some(b"never committed"), &[], host::clock::now());
    let partition = PartitionProduceData::default().with_records(Some(batch.build().unwrap()));
    let topic = TopicProduceData::default().with_name(StrBytes::from_static_str("orders").into());
    let request = ProduceRequest::default()
        .with_transactional_id(Some(StrBytes::from_static_str("gone").into()))
        .with_acks(-1)
        .with_timeout_ms(60_000)
        .with_topic_data(vec![topic.with_partition_data(vec![partition])]);
    let mut connection = cluster.connect_to(1).await.unwrap();
    // From version 12 on, the broker would add the partition to the transaction.
    connection.pin_version(kafka_protocol::messages::ApiKey::Produce as i16, 9);
    let response = connection.call(&request, host::clock::monotonic().plus_ms(60_000)).await.unwrap();
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_form_needs_its_token_and_acts_once() {
    let unverified = [("transaction.partition.verification.enable", "false")];
    let (_dir, running, console) = start(&[&ONE_PARTITION_EACH[..], &AUTHORIZER, &unverified].concat()).await;
    let mut cluster = connect(&console).await;
    begin_transaction(&mut cluster).await;
    leave_hanging(&mut cluster).await;
    // Have the topic of the offsets created now, and not by a preview.
    run(&console, "group seek other orders --to-earliest").await;
    let acl = [("principal", "User:bob"), ("operation", "Read"), ("resource", "topic:orders")];
    let first = [("topic", "orders"), ("partition", "0"), ("offset", "0")];
    let quota = [("user", "bob"), ("key", "producer_byte_rate"), ("value", "10 MiB/s")];
    let changes: [(&str, Fields<'_>); 17] = [
        ("/abort", &[first[0], first[1], ("offset", "2")]),
        ("/terminate", &[("id", TRANSACTIONAL_ID)]),
        ("/produce", &[("topic", "orders"), ("value", "third")]),
        ("/resend", &first),
        ("/seek", &[("group", "billing"), ("topic", "orders"), ("to", "earliest")]),
        ("/delete-group", &[("group", "billing")]),
        ("/configure", &[("type", "topic"), ("name", "orders"), ("key", "retention.ms"), ("value", "30 days")]),
        ("/allow", &acl),
        ("/revoke", &[acl[0], acl[1], acl[2], ("pattern", "LITERAL"), ("permission", "ALLOW")]),
        ("/set-user", &[("user", "bob"), ("password", "secret")]),
        ("/delete-user", &[("user", "bob")]),
        ("/set-quota", &quota),
        ("/remove-quota", &quota[..2]),
        ("/empty-topic", &[("topic", "orders")]),
        ("/create-topic", &[("topic", "new")]),
        ("/add-partitions", &[("topic", "new"), ("partitions", "2")]),
        ("/delete-topic", &[("topic", "new")]),
    ];
    // One broker has nothing to move. The browser checks confirm these forms on three brokers.
    let moves: [(&str, Fields<'_>); 5] = [
        ("/move", &[("topic", "orders"), ("brokers", "1")]),
        ("/drain", &[("broker", "1")]),
        ("/balance", &[]),
        ("/throttle", &[("throttle", "1MiB")]),
        ("/cancel-moves", &[]),
    ];
    let tested = BTreeSet::from_iter(changes.iter().chain(&moves).map(|(path, _)| *path));
    assert_eq!(tested, BTreeSet::from_iter(actions::PATHS.split(' ')), "each form should be tested here");

    let mut before = state(&console).await;
    for (path, fields) in changes {
        let page = preview(&console, path, fields).await;
        let by_link = [fields, &[("token", token(&page).unwrap_or_default())]].concat();
        open(&console, request(path, &by_link, None)).await;
        for unknown in [fields, &[fields, &[("token", "0")]].concat()] {
            let (status, page) = open(&console, form(path, unknown)).await;
            assert!(status == StatusCode::CONFLICT && page.contains("Nothing was changed"), "{path}: {page}");
        }
        assert_eq!(state(&console).await, before, "{path} should need its token");

        let (one, other) = tokio::join!(confirm(&console, path, fields, &page), confirm(&console, path, fields, &page));
        assert_eq!([one.0, other.0], [StatusCode::OK; 2], "{path}: {} {}", one.1, other.1);
        assert_ne!(one.1.contains("was sent before"), other.1.contains("was sent before"), "{path} should act once");
        let after = state(&console).await;
        assert_ne!(after, before, "{path} should act");
        before = after;
    }
    for (path, fields) in moves {
        let (status, page) = open(&console, form(path, fields)).await;
        let is_refused = status == StatusCode::CONFLICT || page.contains("needs 1 broker");
        assert!(is_refused && !page.contains("Result"), "{path}: {page}");
    }
    assert_eq!(exported(&console, &[("topic", "orders")]).await.len(), 0);
    assert!(before.ends_with("Some(7) Some(7)"), "three records, two markers and two more records: {before}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_previewed_values_are_applied_unless_the_form_or_the_thing_has_changed() {
    let (_dir, running, console) = start(&ONE_PARTITION_EACH).await;
    let mut cluster = connect(&console).await;
    write(&mut cluster, "orders", &[("1", "first"), ("2", "second")]).await;
    let topic = [("topic", "orders")];
    let seek = |to| [("group", "billing"), ("topic", "orders"), ("to", to)];
    let emptying = preview(&console, "/empty-topic", &topic).await;
    let reset = preview(&console, "/seek", &seek("latest")).await;
    put(&mut cluster, "orders", [None, Some(b"third")], &[]).await;

    let (status, page) = confirm(&console, "/seek", &seek("earliest"), &reset).await;
    assert!(
        status == StatusCode::CONFLICT && page.contains("form has changed") && page.contains("<strong>0<"),
        "{page}"
    );
    assert!(confirm(&console, "/seek", &seek("latest"), &reset).await.1.contains("<strong>2<"));
    assert!(confirm(&console, "/empty-topic", &topic, &emptying).await.1.contains("removes 2 records"));
    assert_eq!(exported(&console, &topic).await.len(), 1);
    let (status, _) = confirm(&console, "/delete-topic", &topic, &emptying).await;
    assert_eq!(status, StatusCode::CONFLICT, "a token should work only on its own page");

    let reset = preview(&console, "/seek", &seek("latest")).await;
    run(&console, "group delete billing").await;
    let (status, page) = confirm(&console, "/seek", &seek("latest"), &reset).await;
    assert!(status == StatusCode::CONFLICT && page.contains("the group was deleted"), "{page}");

    let deletion = preview(&console, "/delete-topic", &topic).await;
    let reset = preview(&console, "/seek", &seek("earliest")).await;
    run(&console, "topic delete orders").await;
    write(&mut cluster, "orders", &[("1", "first")]).await;
    let (status, page) = confirm(&console, "/delete-topic", &topic, &deletion).await;
    assert!(status == StatusCode::CONFLICT && page.contains("created again"), "{page}");
    assert_eq!(confirm(&console, "/seek", &seek("earliest"), &reset).await.0, StatusCode::CONFLICT);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_fails_or_warns_where_the_change_would() {
    let (_dir, running, console) = start(&[&SECURED[..], &ONE_PARTITION_EACH].concat()).await;
    let mut root = connect_as(&console, "root").await;
    begin_transaction(&mut root).await;
    for line in [
        "acl add --allow-principal=User:alice --operation=Describe --transactional-id=payments",
        "acl add --deny-principal=User:* --operation=All --topic=ord --resource-pattern-type=prefixed",
        "acl add --allow-principal=User:al --operation=Read --group=of-al",
        "user set bob --password=old",
        "config set --broker-defaults log.retention.ms=30d",
        "config set --broker=1 log.retention.ms=40d",
    ] {
        let words = Vec::from_iter(line.split(' ').map(str::to_owned));
        assert!(!tools::queries::run(connect_as(&console, "root").await, &words).await.unwrap().has_failures());
    }
    let expect = async |user, path, fields: Fields<'_>, text: &str, is_offered: bool| {
        let (_, page) = users::as_user(&console, user, form(path, &[fields, &[("preview", "on")]].concat())).await;
        assert!(page.contains(text) && token(&page).is_some() == is_offered, "{text}: {page}");
        assert!(path == "/terminate" || page.contains(">Preview</button>"), "the form should stay: {page}");
        let message = page.split("On the command line").next().unwrap();
        assert!(!message.contains("'--") && !message.contains(" --"), "it should name no option: {page}");
    };
    expect("alice", "/terminate", &[("id", TRANSACTIONAL_ID)], "no ACL allows WRITE", false).await;
    expect("root", "/terminate", &[("id", TRANSACTIONAL_ID)], "open since", true).await;
    let acl = |resource| [("principal", "User:bob"), ("operation", "Read"), ("resource", resource), ("prefixed", "on")];
    expect("root", "/allow", &acl("topic:"), "prefix is empty", false).await;
    expect("root", "/allow", &acl("topic:orders"), "until you remove the denial DENY User:*", true).await;
    expect("root", "/allow", &acl("topic:a*"), "write topic:a and tick", true).await;
    expect("root", "/allow", &[("principal", "bob"), acl("cluster")[1], acl("cluster")[2]], "for “Principal”", false)
        .await;
    expect("root", "/add-partitions", &[("topic", "orders"), ("partitions", "100,001")], "at most 10000", false).await;
    expect("root", "/create-topic", &[("topic", "")], "Fill in “Name”", false).await;
    expect("root", "/create-topic", &[("topic", "a"), ("configs", "a")], "“Other configurations”", false).await;
    expect("root", "/balance", &[("throttle", "0")], "for “Throttle”: with a throttle of 0", false).await;
    expect("root", "/move", &[("topic", "orders"), ("brokers", "1 2 3")], "--broker-list=1,2,3", false).await;
    let seek = [("group", "g"), ("to", "earliest"), ("value", "2026-01-31")];
    expect("root", "/seek", &seek, "would be ignored", false).await;
    let quota = [("user", "a"), ("ip-defaults", "on"), ("value", "1")];
    expect("root", "/set-quota", &quota, "“User” cannot be used with “Each address", false).await;
    let user = |name| [("user", name), ("password", "new")];
    expect("root", "/set-user", &user("bob"), "This replaces the password", true).await;
    expect("root", "/set-user", &user("carol "), "white space", true).await;
    expect("root", "/set-user", &user("User:dave"), "User:User:dave", true).await;
    let unset = [("type", "broker"), ("name", "1"), ("key", "log.retention.ms"), ("unset", "on")];
    expect("root", "/configure", &unset, r#"changed"><span class="meaning">30 days"#, true).await;

    let look = async |path, fields: Fields<'_>| users::as_user(&console, "root", request(path, fields, None)).await.1;
    let explain = |principal| [("principal", principal), ("operation", "Read"), ("resource", "topic:orders")];
    assert!(look("/access", &explain("User:root")).await.contains("allowed: User:root is a super user"));
    let page = look("/access", &explain("User:bob")).await;
    assert!(page.contains("Remove the denial") && !page.contains("Allow it"), "{page}");
    let page = look("/access", &[("of", "User:al")]).await;
    assert!(page.contains("of-al") && page.contains(">User:*<") && !page.contains("User:alice<"), "{page}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn brokers_list_the_keys_that_are_not_set_and_offer_only_those_that_can_change() {
    let (_dir, running, console) = start(&[("ottla.scrub.interval.ms", "0")]).await;
    let look = async |name, filter| {
        let fields = [("type", "broker"), ("name", name), ("all", "1"), ("filter", filter)];
        get(&console, request("/configs", &fields, None)).await.1
    };
    for (name, key, is_listed, is_offered) in [
        ("", "log.retention.ms", true, true),
        ("", "ottla.max.partitions", true, true),
        ("", "ssl.client.auth", false, false),
        ("1", "ottla.max.partitions", true, true),
        ("1", "ottla.max.worker.threads", true, false),
        ("1", "ottla.scrub.interval.ms", true, false),
        ("1", "ssl.keystore.location", true, false),
    ] {
        let page = look(name, key).await;
        let found = [format!(">{key}<"), format!("Edit {key}\"")].map(|text| page.contains(&text));
        assert!(found == [is_listed, is_offered] && !page.contains("(secret)"), "{name} {key}: {page}");
    }
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_shows_whether_it_allows_everyone_but_not_its_super_users() {
    let key = "allow.everyone.if.no.acl.found";
    let (_dir, running, console) = start(&[AUTHORIZER[0], AUTHORIZER[1], (key, "true")]).await;
    for (key, is_secret) in [(key, false), ("super.users", true)] {
        let fields = [("type", "broker"), ("name", "1"), ("filter", key)];
        let (_, page) = get(&console, request("/configs", &fields, None)).await;
        assert!(page.contains(&format!(">{key}<")) && !page.contains("only that broker"), "{key}: {page}");
        assert_eq!(page.contains("(secret)"), is_secret, "{key}: {page}");
    }
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retention_says_that_expired_records_stay_in_a_segment_with_newer_ones() {
    let (_dir, running, console) = start(&[]).await;
    // The records are an hour apart.
    write(&mut connect(&console).await, "orders", &[("key", "value"); 6]).await;
    let retention = [("type", "topic"), ("name", "orders"), ("key", "retention.ms"), ("value", "90 min")];
    let page = preview(&console, "/configure", &retention).await;
    assert!(page.contains("would expire 4 records") && page.contains("they may all stay readable"), "{page}");
    run(&console, "config set --topic=orders segment.ms=2h").await;
    let page = preview(&console, "/configure", &retention).await;
    assert!(page.contains("about 2 go at the next retention check, and 2 may stay"), "{page}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn produce_warns_while_the_registry_fails() {
    // The registry closes each connection without an answer.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    host::task::spawn_thread("registry", move || listener.incoming().for_each(drop)).unwrap();
    let (_dir, running, console) = start(&[]).await;
    write(&mut connect(&console).await, "orders", &[("1", "first")]).await;
    let produce = request("/produce", &[("topic", "orders")], None);
    assert!(!get(&console, produce.clone()).await.1.contains("registry cannot say"));
    let console = Console { registry: Some(RegistryClient::at(&url, Duration::from_secs(1))), ..console };
    assert!(get(&console, produce).await.1.contains("registry cannot say"));
    running.stop().await.unwrap();
}
