//! `ottla produce` writes what fits a topic, and says what it has not written.

use serde_json::Value;

use super::shell::Shell;

/// Returns the values of a topic, which are numbers, in ascending order.
fn stored(shell: &Shell, topic: &str) -> Vec<u64> {
    let values = shell.ok(&format!("ottla consume {topic} --from earliest --until end | sort -n"));
    values.lines().map(|value| value.parse().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_line_is_named_and_the_report_is_exact() {
    let shell = Shell::start(&[]).await;
    shell.ok("ottla topic create large keyless -p 3 --config max.message.bytes=1000 --config cleanup.policy=compact");
    let write = |bad: &str| {
        let line = |n| if n == 300 { format!("{bad}\n") } else { format!("{n}:{n}\n") };
        shell.write("in", &(1..=600).map(line).collect::<String>());
    };
    write(&format!("k:{:0>2000}", 300));
    let (code, said) = shell.run("ottla produce large -k : -f in");
    let expected = "large: 299 records written\nnot written: everything from line 300 on\nerror: line 300 is refused";
    assert!(code == 1 && said.starts_with(expected) && said.contains("max.message.bytes"), "{said}");
    shell.ok("tail -n +300 in | ottla produce large -k : -z gzip");
    assert_eq!(stored(&shell, "large"), Vec::from_iter(1..=600));

    write("NULL:300");
    let said = shell.run("ottla produce keyless -k : --null-marker NULL -f in --json").1;
    assert!(said.contains("line 300 is refused") && said.contains("INVALID_RECORD"), "{said}");
    let rest = &serde_json::from_str::<Value>(&said).unwrap()["rest"];
    let gaps: Vec<[u64; 2]> = serde_json::from_value(rest["unwritten"].clone()).unwrap();
    let mut written = Vec::from_iter(1..rest["from_line"].as_u64().unwrap());
    written.retain(|line| !gaps.iter().any(|[first, last]| (first..=last).contains(&line)));
    assert_eq!(stored(&shell, "keyless"), written);
    assert_eq!(written[..299], Vec::from_iter(1..300));

    write("no separator");
    let (code, said) = shell.run("ottla produce large -k : -f in");
    assert!(code == 2 && said.contains("299 records written\nnot written: everything from line 300"), "{said}");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn records_that_fit_are_written_even_if_the_client_may_not_see_the_limit() {
    let shell = Shell::start(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
        ("message.max.bytes", "500"),
    ])
    .await;
    shell.write("t.yaml", "topics: [{name: t}]\nacls: [{principal: User:ANONYMOUS, topic: t, allow: [Read, Write]}]");
    shell.ok("ottla apply t.yaml && ! ottla config get --topic t");
    shell.ok("seq 500 | ottla produce t && seq 501 1000 | ottla produce t -z lz4 --acks 1");
    assert_eq!(shell.ok("ottla consume t --from earliest --until end"), shell.ok("seq 1000"));
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tombstone_is_refused_if_it_may_miss_its_key() {
    let shell = Shell::start(&[]).await;
    shell.ok("ottla topic create java rdkafka -p 3 --config cleanup.policy=compact && ottla topic create plain -p 3");
    let write = "seq -f '%g:value' 20 | ottla produce -k :";
    let erase = "seq -f '%g:NULL' 20 | ottla produce -k : --null-marker NULL";
    shell.ok(&format!("{write} java && {write} rdkafka --partitioner crc32 && {write} plain --partitioner crc32"));
    for topic in ["java", "plain"] {
        assert_eq!(shell.ok(&format!("{erase} {topic}")), format!("{topic}: 20 records written\n"));
    }

    let (code, said) = shell.run(&format!("{erase} rdkafka"));
    assert!(code == 2 && said.contains("0 records written") && said.contains("they fit --partitioner crc32"), "{said}");
    shell.fails(r#"echo '{"key": "1", "value": null}' | ottla produce rdkafka --from-json"#, "may miss its key");
    shell.write("custom", "partitioner.class=com.example.ByRegion");
    shell.fails(&format!("{erase} rdkafka --command-config custom"), "partitioner.class=com.example.ByRegion is not");
    let copy =
        "ottla consume java --from earliest --until end --json > saved && ottla produce plain --from-json -f saved";
    assert_eq!(shell.ok(&format!("{copy} --command-config custom")), "plain: 40 records written\n");
    shell.fails(&format!("{copy} --command-config custom --repartition"), "line 1: custom: partitioner.class=");
    shell.write("kcat", "partitioner=consistent_random");
    assert_eq!(shell.ok(&format!("{erase} rdkafka --command-config kcat")), "rdkafka: 20 records written\n");
    let places = shell.ok(r"ottla consume rdkafka --from earliest --until end -f '%p %k\n' | sort -u");
    assert_eq!(places.lines().count(), 20, "each key should be in one partition: {places}");

    assert!(!shell.ok(&format!("{erase} rdkafka --partition 0")).contains("warning"));
    for line in [format!("{erase} rdkafka --partitioner murmur2"), format!("{write} rdkafka")] {
        assert_eq!(shell.ok(&line).matches("of 20 sampled keys are not in the partitions").count(), 1, "{line}");
    }
    shell.fails(&format!("{erase} rdkafka"), "no --partitioner fits them all");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_may_not_read_the_keys_must_name_the_partitioner_of_its_tombstones() {
    let shell = Shell::start(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ])
    .await;
    let acls = "acls: [{principal: User:ANONYMOUS, topic: t, allow: [Write]}]";
    shell.write("t.yaml", &format!("topics: [{{name: t, partitions: 2}}]\n{acls}"));
    shell.ok("ottla apply t.yaml");
    assert_eq!(shell.ok("echo a:1 | ottla produce t -k :"), "t: 1 record written\n");
    shell.fails("echo a:NULL | ottla produce t -k : --null-marker NULL", "you may not read the topic");
    shell.ok("echo a:NULL | ottla produce t -k : --null-marker NULL --partitioner murmur2");
    shell.running.stop().await.unwrap();
}
