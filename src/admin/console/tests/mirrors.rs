//! The Mirrors pages.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn mirrors_are_in_the_navigation_only_if_there_is_one() {
    let (_dir, running, console) = start(&[]).await;
    let console = console.with_mirrors(running.has_mirrors());
    let (status, page) = get(&console, request("/mirrors", &[], None)).await;
    assert!(status == StatusCode::OK && page.contains("No mirror") && !page.contains("href=\"/mirrors\""), "{page}");
    let console = console.with_mirrors(Arc::new(|| true));
    let (status, page) = get(&console, request("/mirror", &[("name", "absent")], None)).await;
    assert!(status == StatusCode::NOT_FOUND && page.contains("href=\"/mirrors\""), "{page}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn mirrors_need_describe_on_the_cluster() {
    let (_dir, running, console) = start(&SECURED).await;
    assert_eq!(get(&console, request("/mirrors", &[], Some("secret"))).await.0, StatusCode::FORBIDDEN);
    running.stop().await.unwrap();
}
