//! What belongs to a mirror's topics: schemas, ACLs, dead letter queues and open transactions.

use model::{ErrorCode, PartitionIndex, ProducerId};
use tools::queries::Options;
use wire::txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};

use super::{Shell, mirrored};

const REGISTRY: [(&str, &str); 1] = [(config::REGISTRY_LISTENER, "127.0.0.1:0")];
const AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

/// Returns the command that registers a record with these fields under the subject `t-value`.
fn register(fields: &[&str]) -> String {
    let fields = Vec::from_iter(fields.iter().map(|name| format!(r#"{{"name":"{name}","type":"int","default":0}}"#)));
    let schema = format!(r#"{{"type":"record","name":"R","fields":[{}]}}"#, fields.join(","));
    format!("echo '{schema}' > s.avsc && ottla schema register t-value s.avsc")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_that_the_source_gets_after_the_promotion_is_unknown_until_it_is_imported() {
    let (source, here) = mirrored(&format!("ottla topic create t -p 1 && {}", register(&["a"])), &REGISTRY).await;
    here.ok("ottla mirror describe m --wait");
    assert!(here.run("ottla mirror promote m --topic t --dry-run").1.contains("promote m --topic _schemas"));
    assert!(here.ok("ottla mirror promote m --topic _schemas").contains("until you import it"));
    source.ok(&register(&["a", "b"]));
    source.ok(r#"echo '{"a":1,"b":2}' | ottla produce t --value-subject t-value"#);
    let own = here.ok(r#"echo '"int"' > own.avsc && ottla schema register own own.avsc"#);
    assert!(own.contains("id 1000002"), "{own}");

    let shown = here.ok("ottla mirror describe m --wait");
    let read = "ottla consume t --from earliest --until latest";
    assert!(!here.run(read).1.contains(r#""b":2"#));
    let (_, import) = shown.trim_end().split_once("; import them with: ").unwrap();
    here.ok(import);
    assert_eq!(here.ok(read), "{\"a\":1,\"b\":2}\n");
    assert!(here.ok(&register(&["a", "b", "c"])).contains("id 1000003"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ids_jump_after_the_failover_of_a_registry_without_schemas() {
    let (_source, here) = mirrored("ottla topic create _schemas -p 1 --config cleanup.policy=compact", &REGISTRY).await;
    here.ok("ottla mirror describe m --wait && ottla mirror failover m && ottla mirror delete m");
    assert!(here.ok(&register(&["a"])).contains("id 1000001"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_warns_of_ids_that_are_too_high_to_jump() {
    let setup = format!(
        "{} && ottla schema export | sed 's/\"id\": 1,/\"id\": 2147000000,/; s/t-value/high/' | ottla schema import -",
        register(&["a"])
    );
    let (_source, here) = mirrored(&setup, &REGISTRY).await;
    here.until("ottla mirror describe m", |shown| shown.contains("near the end of their range"));
    assert!(here.ok("ottla mirror promote m").contains("near the end of their range"));
    assert!(here.ok(&register(&["a", "b"])).contains("id 2147000001"));
}

#[tokio::test(flavor = "multi_thread")]
async fn acls_without_a_topic_are_copied_and_those_of_other_topics_are_named_with_denials_first() {
    let source = Shell::start(&AUTHORIZER).await;
    let here = Shell::start(&AUTHORIZER).await;
    let add = |permission: &str, user: &str, prefix: &str| {
        let on = format!("--topic {prefix} --resource-pattern-type prefixed --operation Write");
        source.ok(&format!("ottla acl add --{permission}-principal User:{user} {on}"));
    };
    source.ok("ottla topic create moved.t staying.t -p 1");
    here.ok("ottla topic create own.t -p 1");
    add("allow", "app", "com.example.");
    add("allow", "intruder", "own.");
    let create = format!("ottla mirror create m --from {} --acls --refresh 100ms", source.address());
    here.ok(&create);
    here.until("ottla mirror describe m", |shown| shown.contains("allows User:app the right Write on the prefix com."));
    assert!(!here.ok("ottla acl list").contains("User:app"));
    here.ok(&format!("{create} --replace --topics '.*'"));
    here.until("ottla acl list", |all| all.contains("User:app"));
    here.ok("ottla mirror describe m --wait && ottla mirror promote m --topic moved.t");

    add("deny", "late", "moved.");
    add("deny", "app", "com.example.");
    here.until("ottla mirror describe m", |shown| shown.contains("may be a fence"));
    for said in [here.ok("ottla mirror describe m"), here.ok("ottla mirror promote m")] {
        let denial = said.find("denies User:late the right Write on the prefix moved.").expect(&said);
        let allowance = said.find("allows User:intruder the right Write on the prefix own.").expect(&said);
        assert!(denial < allowance, "{said}");
    }
    let all = here.ok("ottla acl list");
    assert!(!all.contains("intruder") && !all.contains("DENY"), "{all}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_allowance_follows_a_copied_subject_unless_that_belongs_to_a_topic() {
    let source = Shell::start(&[AUTHORIZER[0], AUTHORIZER[1], REGISTRY[0]]).await;
    // The subjects are known even to a broker that serves no registry.
    let here = Shell::start(&AUTHORIZER).await;
    for (user, prefix, subject) in [("app", "com.", "com.example.Order"), ("hr", "hr.", "hr.salaries-value")] {
        source.ok(&register(&["a"]).replace("t-value", subject));
        let on = format!("--topic {prefix} --resource-pattern-type prefixed --operation Write");
        source.ok(&format!("ottla acl add --allow-principal User:{user} {on}"));
    }
    here.ok(&format!("ottla mirror create m --from {} --acls --refresh 100ms", source.address()));
    here.until("ottla acl list", |all| all.contains("User:app"));
    assert!(!here.ok("ottla acl list").contains("User:hr"));
    here.until("ottla mirror describe m", |shown| shown.contains("allows User:hr") && !shown.contains("User:app"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_that_leaves_the_schemas_behind_is_refused_where_a_registry_runs() {
    let (source, here) = (Shell::start(&REGISTRY).await, Shell::start(&REGISTRY).await);
    let create = |name: &str| format!("ottla mirror create {name} --from {}", source.address());
    source.ok("ottla topic create t u -p 1");
    here.ok(&format!("{} --topics u", create("early")));
    source.ok(&register(&["a"]));
    here.ok(&format!("{0} --topics u && {0} --topics u --replace --refresh 1s", create("early")));
    for options in ["", "--dry-run", "--replace"] {
        here.fails(&format!("{} --topics t {options}", create("m")), "`--topics _schemas`");
    }

    here.ok(&register(&["b"]));
    let (code, said) = here.run(&create("m"));
    assert!(code != 0 && said.contains("--without-schemas") && !said.contains("--topics"), "{said}");
    assert!(said.contains("`ottla topic copy`"), "{said}");
    here.ok(&format!("{} --topics t --without-schemas", create("m")));
    assert!(here.ok("ottla mirror describe m --wait").contains("--without-schemas"));
}

#[tokio::test(flavor = "multi_thread")]
async fn schemas_that_came_from_a_source_serve_its_later_mirrors_and_no_others() {
    let (source, here) = mirrored(&register(&["a"]), &REGISTRY).await;
    let stranger = Shell::start(&REGISTRY).await;
    stranger.ok(&register(&["b"]));
    let create = |from: &Shell| format!("ottla mirror create later --from {} --topics t --dry-run", from.address());
    for step in ["describe m --wait", "failover m", "delete m"] {
        here.ok(&format!("ottla mirror {step}"));
        here.ok(&create(&source));
        here.fails(&create(&stranger), "the source has schemas that the mirror will not copy");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_that_hides_its_schemas_counts_as_having_some() {
    let source = Shell::start(&[AUTHORIZER[0], ("allow.everyone.if.no.acl.found", "true")]).await;
    let here = Shell::start(&REGISTRY).await;
    source.ok("ottla acl add --allow-principal User:registry --topic _schemas --operation All");
    let create = format!("ottla mirror create m --from {} --dry-run", source.address());
    here.until(&format!("! {create}"), |said| said.contains("the source may have schemas"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_fails_for_a_config_that_is_refused_and_copies_none() {
    let source = Shell::start(&[]).await;
    let here = Shell::start(&[]).await;
    source.ok("ottla topic create refused taken -p 1 --config retention.ms=30d");
    here.ok("ottla rule set keep --topics refused --protected");
    here.ok(&format!("ottla mirror create m --from {} --refresh 100ms", source.address()));
    here.ok("ottla mirror describe m --wait");
    // With this refresh, the steward does not try the change before the dry run does.
    here.ok(&format!("ottla mirror create m --from {} --refresh 1h --replace", source.address()));
    here.until("ottla mirror promote m --dry-run", |_| true);
    source.ok("for t in refused taken; do ottla topic alter $t --config retention.ms=12345678; done");
    source.until("ottla topic describe taken", |shown| shown.contains("12345678"));

    here.fails("ottla mirror promote m --dry-run", "would wait: topic refused: ");
    here.ok("ottla mirror promote m --dry-run --topic taken");
    assert!(!here.ok("ottla topic describe taken").contains("12345678"));
    here.ok("ottla mirror promote m --topic taken");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_fails_for_offsets_that_cannot_be_committed_here() {
    let (source, here) = mirrored("ottla topic create t -p 1", &[("ottla.max.groups.per.broker", "1")]).await;
    here.ok("ottla topic create own -p 1 && ottla group seek first own --to-earliest");
    source.ok("ottla group seek second t --to-earliest");
    here.until("ottla mirror describe m || true", |shown| shown.contains("problem: group second"));
    here.fails("ottla mirror promote m --dry-run", "would wait: group second: ");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_of_some_topics_warns_of_their_dead_letter_queue() {
    let setup = "ottla topic create jobs other -p 1 && echo job | ottla produce jobs \
                 && ottla topic create dlq.jobs -p 1 --config errors.deadletterqueue.group.enable=true \
                 && ottla config set --group workers errors.deadletterqueue.topic.name=dlq.jobs \
                 && ottla group seek workers jobs --to-earliest --share";
    let (_source, here) = mirrored(setup, &[]).await;
    here.ok("ottla mirror describe m --wait");
    let advice = "`ottla mirror promote m --topic dlq.jobs`";
    for (topics, warns) in [("--topic jobs", true), ("--topic other", false), ("--topic '*jobs'", false), ("", false)] {
        let said = here.ok(&format!("ottla mirror promote m --dry-run {topics}"));
        assert_eq!(said.contains(advice), warns, "{topics}: {said}");
    }
    assert!(here.ok("ottla mirror promote m --topic jobs").contains(advice));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_in_a_running_copy_is_not_aborted_here() {
    let options = |shell: &Shell| Options { bootstrap_server: vec![shell.address()], ..Options::default() };
    let (source, here) = mirrored("ottla topic create payments -p 1", &[]).await;
    here.ok("ottla mirror describe m --wait");
    crate::json::begin_transaction(&options(&source)).await;
    here.until("ottla cluster health || true", |shown| shown.contains("a mirror has copied an old transaction"));
    assert!(!here.run("ottla cluster health").1.contains("txn abort"));
    assert!(here.ok("ottla txn hanging --json 2>/dev/null").replace([' ', '\n'], "").contains(r#""producers":[]"#));
    here.fails("ottla txn abort payments 0 --start-offset 0 --dry-run", "only its source can end it");
    here.fails("ottla txn abort payments 0 --start-offset 0", "only its source can end it");

    // Apache Kafka's tool sends this request.
    let listed: serde_json::Value = serde_json::from_str(&here.ok("ottla txn producers payments --json")).unwrap();
    let producer_id = ProducerId(listed["producers"][0]["producer_id"].as_i64().unwrap());
    let partition_indexes = vec![PartitionIndex(0)];
    let topics = vec![WritableTxnMarkerTopic { name: "payments".into(), partition_indexes, ..Default::default() }];
    let markers = vec![WritableTxnMarker { producer_id, topics, ..Default::default() }];
    let mut cluster = tools::queries::connect(&options(&here)).await.unwrap();
    let response = cluster.call(&WriteTxnMarkersRequest { markers, ..Default::default() }).await.unwrap();
    assert_eq!(response.markers[0].topics[0].partitions[0].error_code, ErrorCode::PolicyViolation.code());

    source.ok("ottla txn terminate copier");
    here.until("ottla cluster health || true", |shown| !shown.contains("old transaction"));
}
