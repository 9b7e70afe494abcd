//! Checks a new file. As in Confluent's registry, two fields may have the same number.

use std::collections::BTreeSet;

use super::tree::{Field, File, Kind, Label, MAX_FIELD_NUMBER, Message, Scope, Type};
use crate::{Result, malformed};

pub fn file(file: &File) -> Result<()> {
    for method in file.services.iter().flat_map(|service| &service.methods) {
        known(&method.request.of).and(known(&method.response.of)).map_err(|error| error.within(&method.name))?;
    }
    scope(&file.scope, file.is_proto3())
}

fn scope(scope: &Scope, is_proto3: bool) -> Result<()> {
    let enums = scope.enums.iter().map(|enumeration| &enumeration.name);
    distinct(scope.messages.iter().map(|message| &message.name).chain(enums))?;
    for inner in &scope.messages {
        message(inner, is_proto3).map_err(|error| error.within(&inner.name))?;
    }
    for enumeration in &scope.enums {
        distinct(enumeration.values.iter().map(|value| &value.name))?;
    }
    for extend in &scope.extends {
        known(&extend.message)?;
        if extend.fields.iter().any(|field| field.map_key.is_some()) {
            return Err(malformed!("an extension of {} cannot be a map", extend.message.written));
        }
        fields(&extend.fields, is_proto3, false)?;
    }
    Ok(())
}

fn message(message: &Message, is_proto3: bool) -> Result<()> {
    distinct(message.all_fields().map(|field| &field.name))?;
    distinct(message.oneofs.iter().map(|oneof| &oneof.name))?;
    fields(&message.fields, is_proto3, false)?;
    for oneof in &message.oneofs {
        fields(&oneof.fields, is_proto3, true)?;
    }
    scope(&message.scope, is_proto3)
}

fn fields(fields: &[Field], is_proto3: bool, is_in_oneof: bool) -> Result<()> {
    for field in fields {
        known(&field.of).map_err(|error| error.within(&field.name))?;
        let reason = match (field.label, &field.map_key) {
            _ if !(1..=MAX_FIELD_NUMBER).contains(&field.number) => "the field number is out of range",
            (Some(_), _) | (_, Some(_)) if is_in_oneof => "a field in a oneof cannot have a label or be a map",
            (Some(_), Some(_)) => "a map cannot have a label",
            (_, Some(key)) if key.kind == Kind::Unknown => "the key of a map must be a scalar",
            (Some(Label::Required), _) if is_proto3 => "proto3 has no required fields",
            (None, None) if !is_proto3 && !is_in_oneof => "a field in proto2 must be optional, required or repeated",
            _ => continue,
        };
        return Err(malformed!("{}: {reason}", field.name));
    }
    Ok(())
}

fn known(of: &Type) -> Result<()> {
    if of.kind == Kind::Unknown {
        return Err(malformed!(
            "the type '{}' is defined neither in the schema nor in an imported reference",
            of.written
        ));
    }
    Ok(())
}

fn distinct<'a>(mut names: impl Iterator<Item = &'a String>) -> Result<()> {
    let mut seen = BTreeSet::new();
    match names.find(|name| !seen.insert(*name)) {
        Some(name) => Err(malformed!("'{name}' is defined twice")),
        None => Ok(()),
    }
}
