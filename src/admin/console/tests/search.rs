//! The conditions of a search, and its export.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn what_the_list_shows_is_found_and_exported() {
    let (_dir, running, console) = start(&[]).await;
    let cluster = &mut connect(&console).await;
    write(cluster, "orders", &[("a", "null"), ("b", r#"{"customer": {"id": 7}}"#)]).await;
    put(cluster, "orders", [Some(b"a"), None], &[("trace", "<t>")]).await;
    put(cluster, "orders", [Some(&48_213i32.to_be_bytes()), Some(&2.5f64.to_be_bytes())], &[("trace", "u")]).await;
    let cases: [(&str, &[i64]); 14] = [
        ("text=null", &[0]),
        ("text=<t>", &[2]),
        ("text=trace=u", &[3]),
        ("text=bc 55", &[3]),
        ("text=61", &[]),
        ("text=\"id\":7", &[1]),
        ("text=2.5&value-as=float", &[3]),
        ("key=48213&key-as=int", &[3]),
        ("key=00 00 bc 55", &[3]),
        ("header=trace", &[2, 3]),
        ("header=trace=t", &[]),
        ("header=trace&key=a", &[2]),
        ("field=customer.id=7", &[1]),
        ("key=a&before=2", &[0]),
    ];
    for (query, offsets) in cases {
        let pairs = query.split('&').map(|pair| pair.split_once('=').unwrap());
        let parameters: Vec<_> = pairs.chain([("topic", "orders")]).collect();
        let (_, page) = get(&console, request("/records", &parameters, None)).await;
        let listed: Vec<i64> = (0..4).filter(|offset| page.contains(&format!("offset={offset}"))).collect();
        assert_eq!(listed, offsets, "{query}");
        let lines = exported(&console, &parameters).await;
        assert_eq!(Vec::from_iter(lines.iter().map(|line| line["offset"].as_i64().unwrap())), offsets, "{query}");
    }
    let (_, page) = get(&console, request("/records", &[("topic", "orders"), ("key-as", "int")], None)).await;
    for part in ["<code>48213<", "trace=<strong>&lt;t&gt;", "\"mark\">tombstone<", ">null<"] {
        assert_eq!(page.matches(part).count(), 1, "{part}: {page}");
    }
    for (path, mistake) in [("/records", ("field", "id>7")), ("/tail", ("key-as", "long"))] {
        let (status, page) = get(&console, request(path, &[("topic", "orders"), mistake], None)).await;
        assert!(status == StatusCode::BAD_REQUEST && page.contains("it must be") && page.contains("Key as"), "{page}");
    }
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_that_lacks_records_says_so() {
    let (_dir, running, console) = start(&[]).await;
    let cluster = &mut connect(&console).await;
    write(cluster, "orders", &[("a", "")]).await;
    let mut batch = BatchBuilder::new(BatchSettings::default());
    (0..10_000).for_each(|_| batch.append(None, None, &[], host::clock::now()));
    append(cluster, "orders", 0, batch.build().unwrap(), None).await;
    for (before, name) in [("", "orders-partial.jsonl"), ("1", "orders.jsonl")] {
        let parameters = [("topic", "orders"), ("before", before), ("download", "on")];
        let (_, page) = get(&console, request("/export", &parameters[..2], None)).await;
        assert_eq!(page.contains("Older records are left out"), before.is_empty(), "{page}");
        let file = console.page(request("/export", &parameters, None)).await.unwrap();
        assert!(file.headers[0].1.contains(name), "{:?}", file.headers);
    }
    running.stop().await.unwrap();
}
