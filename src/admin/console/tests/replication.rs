//! The Replication, Changes and Controllers pages.

use super::*;

fn with_history(console: Console, running: &Running) -> Console {
    let history = running.history();
    console.with_changes(Arc::new(move || history.latest()))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_history_lists_broker_controller_and_partition_changes() {
    let (_dir, running, console) = start(&[]).await;
    let console = with_history(console, &running);
    let mut cluster = connect(&console).await;
    write(&mut cluster, "orders", &[("1", "first")]).await;
    let (status, page) = get(&console, request("/replication", &[], None)).await;
    assert!(status == StatusCode::OK && page.contains("All replicas of 1 partition are in sync"), "{page}");
    let (_, page) = get(&console, request("/changes", &[], None)).await;
    let found = ["Created", "orders-0", "Broker 1 was unfenced", "Broker 1 registered", "Controller 1 became active"]
        .map(|text| page.find(text));
    assert!(found.is_sorted() && found[0].is_some(), "the latest change should come first: {found:?} {page}");
    let (_, page) = get(&console, request("/changes", &[("name", "orders")], None)).await;
    assert!(page.contains("orders-0") && !page.contains("Broker 1"), "{page}");
    let (status, page) = get(&console, request("/controllers", &[], None)).await;
    assert!(status == StatusCode::OK && page.contains("Controller 1 is active"), "{page}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_counts_the_partitions_that_it_does_not_list() {
    let (_dir, running, console) = start(&[]).await;
    write(&mut connect(&console).await, "orders", &[("1", "first")]).await;
    let created = running.history().latest().into_iter().find(|change| change.partitions == 1).unwrap();
    let changes = [3, 20].map(|listed| {
        let listed = vec![created.listed[0].clone(); listed];
        Arc::new(metadata::history::Change { partitions: 500, listed, ..*created })
    });
    let console = console.with_changes(Arc::new(move || changes.to_vec()));
    let (_, page) = get(&console, request("/changes", &[], None)).await;
    assert!(page.contains("and 497 others") && page.contains("and 480 others"), "{page}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn users_see_changes_only_for_topics_that_they_may_describe() {
    let (_dir, running, console) = start(&SECURED).await;
    let console = with_history(console, &running);
    let root = Credentials { user: "root".to_owned(), password: "secret".to_owned() };
    let mut cluster = connect_as(&console, "root").await;
    write(&mut cluster, "orders", &[("1", "first")]).await;
    let root_request = Request { credentials: Some(root), ..request("/changes", &[], None) };
    assert!(get(&console, root_request).await.1.contains("orders-0"));
    // Request the page as alice, who has no ACLs.
    let (status, page) = get(&console, request("/changes", &[], Some("secret"))).await;
    assert!(status == StatusCode::OK && page.contains("Broker 1 was unfenced"), "{page}");
    assert!(!page.contains("orders") && !page.contains("Created"), "{page}");
    running.stop().await.unwrap();
}
