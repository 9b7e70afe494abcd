//! The pages that remove records say how many.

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
    assert!(send(&console, "/delete-topic", &topic).await.contains("the deletion removes 2 records"));
    running.stop().await.unwrap();
}
