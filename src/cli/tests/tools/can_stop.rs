//! `ottla broker can-stop`.

use super::shell::Shell;

#[tokio::test(flavor = "multi_thread")]
async fn a_node_may_stop_only_while_the_others_can_stand_in() {
    let shell = Shell::start(&[]).await;
    shell.write(
        "test",
        r#"cannot() {
            text=$1; shift; code=0
            ottla broker can-stop "$@" > said || code=$?
            cat said; test $code = 1; grep -q "$text" said
        }
        coproc ottla run --nodes 3 --override offsets.topic.num.partitions=1 --control
        read -r cluster <&"${COPROC[0]}"
        KAFKA_BOOTSTRAP_SERVERS=$(sed 's/.*"bootstrap_servers":"\([^"]*\)".*/\1/' <<< "$cluster")
        ottla topic create wide
        ottla group seek billing wide --to-earliest
        until ottla broker can-stop 1; do test $SECONDS -lt 60; done
        cannot 'quorum: needs 2 of the voters 1,2,3, and 1 would be left' 1 2
        grep -q 'could not commit: billing' said
        echo 'topics: [{name: single, partitions: 3, replication_factor: 1}]' | ottla apply - 2>&1 | grep 'default of 3: single'
        until ottla topic describe single; do test $SECONDS -lt 90; done
        cannot 'topic single: partition .: would be offline' 1
        ottla broker can-stop 1 --ignore-topic 's*'
        ottla broker can-stop 9 2>&1 | grep 'there is no node 9'
        # The ISRs still list a broker that has only just died.
        echo 'kill 3' >&"${COPROC[1]}"
        read -r cluster <&"${COPROC[0]}"
        cannot 'topic wide: partition 0: would reject acks=all' 1 --timeout 6s
        grep -q '^quorum: ' said"#,
    );
    shell.ok("bash -e test");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn what_the_login_may_not_see_is_a_reason_not_to_stop() {
    let shell = Shell::start(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ])
    .await;
    shell.ok("echo x | ottla produce hidden && ottla acl add --allow-principal User:other --topic hidden");
    shell.until("ottla topic list", |it| !it.contains("hidden"));
    shell.fails("ottla broker can-stop 1", "it has 1 topic that this login may not describe");
    shell.ok(
        "echo x | ottla produce shown && ottla acl add --allow-principal User:other --cluster --operation Describe",
    );
    shell.until("ottla broker can-stop 1 || true", |it| it.contains("quorum: cannot be checked"));
    let said = shell.ok("! ottla broker can-stop 1");
    assert!(said.contains("broker 1: cannot be checked: reading its log directories needs Describe"), "{said}");
    assert!(!said.contains("would be offline"), "{said}");
    shell.running.stop().await.unwrap();
}
