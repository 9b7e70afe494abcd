//! The rates of brokers and partitions, and who may see them.

use tools::queries::{TrafficScope, traffic};

use super::users::as_user;
use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn users_see_the_traffic_of_what_they_may_describe() {
    let (_dir, running, console) = start(&SECURED).await;
    let mut root = connect_as(&console, "root").await;
    write(&mut root, "orders", &[("1", &"x".repeat(10_000))]).await;
    write(&mut root, "payroll", &[("1", &"x".repeat(10_000))]).await;
    let allow = async |resource| {
        let acl = [("principal", "User:alice"), ("operation", "Describe"), ("resource", resource)];
        assert_eq!(as_user(&console, "root", form("/allow", &acl)).await.0, StatusCode::OK);
    };
    let shows_rates = async |path| {
        let (_, page) = as_user(&console, "alice", request(path, &[("name", "orders")], None)).await;
        let row = page.rsplit("<tr").next().unwrap();
        assert_eq!((row.matches("B/s<").count(), row.matches(">0 B/s<").count()), (2, 1), "{row}");
    };
    let mut alice = connect_as(&console, "alice").await;
    let orders = ("orders".to_owned(), 0);

    allow("topic:orders").await;
    let seen = traffic(&mut alice, TrafficScope::All).await.unwrap();
    assert!(seen.partitions.keys().eq([&orders]) && seen.brokers.is_empty() && seen.producers.is_empty(), "{seen:?}");
    shows_rates("/topic").await;

    allow("cluster").await;
    let seen = traffic(&mut alice, TrafficScope::All).await.unwrap();
    assert!(!format!("{seen:?}").contains("payroll"), "{seen:?}");
    assert!(seen.brokers[&1].bytes_in > seen.partitions[&orders].on_leader.bytes_in, "{seen:?}");
    assert!(seen.producers[0].principal == "User:root" && seen.producers[0].topics == ["orders"], "{seen:?}");
    let hidden = traffic(&mut alice, TrafficScope::Topic("payroll")).await.unwrap();
    assert!(hidden.partitions.is_empty() && hidden.producers.is_empty(), "{hidden:?}");
    shows_rates("/").await;

    assert!(seen.consumers.is_empty(), "{seen:?}");
    for topic in ["orders", "payroll"] {
        as_user(&console, "root", request("/records", &[("topic", topic)], None)).await;
    }
    let seen = traffic(&mut alice, TrafficScope::All).await.unwrap();
    assert!(seen.consumers[0].principal == "User:root" && seen.consumers[0].topics == ["orders"], "{seen:?}");
    assert!(traffic(&mut alice, TrafficScope::Topic("payroll")).await.unwrap().consumers.is_empty());
    running.stop().await.unwrap();
}
