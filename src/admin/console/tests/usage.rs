//! Who is connected, which topics are unused, and the audit list.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn the_clients_are_listed_without_the_consoles_own_connections() {
    let (_dir, running, console) = start(&SECURED).await;
    let of_console = connect_as(&console, "alice").await;
    let dialer = tools::queries::Dialer { client_id: "<shop>".to_owned(), ..of_console.dialer().clone() };
    let mut shop = Cluster::start(of_console.addresses().to_vec(), dialer, console.timeout).await.unwrap();
    shop.broker_ids().await.unwrap();

    let (_, page) = users::as_user(&console, "root", request("/clients", &[("view", "connected")], None)).await;
    assert!(["&lt;shop&gt;", "User:alice", "PLAIN"].iter().all(|text| page.contains(text)), "{page}");
    assert!(!page.contains("ottla-console"), "{page}");
    let (_, page) = users::as_user(&console, "root", request("/clients", &[], None)).await;
    assert!(page.contains("User:alice") && !page.contains("ottla-console"), "{page}");
    let (status, _) = users::as_user(&console, "alice", request("/clients", &[("view", "connected")], None)).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_look_at_the_records_is_no_use_of_a_topic() {
    let (_dir, running, console) = start(&[]).await;
    let mut cluster = connect(&console).await;
    write(&mut cluster, "orders", &[("1", "first")]).await;
    assert!(get(&console, request("/records", &[("topic", "orders")], None)).await.1.contains("first"));
    let usage = tools::queries::topic_usage(&mut cluster, None).await.unwrap().topics["orders"];
    assert!(usage.last_write.is_some() && usage.last_read.is_none(), "{usage:?}");

    for (unused, expected) in [("0s", "1 topic unused for 0s"), ("30d", "0 topics unused for 30d"), ("1M", "no months")]
    {
        let (_, page) = get(&console, request("/topics", &[("unused", unused)], None)).await;
        assert!(page.contains(expected), "{page}");
    }

    let words = ["topic", "create", "history", "--config=retention.ms=-1"].map(str::to_owned);
    tools::queries::run(connect(&console).await, &words).await.unwrap();
    let asked = || request("/topics", &[("unused", "0s"), ("permanent", "true")], None);
    let deadline = host::clock::monotonic().plus_ms(60_000);
    while !get(&console, asked()).await.1.contains("2 topics unused") {
        assert!(host::clock::monotonic() < deadline, "the permanent topic should be listed on request");
        host::task::sleep(Duration::from_millis(100)).await;
    }
    let (_, page) = get(&console, request("/topics", &[("unused", "0s")], None)).await;
    assert!(page.contains("1 topic unused") && page.contains("unused=0s&amp;permanent=true"), "{page}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_list_is_filtered_by_values_and_by_time() {
    let (_dir, running, console) = start(&[]).await;
    let words = ["topic", "create", "audited", "--config=retention.ms=7654321"].map(str::to_owned);
    tools::queries::run(connect(&console).await, &words).await.unwrap();
    for (range, is_found) in [(("since", "1h"), true), (("until", "1h"), false), (("until", "2999-01-01"), true)] {
        let (_, page) = get(&console, request("/audit", &[("name", "ms=7654321"), range], None)).await;
        assert_eq!(page.contains("topic audited"), is_found, "{range:?}: {page}");
    }
    let (status, page) = get(&console, request("/audit", &[("since", "1h"), ("until", "2h")], None)).await;
    assert!(status == StatusCode::BAD_REQUEST && page.contains("ends before it begins"), "{page}");
    running.stop().await.unwrap();
}
