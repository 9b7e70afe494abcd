//! AlterClientQuotas and DescribeClientQuotas.

use anyhow::Result;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use kafka_protocol::protocol::StrBytes;

use super::client::Client;

/// A quota entity: pairs of entity type and name, where `None` is the default entity.
type Entity = &'static [(&'static str, Option<&'static str>)];
/// Keys and values; `None` removes a quota.
type Quotas = &'static [(&'static str, Option<f64>)];
/// The components of a DescribeClientQuotas filter: entity type, match type and name.
type Filter = &'static [(&'static str, i8, Option<&'static str>)];

const ALICE: Entity = &[("user", Some("alice"))];
/// The default `ip` entity.
const ANY_ADDRESS: Entity = &[("ip", None)];

const ALTERATIONS: &[(&str, &[(Entity, Quotas)])] = &[
    ("nothing", &[]),
    ("no quota", &[(ALICE, &[])]),
    (
        "users and client ids",
        &[
            (ALICE, &[("producer_byte_rate", Some(1e9)), ("consumer_byte_rate", Some(2e9))]),
            (&[("user", Some("alice")), ("client-id", Some("app"))], &[("request_percentage", Some(250.5))]),
            (&[("client-id", None), ("user", Some("alice"))], &[("controller_mutation_rate", Some(1e6))]),
            (&[("user", None), ("client-id", Some("app"))], &[("producer_byte_rate", Some(1e9))]),
            (&[("user", None)], &[("consumer_byte_rate", Some(1e9))]),
            (&[("client-id", Some("app"))], &[("consumer_byte_rate", Some(1e9))]),
            (&[("client-id", None)], &[("consumer_byte_rate", Some(1e9))]),
        ],
    ),
    (
        "addresses",
        &[
            (&[("ip", Some("10.1.2.3"))], &[("connection_creation_rate", Some(1e6))]),
            (&[("ip", Some("localhost"))], &[("connection_creation_rate", Some(1e6))]),
            (ANY_ADDRESS, &[("connection_creation_rate", Some(1e6))]),
        ],
    ),
    ("a change", &[(ALICE, &[("producer_byte_rate", Some(3e9)), ("consumer_byte_rate", None)])]),
    ("an entity twice", &[(ALICE, &[("producer_byte_rate", Some(4e9))]), (ALICE, &[("producer_byte_rate", None)])]),
    ("a key twice", &[(ALICE, &[("producer_byte_rate", Some(4e9)), ("producer_byte_rate", None)])]),
    ("a type twice", &[(&[("user", Some("bob")), ("user", Some("carol"))], &[("producer_byte_rate", Some(4e9))])]),
    ("no entity", &[(&[], &[("producer_byte_rate", Some(1.0))])]),
    ("an unknown type", &[(&[("group", Some("a"))], &[("producer_byte_rate", Some(1.0))])]),
    ("an empty name", &[(&[("user", Some(""))], &[("producer_byte_rate", Some(1.0))])]),
    ("an address and a user", &[(&[("ip", None), ("user", None)], &[("connection_creation_rate", Some(1.0))])]),
    ("an unknown host", &[(&[("ip", Some("no such host"))], &[("connection_creation_rate", Some(1.0))])]),
    ("a client quota for an address", &[(ANY_ADDRESS, &[("producer_byte_rate", Some(1.0))])]),
    ("an IP quota for a user", &[(ALICE, &[("connection_creation_rate", Some(1.0))])]),
    ("an unknown key", &[(ALICE, &[("byte_rate", Some(1.0))])]),
    ("an unknown key removed", &[(ALICE, &[("byte_rate", None)])]),
    ("zero", &[(ALICE, &[("producer_byte_rate", Some(0.0))])]),
    ("negative", &[(ALICE, &[("request_percentage", Some(-1.0))])]),
    ("a fraction", &[(ALICE, &[("producer_byte_rate", Some(1.5))])]),
    ("too large for a long", &[(ALICE, &[("producer_byte_rate", Some(1e19))])]),
    ("too large for an int", &[(ANY_ADDRESS, &[("connection_creation_rate", Some(3e9))])]),
];

