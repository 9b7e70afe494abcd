//! The pages that remove records say how many.

use kafka_protocol::messages::ConsumerGroupHeartbeatRequest;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_change_shows_the_records_that_it_removes_and_who_has_not_read_them() {
    let (_dir, running, console) = start(&[("offsets.topic.num.partitions", "1")]).await;
    write(&mut connect(&console).await, "orders", &[("1", "first"), ("2", "second")]).await;
    let seek = ["group", "seek", "<slow>", "orders", "--to-earliest"].map(str::to_owned);
    tools::queries::run(connect(&console).await, &seek).await.unwrap();
    let topic = [("topic", "orders")];
    let retention = [("type", "topic"), ("name", "orders"), ("key", "retention.bytes"), ("value", "0")];
    for (path, fields) in [("/delete-topic", &topic[..]), ("/empty-topic", &topic), ("/configure", &retention)] {
        let (_, page) = get(&console, request(path, fields, None)).await;
        let expected = ["would remove 2 records (", "group &lt;slow&gt; (2 records)", r#"class="danger""#];
        assert!(expected.iter().all(|text| page.contains(text)), "{path}: {page}");
    }
    let forced = [&retention[..], &[("force", "on")]].concat();
    let (_, preview) = get(&console, request("/configure", &forced, None)).await;
    assert!(preview.contains(r#"name="force" required"#) && !preview.contains(r#"name="force" value"#), "{preview}");
    let (status, page) = get(&console, form("/configure", &retention)).await;
    assert!(status == StatusCode::BAD_REQUEST && page.contains("not all read by group &lt;slow&gt;"), "{page}");
    assert!(send(&console, "/configure", &forced).await.contains("the new retention removes 2 records"));
    assert!(send(&console, "/delete-topic", &topic).await.contains("the deletion removes 2 records"));
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_runs_but_has_committed_nothing_has_read_nothing() {
    let (_dir, running, console) = start(&[("offsets.topic.num.partitions", "1")]).await;
    let mut cluster = connect(&console).await;
    write(&mut cluster, "orders", &[("1", "first")]).await;
    let seek = ["group", "seek", "done", "orders", "--to-latest"].map(str::to_owned);
    tools::queries::run(connect(&console).await, &seek).await.unwrap();
    let text = StrBytes::from_static_str;
    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text("new").into())
        .with_member_id(text("member"))
        .with_rebalance_timeout_ms(10_000)
        .with_subscribed_topic_names(Some(vec![text("orders").into()]))
        .with_topic_partitions(Some(vec![]));
    assert_eq!(cluster.call(&join).await.unwrap().error_code, 0);
    let retention = [("type", "topic"), ("name", "orders"), ("key", "retention.bytes"), ("value", "0")];
    let (status, page) = get(&console, form("/configure", &retention)).await;
    assert!(status == StatusCode::BAD_REQUEST && page.contains("not all read by group new;"), "{page}");
    running.stop().await.unwrap();
}
