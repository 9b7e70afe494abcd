//! Decodes Avro values to JSON, using a schema from the schema registry. Hand-written because an Avro library would add
//! twenty crates to the broker. Logical types, such as decimals, are shown as their underlying type.
//!
//! See the [specification](https://avro.apache.org/docs/1.12.0/specification/).

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

/// The maximum nesting depth of a value.
const MAX_DEPTH: usize = 64;
/// The maximum size of a decoded value, in bytes. Without a limit, a few input bytes could expand into a huge array,
/// because nulls and field names take no space in the encoding.
const MAX_DECODED_BYTES: usize = 4 << 20;
/// The approximate memory overhead of each decoded value, in bytes.
const VALUE_BYTES: usize = 40;

/// A schema and its named types.
#[derive(Debug)]
pub struct Schema {
    root: Value,
    /// The named types, each with its enclosing namespace.
    named: BTreeMap<String, (Value, String)>,
}

impl Schema {
    /// Parses a schema from its JSON text.
    ///
    /// # Errors
    /// The text is not valid JSON.
    pub fn new(text: &str) -> Result<Self, serde_json::Error> {
        let root = serde_json::from_str(text)?;
        let mut named = BTreeMap::new();
        collect_names(&root, "", &mut named);
        Ok(Self { root, named })
    }

    /// Decodes a value. Returns `None` if the bytes do not match the schema, or the value is too large or too deeply
    /// nested.
    pub fn decode(&self, bytes: &[u8]) -> Option<Value> {
        let mut reader = Reader { schema: self, bytes, left: MAX_DECODED_BYTES };
        let value = reader.value(&self.root, "", 0)?;
        reader.bytes.is_empty().then_some(value)
    }
}

/// Returns the full name of a type. A `name` without a dot is relative to `namespace`.
fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() { name.to_owned() } else { format!("{namespace}.{name}") }
}

/// Returns the namespace for the types inside of a named type.
fn namespace<'a>(schema: &'a Value, outer: &'a str) -> &'a str {
    let name = schema["name"].as_str().unwrap_or_default();
    name.rsplit_once('.').map(|(namespace, _)| namespace).or(schema["namespace"].as_str()).unwrap_or(outer)
}

fn collect_names(schema: &Value, outer: &str, named: &mut BTreeMap<String, (Value, String)>) {
    if let Value::Array(branches) = schema {
        return branches.iter().for_each(|branch| collect_names(branch, outer, named));
    }
    let inner = namespace(schema, outer);
    if let (Some(name), Some("record" | "enum" | "fixed" | "error")) =
        (schema["name"].as_str(), schema["type"].as_str())
    {
        named.insert(full_name(name, inner), (schema.clone(), outer.to_owned()));
    }
    let fields = schema["fields"].as_array().into_iter().flatten().map(|field| &field["type"]);
    let nested = [&schema["type"], &schema["items"], &schema["values"]].into_iter().filter(|it| !it.is_string());
    fields.chain(nested).filter(|it| !it.is_null()).for_each(|it| collect_names(it, inner, named));
}

struct Reader<'a> {
    schema: &'a Schema,
    bytes: &'a [u8],
    /// The remaining budget for decoded output, in bytes.
    left: usize,
}

impl<'a> Reader<'a> {
    fn value(&mut self, schema: &'a Value, outer: &'a str, depth: usize) -> Option<Value> {
        self.charge(VALUE_BYTES)?;
        let depth = Some(depth + 1).filter(|depth| *depth < MAX_DEPTH)?;
        if let Value::Array(branches) = schema {
            let branch = usize::try_from(self.long()?).ok()?;
            return self.value(branches.get(branch)?, outer, depth);
        }
        let inner = namespace(schema, outer);
        let kind = match schema {
            Value::String(name) => name.as_str(),
            _ => match &schema["type"] {
                Value::String(name) => name.as_str(),
                nested => return self.value(nested, inner, depth),
            },
        };
        Some(match kind {
            "null" => Value::Null,
            "boolean" => Value::Bool(self.take(1)? != [0]),
            "int" | "long" => json!(self.long()?),
            "float" => json!(f32::from_le_bytes(self.take(4)?.try_into().ok()?)),
            "double" => json!(f64::from_le_bytes(self.take(8)?.try_into().ok()?)),
            "bytes" => self.bytes().map(text)?,
            "string" => Value::String(String::from_utf8(self.bytes()?.to_vec()).ok()?),
            "fixed" => text(self.take(usize::try_from(schema["size"].as_u64()?).ok()?)?),
            "enum" => {
                let symbol = schema["symbols"].get(usize::try_from(self.long()?).ok()?)?;
                self.charge(symbol.as_str()?.len())?;
                symbol.clone()
            }
            "record" | "error" => {
                let mut record = Map::new();
                for field in schema["fields"].as_array()? {
                    let name = field["name"].as_str()?;
                    self.charge(name.len())?;
                    record.insert(name.to_owned(), self.value(&field["type"], inner, depth)?);
                }
                Value::Object(record)
            }
            "array" => {
                let mut items = Vec::new();
                self.blocks(|reader| {
                    items.push(reader.value(&schema["items"], inner, depth)?);
                    Some(())
                })?;
                Value::Array(items)
            }
            "map" => {
                let mut entries = Map::new();
                self.blocks(|reader| {
                    let key = String::from_utf8(reader.bytes()?.to_vec()).ok()?;
                    entries.insert(key, reader.value(&schema["values"], inner, depth)?);
                    Some(())
                })?;
                Value::Object(entries)
            }
            name => {
                let named = &self.schema.named;
                let (definition, enclosing) = named.get(&full_name(name, outer)).or_else(|| named.get(name))?;
                return self.value(definition, enclosing, depth);
            }
        })
    }

