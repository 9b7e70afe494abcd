//! Client quotas, including the controller mutation quota.

use expect_test::expect;
use quotas::Strictness;

use super::kit::*;
use crate::*;

type Parts = &'static [(&'static str, Option<&'static str>)];
type Quotas<'a> = &'a [(&'a str, Option<f64>)];

fn alter(script: &mut Script, title: &str, alterations: &[(Parts, Quotas<'_>)]) {
    let alteration = |(entity, quotas): &(Parts, Quotas<'_>)| QuotaAlteration {
        entity: entity.iter().map(|(kind, name)| ((*kind).to_owned(), name.map(str::to_owned))).collect(),
        quotas: quotas.iter().map(|(key, value)| ((*key).to_owned(), *value)).collect(),
    };
    let request = AlterClientQuotas {
        alterations: alterations.iter().map(alteration).collect(),
        unknown_hosts: ["nowhere".to_owned()].into(),
        validate_only: false,
    };
    send(script, title, Event::AlterClientQuotas(request));
}

#[test]
fn only_changed_quotas_are_written() {
    let mut script = old_cluster(1, 29);
    let app: Parts = &[("user", Some("alice")), ("client-id", None)];
    alter(&mut script, "set", &[(app, &[("producer_byte_rate", Some(5.0)), ("request_percentage", Some(0.5))])]);
    alter(&mut script, "change", &[(app, &[("producer_byte_rate", Some(5.0)), ("request_percentage", Some(1.0))])]);
    alter(&mut script, "remove", &[(app, &[("producer_byte_rate", None), ("consumer_byte_rate", None)])]);
    expect![[r#"
        > set
        + ClientQuotaRecord { entity: [EntityData { entity_type: "client-id" }, EntityData { entity_type: "user", entity_name: "alice" }], key: "producer_byte_rate", value: 5.0 }
        + ClientQuotaRecord { entity: [EntityData { entity_type: "client-id" }, EntityData { entity_type: "user", entity_name: "alice" }], key: "request_percentage", value: 0.5 }
        < Reply { to: Token(7), body: AlterClientQuotas([({"client-id": None, "user": "alice"}, Ok(()))]) }
        > change
        + ClientQuotaRecord { entity: [EntityData { entity_type: "client-id" }, EntityData { entity_type: "user", entity_name: "alice" }], key: "request_percentage", value: 1.0 }
        < Reply { to: Token(7), body: AlterClientQuotas([({"client-id": None, "user": "alice"}, Ok(()))]) }
        > remove
        + ClientQuotaRecord { entity: [EntityData { entity_type: "client-id" }, EntityData { entity_type: "user", entity_name: "alice" }], key: "producer_byte_rate", remove: true }
        < Reply { to: Token(7), body: AlterClientQuotas([({"client-id": None, "user": "alice"}, Ok(()))]) }
    "#]].assert_eq(&script.text());
}

#[test]
fn invalid_quotas_are_rejected() {
    let mut script = old_cluster(1, 29);
    let quota = |key, value| [(key, Some(value))];
    let rate = quota("producer_byte_rate", 5.0);
    let connections = quota("connection_creation_rate", 5.0);
    let alice: Parts = &[("user", Some("alice"))];
    for (entity, quotas) in [
        (&[] as Parts, &rate),
        (&[("group", Some("a"))], &rate),
        (&[("user", Some(""))], &rate),
        (&[("ip", Some("1.2.3.4")), ("user", Some("a"))], &connections),
        (&[("ip", Some("nowhere"))], &connections),
        (&[("ip", None)], &rate),
        (alice, &connections),
        (alice, &quota("producer_byte_rate", 0.0)),
        (alice, &quota("producer_byte_rate", 0.5)),
        (alice, &quota("producer_byte_rate", 1e19)),
        (&[("ip", None)], &quota("connection_creation_rate", 3e9)),
    ] {
        alter(&mut script, "alter", &[(entity, quotas)]);
    }
    // As in Kafka, a duplicate entity gets an error, but its first alteration still takes effect.
    alter(&mut script, "duplicate entity", &[(alice, &rate), (alice, &rate)]);
    expect![[r#"
        > alter
        < Reply { to: Token(7), body: AlterClientQuotas([({}, Err(INVALID_REQUEST "Invalid empty client quota entity"))]) }
        > alter
        < Reply { to: Token(7), body: AlterClientQuotas([({"group": "a"}, Err(INVALID_REQUEST "Unhandled client quota entity type: group"))]) }
        > alter
        < Reply { to: Token(7), body: AlterClientQuotas([({"user": ""}, Err(INVALID_REQUEST "Empty user not supported"))]) }
        > alter
        < Reply { to: Token(7), body: AlterClientQuotas([({"ip": "1.2.3.4", "user": "a"}, Err(INVALID_REQUEST "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId"))]) }
        > alter
        < Reply { to: Token(7), body: AlterClientQuotas([({"ip": "nowhere"}, Err(INVALID_REQUEST "nowhere is not a valid IP or resolvable host."))]) }
        > alter
        < Reply { to: Token(7), body: AlterClientQuotas([({"ip": None}, Err(INVALID_REQUEST "Invalid configuration key producer_byte_rate"))]) }
        > alter
        < Reply { to: Token(7), body: AlterClientQuotas([({"user": "alice"}, Err(INVALID_REQUEST "Invalid configuration key connection_creation_rate"))]) }
        > alter
        < Reply { to: Token(7), body: AlterClientQuotas([({"user": "alice"}, Err(INVALID_REQUEST "Quota producer_byte_rate must be greater than 0"))]) }
        > alter
        < Reply { to: Token(7), body: AlterClientQuotas([({"user": "alice"}, Err(INVALID_REQUEST "producer_byte_rate cannot be a fractional value."))]) }
        > alter
        < Reply { to: Token(7), body: AlterClientQuotas([({"user": "alice"}, Err(INVALID_REQUEST "Proposed value for producer_byte_rate is too large for a LONG."))]) }
        > alter
        < Reply { to: Token(7), body: AlterClientQuotas([({"ip": None}, Err(INVALID_REQUEST "Proposed value for connection_creation_rate is too large for an INT."))]) }
        > duplicate entity
        + ClientQuotaRecord { entity: [EntityData { entity_type: "user", entity_name: "alice" }], key: "producer_byte_rate", value: 5.0 }
        < Reply { to: Token(7), body: AlterClientQuotas([({"user": "alice"}, Err(INVALID_REQUEST "Ignoring duplicate entity ClientQuotaEntity(entries={user=alice})"))]) }
    "#]].assert_eq(&script.text());
}

#[test]
fn a_quota_that_is_not_finite_is_rejected() {
    for (key, value) in [("producer_byte_rate", f64::NAN), ("request_percentage", f64::INFINITY)] {
        let mut script = old_cluster(1, 29);
        alter(&mut script, "set", &[(&[("user", Some("alice"))], &[(key, Some(value))])]);
        let text = script.text();
        assert!(text.contains("must be a finite number") && !text.contains("ClientQuotaRecord"), "{text}");
    }
}

#[test]
fn the_mutation_quota_throttles_partition_creation_and_deletion() {
    let mut script = old_cluster(1, 29);
    alter(&mut script, "set", &[(&[("user", Some("alice"))], &[("controller_mutation_rate", Some(1.0))])]);
    let limited = |user: &str, strictness, event| {
        let client = LimitedClient { user: user.to_owned(), client_id: "app".to_owned(), strictness };
        Event::Limited(client, Box::new(event))
    };
    let create = |n: u8, partitions| create(vec![topic(&format!("topic-{n}"), n, partitions, 1)]);
    let mut responses = Vec::new();
    let mut send = |user, strictness, event| {
        let step = script.shard.on_event(script.now, Request { to: Token(0), event: limited(user, strictness, event) });
        let mut effects = step.effects;
        effects.extend(script.shard.on_committed(script.shard.next_offset()));
        let [Effect::Reply { body: Reply::Limited { reply, throttle_ms }, .. }] = &effects[..] else { panic!() };
        let result = match &**reply {
            Reply::CreateTopics(Ok(topics)) => topics[0].result.as_ref().map(drop).map_err(Clone::clone),
            Reply::DeleteTopics(Ok(topics)) => topics[0].result.clone(),
            Reply::CreatePartitions(topics) => topics[0].1.clone(),
            _ => panic!(),
        };
        responses.push(format!("{result:?}, throttled for {throttle_ms} ms"));
    };
    use Strictness::{Permissive, Strict};
    send("alice", Strict, create(1, 13));
    send("alice", Strict, create(2, 1));
    send(
        "alice",
        Strict,
        Event::CreatePartitions(CreatePartitions {
            topics: vec![NewPartitions { topic: "topic-1".into(), count: 14, assignments: None }],
            validate_only: false,
            seed: 0,
        }),
    );
    let delete = || {
        let topic = TopicRef { name: Some("topic-1".into()), id: model::TopicId::ZERO };
        Event::DeleteTopics(DeleteTopics { topics: vec![topic] })
    };
    send("alice", Strict, delete());
    send("alice", Permissive, delete());
    send("bob", Strict, create(3, 100));
    expect![[r#"
        Ok(()), throttled for 0 ms
        Err(THROTTLING_QUOTA_EXCEEDED "The throttling quota has been exceeded."), throttled for 2000 ms
        Err(THROTTLING_QUOTA_EXCEEDED "The throttling quota has been exceeded."), throttled for 2000 ms
        Err(THROTTLING_QUOTA_EXCEEDED "The throttling quota has been exceeded."), throttled for 2000 ms
        Ok(()), throttled for 15000 ms
        Ok(()), throttled for 0 ms"#]]
    .assert_eq(&responses.join("\n"));
}
