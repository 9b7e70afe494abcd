//! Parses an Avro schema and those that it refers to.

use std::collections::BTreeMap;

use apache_avro::Schema as Type;
use apache_avro::schema::{InnerDecimalSchema, Name, RecordField, UuidSchema};
use serde_json::{Map, Value, json};

use crate::schema::{Reference, SchemaBudget, SchemaError};

/// The maximum length of a name or namespace.
const MAX_NAME_BYTES: usize = 1_024;
/// The maximum depth of a schema's JSON, which bounds the parser's stack. A record in a union takes four levels.
const MAX_DEPTH: usize = 100;
/// The attributes that say how a value is encoded, or what it means. The others are dropped unread: the parser copies
/// a type for each of its aliases, and expands defaults recursively.
const ATTRIBUTES: [&str; 11] =
    ["type", "name", "namespace", "fields", "symbols", "items", "values", "size", "logicalType", "precision", "scale"];
/// The attribute that takes a default past the parser, as text.
const DEFAULT_TEXT: &str = "defaultText";

/// A schema and its named types.
#[derive(Debug)]
pub struct Schema {
    pub root: Type,
    /// The records, enums and fixed types by full name.
    named: BTreeMap<String, Type>,
}

impl Schema {
    pub fn parse(text: &str, references: &[Reference], budget: &mut SchemaBudget) -> Result<Self, SchemaError> {
        // As fields of one record, the schemas are parsed one after the other, and each sees the earlier ones' names.
        let mut fields = Vec::new();
        for (index, text) in references.iter().map(|it| it.text.as_str()).chain([text]).enumerate() {
            let json = serde_json::from_str(text).map_err(SchemaError::invalid)?;
            fields.push(json!({"name": format!("_{index}"), "type": reduce(json, Place::default(), budget)?}));
        }
        let all = Type::parse(json!({"type": "record", "name": "__schemas", "fields": fields}));
        let (mut root, mut named) = (Type::Null, BTreeMap::new());
        if let Type::Record(all) = all.map_err(SchemaError::invalid)? {
            for field in all.fields {
                root = field.schema;
                collect_names(&root, &mut named);
            }
        }
        Ok(Self { root, named })
    }

    /// Returns the JSON of a field's default.
    pub fn default_of(field: &RecordField) -> Option<&str> {
        field.custom_attributes.get(DEFAULT_TEXT)?.as_str()
    }

    /// Returns the definition of a named type.
    pub fn named(&self, name: &Name) -> Option<&Type> {
        self.named.get(&name.fullname(None))
    }
}

/// Where a part of a schema is.
#[derive(Clone, Copy, Default)]
struct Place {
    depth: usize,
    /// The number of named or logical types around it. A copy of each of these includes this part.
    copies: usize,
    /// The length of the longest name around it, which bounds the namespace that it inherits.
    namespace_bytes: usize,
}

/// Returns a part of a schema with only its [`ATTRIBUTES`].
fn reduce(json: Value, mut place: Place, budget: &mut SchemaBudget) -> Result<Value, SchemaError> {
    place.depth += 1;
    if place.depth > MAX_DEPTH {
        return Err(SchemaError::TooLarge("it is nested too deeply"));
    }
    match json {
        Value::String(name) if name.len() > MAX_NAME_BYTES => Err(SchemaError::TooLarge("a name is too long")),
        Value::Array(items) => {
            let reduce_item = |item: Value| {
                if !item.is_object() {
                    budget.charge(place.copies.max(1), place.namespace_bytes + item.as_str().map_or(0, str::len))?;
                }
                reduce(item, place, budget)
            };
            items.into_iter().map(reduce_item).collect()
        }
        Value::Object(mut object) => {
            // Without its content, the parser would take a definition for a copy of a type that is named "record".
            for (kind, content) in [("record", "fields"), ("error", "fields"), ("enum", "symbols"), ("fixed", "size")] {
                if object.get("type").is_some_and(|it| it == kind) && !object.contains_key(content) {
                    return Err(SchemaError::Invalid(format!("a type `{kind}` has no `{content}`")));
                }
            }
            if let Some(kind) = object.get_mut("type").filter(|it| *it == "error") {
                *kind = json!("record");
            }
            let length = |key: &str| object.get(key).and_then(Value::as_str).map_or(0, str::len);
            place.namespace_bytes = place.namespace_bytes.max(length("name")).max(length("namespace"));
            let is_copied = ["fields", "symbols", "logicalType"].iter().any(|key| object.contains_key(*key));
            place.copies += usize::from(is_copied);
            let used_name_bytes = length("type") + length("items") + length("values");
            let default = object.get("default").map(Value::to_string);
            let default_bytes = default.as_ref().map_or(0, String::len);
            budget.charge(place.copies.max(1), place.namespace_bytes + used_name_bytes + default_bytes)?;
            let mut kept = Map::from_iter(default.map(|text| (DEFAULT_TEXT.to_owned(), text.into())));
            for key in ATTRIBUTES {
                if let Some(value) = object.remove(key).filter(|it| !it.is_null()) {
                    kept.insert(key.to_owned(), reduce(value, place, budget)?);
                }
            }
            Ok(Value::Object(kept))
        }
        other => Ok(other),
    }
}

fn collect_names(schema: &Type, named: &mut BTreeMap<String, Type>) {
    let name = match schema {
        Type::Array(array) => return collect_names(&array.items, named),
        Type::Map(map) => return collect_names(&map.types, named),
        Type::Union(union) => return union.variants().iter().for_each(|it| collect_names(it, named)),
        Type::Record(record) => {
            record.fields.iter().for_each(|field| collect_names(&field.schema, named));
            &record.name
        }
        Type::Enum(it) => &it.name,
        Type::Fixed(fixed) | Type::Duration(fixed) | Type::Uuid(UuidSchema::Fixed(fixed)) => &fixed.name,
        Type::Decimal(decimal) => match &decimal.inner {
            InnerDecimalSchema::Fixed(fixed) => &fixed.name,
            InnerDecimalSchema::Bytes => return,
        },
        _ => return,
    };
    named.insert(name.fullname(None), schema.clone());
}