    /// Reads the items of an array or a map, which come in blocks.
    fn blocks(&mut self, mut item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        loop {
            let count = self.long()?;
            if count == 0 {
                return Some(());
            }
            // A negative count is followed by the block's size in bytes. Skip that size, which is not needed.
            if count < 0 {
                self.long()?;
            }
            for _ in 0..count.unsigned_abs() {
                item(self)?;
            }
        }
    }

    fn charge(&mut self, bytes: usize) -> Option<()> {
        self.left = self.left.checked_sub(bytes)?;
        Some(())
    }

    fn long(&mut self) -> Option<i64> {
        let mut number = 0u64;
        for shift in (0..70).step_by(7) {
            let [byte] = *self.take(1)? else { return None };
            number |= u64::from(byte & 0x7f).checked_shl(shift)?;
            if byte & 0x80 == 0 {
                return Some((number >> 1) as i64 ^ -((number & 1) as i64));
            }
        }
        None
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.long()?).ok()?;
        self.take(length)
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.charge(length)?;
        let (taken, rest) = self.bytes.split_at_checked(length)?;
        self.bytes = rest;
        Some(taken)
    }
}

/// Returns bytes as a JSON string with one code point per byte, as in Avro's JSON encoding.
fn text(bytes: &[u8]) -> Value {
    Value::String(bytes.iter().map(|byte| char::from(*byte)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_with_nested_and_named_types_is_decoded() {
        let schema = r#"{"type": "record", "name": "Order", "namespace": "shop", "fields": [
            {"name": "id", "type": "long"},
            {"name": "note", "type": ["null", "string"]},
            {"name": "price", "type": "double"},
            {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]}},
            {"name": "before", "type": {"type": "array", "items": "State"}},
            {"name": "tags", "type": {"type": "map", "values": "boolean"}},
            {"name": "next", "type": ["null", "shop.Order"]}]}"#;
        let schema = Schema::new(schema).unwrap();
        let rest = |next: &[u8]| [&1.5f64.to_le_bytes()[..], &[2, 2, 0, 0, 2, 2, b'a', 1, 0], next].concat();
        let bytes = [&[0xd7, 0x04, 2, 4, b'o', b'k'][..], &rest(&[2, 3, 0]), &rest(&[0])].concat();
        let decoded = schema.decode(&bytes).unwrap();
        let expected = json!({"id": -300, "note": "ok", "price": 1.5, "state": "PAID", "before": ["NEW"],
            "tags": {"a": true}, "next": {"id": -2, "note": null, "price": 1.5, "state": "PAID", "before": ["NEW"],
            "tags": {"a": true}, "next": null}});
        assert_eq!(decoded, expected);
        for end in 0..bytes.len() {
            assert_eq!(schema.decode(&bytes[..end]), None, "a value truncated to {end} bytes should not decode");
        }
    }

    #[test]
    fn decoded_size_and_depth_are_bounded() {
        let nulls = Schema::new(r#"{"type": "array", "items": "null"}"#).unwrap();
        assert_eq!(nulls.decode(&[0xfe, 0xff, 0xff, 0xff, 0xff, 0x7f, 0]), None);
        let name = "x".repeat(10_000);
        let item = format!(r#"{{"type": "record", "name": "A", "fields": [{{"name": "{name}", "type": "null"}}]}}"#);
        let long_field_names = Schema::new(&format!(r#"{{"type": "array", "items": {item}}}"#)).unwrap();
        assert_eq!(long_field_names.decode(&[0xd0, 0x0f, 0]), None);
        let endless =
            Schema::new(r#"{"type": "record", "name": "A", "fields": [{"name": "a", "type": "A"}]}"#).unwrap();
        assert_eq!(endless.decode(&[]), None);
    }
}
