//! Requests written as JSON, with the field names of Kafka's schemas. Fields that are left out have their defaults.

use anyhow::{Context, Result, bail};
use serde_json::Value as Json;

use super::{Field, FieldType, Schemas, Value};
use crate::raw::Connection;

/// Encodes the body of a request.
///
/// # Errors
/// The JSON does not match the schema.
pub fn body(key: i16, version: i16, json: &Json) -> Result<Vec<u8>> {
    let schema = Schemas::kafka()?.of(key, "request")?;
    schema.write(&structure(&schema.fields, json, version)?, version)
}

/// Sends a request in a flexible version, and returns the response.
///
/// # Errors
/// The JSON does not match the schema, or there is no valid response.
pub fn call(connection: &mut Connection, key: i16, version: i16, json: &Json) -> Result<Value> {
    let schemas = Schemas::kafka()?;
    let schema = schemas.of(key, "request")?;
    let response =
        connection.exchange(schema.frame(&structure(&schema.fields, json, version)?, version, "judge")?)?;
    // The header is the correlation id and a count of tagged fields.
    schemas.of(key, "response")?.read(response.get(5..).unwrap_or_default(), version)
}

fn structure(fields: &[Field], json: &Json, version: i16) -> Result<Value> {
    let given = json.as_object().with_context(|| format!("{json} is not an object"))?;
    if let Some(name) = given.keys().find(|name| fields.iter().all(|field| field.name != **name)) {
        bail!("there is no field {name}");
    }
    let value = |field: &Field| match given.get(&field.name) {
        Some(json) => convert(&field.kind, json, version),
        None => Ok(Value::default_of(field, version)),
    };
    let present = fields.iter().filter(|field| field.versions.has(version));
    Ok(Value::Struct(present.map(|field| Ok((field.name.clone(), value(field)?))).collect::<Result<_>>()?))
}

fn convert(kind: &FieldType, json: &Json, version: i16) -> Result<Value> {
    Ok(match (kind, json) {
        (_, Json::Null) => Value::Null,
        (FieldType::Bool, Json::Bool(it)) => Value::Bool(*it),
        (FieldType::Int(..), Json::Number(it)) => Value::Int(it.as_i64().context("the number is not an integer")?),
        (FieldType::Text, Json::String(it)) => Value::Text(it.clone()),
        (FieldType::Array(kind), Json::Array(all)) => {
            Value::Array(all.iter().map(|it| convert(kind, it, version)).collect::<Result<_>>()?)
        }
        (FieldType::Struct(_, fields), _) => structure(fields, json, version)?,
        _ => bail!("{json} does not have the field's type"),
    })
}