const FILTERS: &[(&str, Filter)] = &[
    ("all", &[]),
    ("a user", &[("user", 0, Some("alice"))]),
    ("the default user", &[("user", 1, None)]),
    ("any user", &[("user", 2, None)]),
    ("a user and any client id", &[("user", 0, Some("alice")), ("client-id", 2, None)]),
    ("addresses", &[("ip", 2, None)]),
    ("an address", &[("ip", 0, Some("10.1.2.3"))]),
    ("an unknown user", &[("user", 0, Some("nobody"))]),
    ("an empty type", &[("", 0, Some("a"))]),
    ("an unknown type", &[("group", 0, Some("a"))]),
    ("a type twice", &[("user", 1, None), ("user", 2, None)]),
    ("an address and a user", &[("user", 1, None), ("ip", 2, None)]),
    ("an exact match without a name", &[("user", 0, None)]),
    ("a default match with a name", &[("user", 1, Some("a"))]),
    ("a wildcard match with a name", &[("user", 2, Some("a"))]),
    ("an unknown match type", &[("user", 3, None)]),
];

pub fn run(client: &mut Client) -> Result<()> {
    describe(client)?;
    for (label, alterations) in ALTERATIONS {
        for (version, validate_only) in [(0, true), (1, false)] {
            let label = format!("{label}{}", if validate_only { ", validated only" } else { "" });
            alter(client, &label, version, alterations, validate_only)?;
        }
        client.settle()?;
        describe_all(client, label)?;
    }
    describe(client)?;
    // Remove all quotas, so that the tests that run after this one are not throttled.
    let removals: Quotas = &[
        ("producer_byte_rate", None),
        ("consumer_byte_rate", None),
        ("request_percentage", None),
        ("controller_mutation_rate", None),
        ("connection_creation_rate", None),
    ];
    let (_, clients) = ALTERATIONS[2];
    let (_, addresses) = ALTERATIONS[3];
    let entities: Vec<(Entity, Quotas)> =
        clients.iter().chain(addresses).map(|(entity, _)| (*entity, removals)).collect();
    alter(client, "all removed", 1, &entities, false)?;
    client.settle()?;
    describe_all(client, "all removed")
}

fn alter(
    client: &mut Client,
    label: &str,
    version: i16,
    alterations: &[(Entity, Quotas)],
    validate_only: bool,
) -> Result<()> {
    let entry = |(entity, quotas): &(Entity, Quotas)| {
        let entity = entity
            .iter()
            .map(|(kind, name)| EntityData::default().with_entity_type(text(kind)).with_entity_name(name.map(text)));
        let ops = quotas.iter().map(|(key, value)| {
            OpData::default().with_key(text(key)).with_value(value.unwrap_or_default()).with_remove(value.is_none())
        });
        EntryData::default().with_entity(entity.collect()).with_ops(ops.collect())
    };
    let request = AlterClientQuotasRequest::default()
        .with_entries(alterations.iter().map(entry).collect())
        .with_validate_only(validate_only);
    client.send_sorted(label, version, &request, |response| {
        response.entries.iter_mut().for_each(|entry| entry.entity.sort_by(|a, b| a.entity_type.cmp(&b.entity_type)));
        response.entries.sort_by_key(|entry| format!("{:?}", entry.entity));
    })?;
    Ok(())
}

/// Sends DescribeClientQuotas with each of the `FILTERS`.
fn describe(client: &mut Client) -> Result<()> {
    for (label, filter) in FILTERS {
        for (version, strict) in [(0, false), (1, true)] {
            describe_matching(
                client,
                &format!("{label}{}", if strict { ", strict" } else { "" }),
                version,
                filter,
                strict,
            )?;
        }
    }
    Ok(())
}

fn describe_all(client: &mut Client, after: &str) -> Result<()> {
    describe_matching(client, &format!("after {after}"), 1, &[], false)
}

fn describe_matching(client: &mut Client, label: &str, version: i16, filter: Filter, strict: bool) -> Result<()> {
    let component = |(kind, match_type, name): &(&'static str, i8, Option<&'static str>)| {
        ComponentData::default().with_entity_type(text(kind)).with_match_type(*match_type).with_match(name.map(text))
    };
    let request = DescribeClientQuotasRequest::default()
        .with_components(filter.iter().map(component).collect())
        .with_strict(strict);
    client.send_sorted(label, version, &request, |response| {
        for entry in response.entries.iter_mut().flatten() {
            entry.entity.sort_by(|a, b| a.entity_type.cmp(&b.entity_type));
            entry.values.sort_by(|a, b| a.key.cmp(&b.key));
        }
        if let Some(entries) = &mut response.entries {
            entries.sort_by_key(|entry| format!("{:?}", entry.entity));
        }
    })?;
    Ok(())
}

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}
