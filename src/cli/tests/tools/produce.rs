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
