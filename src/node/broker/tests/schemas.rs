//! The schema registry through the loss of a broker's disks, and a change of the inter-broker listener.

use host::troubles::Trouble;
use kafka_protocol::messages::DescribeClusterRequest;
use model::ErrorCode;
use model::batch::BatchBuilder;
use wire::own_fields::{self, RegistryAnswer, RegistryCall};

use crate::lab::{Lab, SECOND, produce};

const SETTINGS: &str = "ottla.schema.registry.listener=:8081\noffsets.topic.replication.factor=1";

/// Returns the body of the answer.
fn call(lab: &Lab, broker: i32, method: &str, target: &str, body: &str) -> String {
    let (method, target, body) = (method.to_owned(), target.to_owned(), body.to_owned().into());
    let call = RegistryCall { method, target, body, ..RegistryCall::default() };
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(&call));
    let pending = lab.send(broker, 1, &request);
    lab.within(25 * SECOND, "the registry answers", || pending.lock().is_some());
    let answer: RegistryAnswer = own_fields::get(&pending.lock().take().unwrap().unknown_tagged_fields).unwrap();
    String::from_utf8_lossy(&answer.body).into_owned()
}

/// Registers a primitive type under its own name.
fn register(lab: &Lab, broker: i32, kind: &str) -> String {
    call(lab, broker, "POST", &format!("/subjects/{kind}/versions"), &format!(r#"{{"schema":"\"{kind}\""}}"#))
}

#[track_caller]
fn assert_has(answer: &str, part: &str) {
    assert!(answer.contains(part), "expected {part} in {answer}");
}

/// Gives a broker new disks after it has been down for this many seconds.
fn replace_disks(lab: &Lab, broker: i32, seconds: u32) {
    lab.wipe(broker);
    lab.world.run_for(seconds * SECOND);
    lab.restart(broker);
    lab.world.run_for(30 * SECOND);
}

#[test]
fn among_three_brokers_the_schemas_outlive_a_lost_disk_whatever_the_offsets_topic_gets() {
    let lab = Lab::with(&[4], SETTINGS);
    assert_has(&register(&lab, 1, "int"), r#""id":1"#);
    let (leader, isr) = lab.leader_and_isr(1, "_schemas");
    assert_eq!(isr, [1, 2, 3]);
    replace_disks(&lab, leader, 1);
    assert_has(&register(&lab, leader, "long"), r#""id":2"#);
}

#[test]
fn a_broker_that_is_cut_off_serves_what_it_has_and_fails_other_requests_soon() {
    let lab = Lab::with(&[4, 5, 6], SETTINGS);
    lab.create("t", 1, &[1, 2, 3], &[]);
    assert_has(&register(&lab, 1, "int"), r#""id":1"#);
    assert_has(&call(&lab, 1, "GET", "/subjects", ""), "int");
    lab.cut(&[1], &[2, 3, 4, 5, 6]);
    let since = lab.world.elapsed();
    assert_has(&register(&lab, 1, "long"), "error_code");
    assert_has(&register(&lab, 1, "long"), "is cut off");
    assert_has(&call(&lab, 1, "GET", "/schemas/ids/1", ""), "int");
    assert!(lab.world.elapsed() - since < 6 * SECOND);
}

#[test]
fn an_emptied_topic_leaves_the_registry_reading_until_its_mode_is_set() {
    // After ten minutes without a leader, a broker reads the topic anew in any case.
    for (seconds, mode) in [(1, "IMPORT"), (seed::short_or_long(1, 660), "READWRITE")] {
        let lab = Lab::with(&[4], SETTINGS);
        lab.create("_schemas", 1, &[1], &[("cleanup.policy", "compact")]);
        assert_has(&register(&lab, 2, "int"), r#""id":1"#);
        assert_has(&call(&lab, 3, "GET", "/subjects", ""), "int");
        replace_disks(&lab, 1, seconds);
        for broker in [1, 2, 3] {
            assert_has(&register(&lab, broker, "long"), "_schemas has lost its schemas");
            assert_has(&register(&lab, broker, "int"), r#""id":1"#);
            assert_has(&call(&lab, broker, "GET", "/schemas/ids/1", ""), "int");
        }
        assert_eq!(lab.troubles(2, Trouble::SchemasLost), ["_schemas"]);

        assert_has(&call(&lab, 2, "PUT", "/mode", &format!(r#"{{"mode":"{mode}"}}"#)), mode);
        for broker in [1, 2, 3] {
            assert_eq!(call(&lab, broker, "GET", "/subjects", ""), "[]");
            lab.within(5 * SECOND, "the trouble ends", || lab.troubles(broker, Trouble::SchemasLost).is_empty());
        }
        assert_has(&register(&lab, 3, "long"), if mode == "IMPORT" { "needs an id" } else { r#""id":2"# });
    }
}

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// Starts a cluster in which broker 1 has the only replica of `_schemas`, and is the first to name a new inter-broker
/// listener.
fn amid_a_listener_change(with_authorizer: &[i32]) -> Lab {
    let mut lab = Lab::with(&[4], SETTINGS);
    for id in [1, 2, 3] {
        let mut changes = vec![
            ("listeners", "PLAINTEXT://:9092,INTERNAL://:9094"),
            ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT"),
            ("inter.broker.listener.name", if id == 1 { "INTERNAL" } else { "PLAINTEXT" }),
        ];
        if with_authorizer.contains(&id) {
            changes.extend([("authorizer.class.name", AUTHORIZER), ("super.users", "User:ANONYMOUS")]);
        }
        lab.restart_with(id, &changes);
        lab.world.run_for(3 * SECOND);
    }
    lab.create("_schemas", 1, &[1], &[("cleanup.policy", "compact")]);
    lab
}

#[test]
fn schemas_are_registered_and_keep_their_ids_while_the_inter_broker_listener_changes() {
    let lab = amid_a_listener_change(&[]);
    assert_has(&register(&lab, 2, "int"), r#""id":1"#);
    assert_has(&call(&lab, 3, "GET", "/subjects", ""), "int");
    replace_disks(&lab, 1, 1);
    assert_has(&register(&lab, 1, "long"), "_schemas has lost its schemas");
}

#[test]
fn with_an_authorizer_on_either_broker_the_error_names_the_differing_listeners() {
    for with_authorizer in [1, 2] {
        let lab = amid_a_listener_change(&[with_authorizer]);
        assert_has(&register(&lab, 2, "int"), "has the inter-broker listener INTERNAL, and this broker has PLAINTEXT");
        assert_has(&register(&lab, 1, "long"), r#""id":1"#);
    }
}

#[test]
fn a_leader_that_has_started_on_an_emptied_topic_refuses_no_valid_record_for_good() {
    let lab = Lab::with(&[4], SETTINGS);
    lab.create("_schemas", 1, &[1], &[("cleanup.policy", "compact")]);
    assert_has(&call(&lab, 2, "POST", "/subjects/t-value/versions", r#"{"schema":"\"int\""}"#), r#""id":1"#);
    // Broker 2 has only passed the registration on. This makes it read the schema.
    assert_has(&call(&lab, 2, "GET", "/subjects", ""), "t-value");
    replace_disks(&lab, 1, 1);
    lab.create("t", 1, &[1], &[("confluent.value.schema.validation", "true")]);
    let write = |schema_id: u8| {
        let mut batch = BatchBuilder::new(Default::default());
        batch.append(None, Some(&[0, 0, 0, 0, schema_id, 0]), &[], model::Timestamp(1_800_000_000_000));
        let response = lab.call(1, 9, &produce("t", [0], 1, &batch.build().unwrap()));
        ErrorCode::from_code(response.responses[0].partition_responses[0].error_code).unwrap()
    };
    assert_eq!([1, 2].map(write), [ErrorCode::None, ErrorCode::InvalidRecord]);

    assert_has(&call(&lab, 2, "PUT", "/mode", r#"{"mode":"IMPORT"}"#), "IMPORT");
    lab.world.run_for(SECOND);
    assert_eq!(write(1), ErrorCode::NotEnoughReplicas);
    let version = r#"{"schema":"\"int\"","id":1,"version":1}"#;
    assert_has(&call(&lab, 2, "POST", "/subjects/t-value/versions", version), r#""id":1"#);
    assert_has(&call(&lab, 2, "PUT", "/mode", r#"{"mode":"READWRITE"}"#), "READWRITE");
    assert_eq!([1, 2].map(write), [ErrorCode::None, ErrorCode::InvalidRecord]);
}
