//! Client quotas (`ClientQuotaControlManager`, KIP-546).

use std::collections::{BTreeMap, BTreeSet};

use metadata::records::{ClientQuotaRecord, EntityData};
use metadata::{Image, QuotaEntity, Record};
use model::ErrorCode;

use crate::topics::MAX_RECORDS;
use crate::{AlterClientQuotas, ApiError, Decision, QuotaAlteration, Reply, batch_too_large};

/// The numeric type of a quota's value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum QuotaType {
    Double,
    Int,
    Long,
}

/// The quotas of users and client ids.
const CLIENT_QUOTAS: &[(&str, QuotaType)] = &[
    ("producer_byte_rate", QuotaType::Long),
    ("consumer_byte_rate", QuotaType::Long),
    ("request_percentage", QuotaType::Double),
    ("controller_mutation_rate", QuotaType::Double),
];
/// The quotas of IP addresses (KIP-612).
const IP_QUOTAS: &[(&str, QuotaType)] = &[("connection_creation_rate", QuotaType::Int)];

/// Alters client quotas. The changes to each entity are applied together or not at all.
pub(crate) fn alter_client_quotas(image: &Image, request: AlterClientQuotas) -> Decision {
    let mut records: Vec<Record> = Vec::new();
    let mut results: BTreeMap<QuotaEntity, Result<(), ApiError>> = BTreeMap::new();
    for alteration in request.alterations {
        let mut keys = BTreeSet::new();
        let is_repeated = results.contains_key(&alteration.entity)
            || !alteration.quotas.iter().all(|(key, _)| keys.insert(key.as_str()));
        // If the request lists an entity twice, the entity's result is an error. As in Kafka, its first alteration
        // still takes effect. An alteration that repeats a key gets the same error.
        let result = match is_repeated {
            true => Err(invalid(format!("Ignoring duplicate entity {}", display(&alteration.entity)))),
            false => alter(image, &alteration, &request.unknown_hosts).map(|changes| records.extend(changes)),
        };
        results.insert(alteration.entity, result);
    }
    if records.len() > MAX_RECORDS {
        let error = batch_too_large();
        records.clear();
        results.values_mut().for_each(|result| *result = Err(error.clone()));
    }
    if request.validate_only {
        records.clear();
    }
    Decision::atomic(records, Reply::AlterClientQuotas(results.into_iter().collect()))
}

fn alter(
    image: &Image,
    QuotaAlteration { entity, quotas }: &QuotaAlteration,
    unknown_hosts: &BTreeSet<String>,
) -> Result<Vec<Record>, ApiError> {
    let known_keys = quotas_of(entity, unknown_hosts)?;
    let current = image.client_quotas.get(entity);
    let mut records = Vec::new();
    for (key, value) in quotas {
        let current = current.and_then(|quotas| quotas.get(key));
        if let Some(value) = value {
            check(known_keys, key, *value)?;
        }
        // Compare the bits, so that a stored NaN equals itself.
        if current.copied().map(f64::to_bits) == value.map(f64::to_bits) {
            continue;
        }
        // Reject a value that is not finite. Apache Kafka stores such a value, although it limits nothing.
        if value.is_some_and(|value| !value.is_finite()) {
            return Err(invalid(format!("Quota {key} must be a finite number")));
        }
        let entity = entity.iter().map(|(kind, name)| EntityData {
            entity_type: kind.clone(),
            entity_name: name.clone(),
            ..Default::default()
        });
        let record = ClientQuotaRecord {
            entity: entity.collect(),
            key: key.clone(),
            value: value.unwrap_or_default(),
            remove: value.is_none(),
            ..Default::default()
        };
        records.push(record.into());
    }
    Ok(records)
}

/// Validates an entity, and returns the quota keys that can be set for it, with their types.
fn quotas_of(
    entity: &QuotaEntity,
    unknown_hosts: &BTreeSet<String>,
) -> Result<&'static [(&'static str, QuotaType)], ApiError> {
    if entity.is_empty() {
        return Err(invalid("Invalid empty client quota entity"));
    }
    for (kind, name) in entity {
        if !matches!(kind.as_str(), "user" | "client-id" | "ip") {
            return Err(invalid(format!("Unhandled client quota entity type: {kind}")));
        }
        if name.as_deref() == Some("") {
            return Err(invalid(format!("Empty {kind} not supported")));
        }
    }
    match entity.get("ip") {
        None => Ok(CLIENT_QUOTAS),
        Some(_) if entity.len() > 1 => {
            Err(invalid("Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId"))
        }
        Some(Some(name)) if unknown_hosts.contains(name) => {
            Err(invalid(format!("{name} is not a valid IP or resolvable host.")))
        }
        Some(_) => Ok(IP_QUOTAS),
    }
}

fn check(known: &[(&str, QuotaType)], key: &str, value: f64) -> Result<(), ApiError> {
    let Some((_, quota_type)) = known.iter().find(|(known, _)| *known == key) else {
        return Err(invalid(format!("Invalid configuration key {key}")));
    };
    if value <= 0.0 {
        return Err(invalid(format!("Quota {key} must be greater than 0")));
    }
    let (max, type_name) = match quota_type {
        QuotaType::Double => return Ok(()),
        QuotaType::Int => (f64::from(i32::MAX), "an INT"),
        QuotaType::Long => (i64::MAX as f64, "a LONG"),
    };
    if value > max {
        return Err(invalid(format!("Proposed value for {key} is too large for {type_name}.")));
    }
    if (value % 1.0).abs() > 1e-6 {
        return Err(invalid(format!("{key} cannot be a fractional value.")));
    }
    Ok(())
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, message)
}

/// Formats an entity as Java does.
fn display(entity: &QuotaEntity) -> String {
    let parts = entity.iter().map(|(kind, name)| format!("{kind}={}", name.as_deref().unwrap_or("null")));
    format!("ClientQuotaEntity(entries={{{}}})", parts.collect::<Vec<_>>().join(", "))
}
