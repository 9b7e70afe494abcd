//! Encodes and decodes messages according to their schemas, including flexible versions (KIP-482).

use anyhow::{Context, Result, bail, ensure};
use uuid::Uuid;

use super::read::{Field, FieldType, Schema};
use super::value::{Copies, Value};

#[derive(Clone, Copy)]
struct At {
    version: i16,
    flexible: bool,
}

impl Schema {
    fn at(&self, version: i16) -> At {
        At { version, flexible: self.flexible.has(version) }
    }

    /// Encodes the body of a message.
    ///
    /// # Errors
    /// The value does not match the schema.
    pub fn write(&self, value: &Value, version: i16) -> Result<Vec<u8>> {
        let mut out = Vec::new();
        put_fields(&mut out, &self.fields, value, self.at(version))?;
        Ok(out)
    }

    /// Encodes a request with its length and header. The correlation id is 0.
    ///
    /// # Errors
    /// The value does not match the schema, or the client id is too long.
    pub fn frame(&self, value: &Value, version: i16, client_id: &str) -> Result<Vec<u8>> {
        let key = self.key.context("the schema has no API key")?;
        let mut out = [&[0_u8; 4][..], &key.to_be_bytes(), &version.to_be_bytes(), &[0; 4]].concat();
        out.extend(i16::try_from(client_id.len())?.to_be_bytes());
        out.extend(client_id.as_bytes());
        // A flexible header ends with its number of tagged fields, so append a 0.
        out.extend(self.flexible.has(version).then_some(0_u8));
        put_fields(&mut out, &self.fields, value, self.at(version))?;
        let length = i32::try_from(out.len() - 4)?;
        out.splice(..4, length.to_be_bytes());
        Ok(out)
    }

    /// Decodes the body of a message.
    ///
    /// # Errors
    /// The bytes do not match the schema, or some are left over.
    pub fn read(&self, bytes: &[u8], version: i16) -> Result<Value> {
        let mut input = bytes;
        let value = get_fields(&mut input, &self.fields, self.at(version))?;
        ensure!(input.is_empty(), "the message has {} trailing bytes", input.len());
        Ok(value)
    }
}

fn is_tagged(field: &Field, at: At) -> bool {
    field.tag.is_some() && field.tagged.has(at.version)
}

fn put_fields(out: &mut Vec<u8>, fields: &[Field], value: &Value, at: At) -> Result<()> {
    let Value::Struct(values) = value else { bail!("{value:?} is not a struct") };
    let mut tags = Vec::new();
    for field in fields.iter().filter(|field| field.versions.has(at.version)) {
        let (_, value) = values.iter().find(|(name, _)| *name == field.name).context("a field has no value")?;
        if !is_tagged(field, at) {
            put(out, &field.kind, value, field.nullable.has(at.version), at)
                .with_context(|| format!("in {}", field.name))?;
        } else if *value != Value::default_of(field, at.version) {
            let mut bytes = Vec::new();
            match (&field.kind, value) {
                // In a tagged field, a null struct is written as 0 instead of -1.
                (FieldType::Struct(..), Value::Null) => bytes.push(0),
                _ => put(&mut bytes, &field.kind, value, field.nullable.has(at.version), at)?,
            }
            tags.push((field.tag.unwrap_or_default(), bytes));
        }
    }
    if at.flexible {
        tags.sort();
        put_unsigned(out, tags.len());
        for (tag, bytes) in tags {
            put_unsigned(out, tag as usize);
            put_unsigned(out, bytes.len());
            out.extend(bytes);
        }
    }
    Ok(())
}

fn put(out: &mut Vec<u8>, kind: &FieldType, value: &Value, nullable: bool, at: At) -> Result<()> {
    match (kind, value) {
        (FieldType::Text, Value::Null) => put_length(out, None, at.flexible, 2),
        (FieldType::Bytes | FieldType::Array(_), Value::Null) => put_length(out, None, at.flexible, 4),
        (FieldType::Struct(..), Value::Null) => out.push(0xff),
        (FieldType::Bool, Value::Bool(it)) => out.push(u8::from(*it)),
        (FieldType::Int(len, _), Value::Int(it)) => out.extend(it.to_be_bytes().iter().skip(8 - len)),
        (FieldType::Float, Value::Float(it)) => out.extend(it.to_be_bytes()),
        (FieldType::Uuid, Value::Uuid(it)) => out.extend(it.as_bytes()),
        (FieldType::Text, Value::Text(it)) => {
            put_length(out, Some(it.len()), at.flexible, 2);
            out.extend(it.as_bytes());
        }
        (FieldType::Bytes, Value::Bytes(it)) => {
            put_length(out, Some(it.len()), at.flexible, 4);
            out.extend(it);
        }
        (FieldType::Array(inner), Value::Array(values)) => {
            put_length(out, Some(values.len()), at.flexible, 4);
            values.iter().try_for_each(|value| put(out, inner, value, false, at))?;
        }
        (FieldType::Array(inner), Value::Repeated(element, count)) => {
            put_length(out, Some(*count), at.flexible, 4);
            let mut template = Vec::new();
            put(&mut template, inner, element, false, at)?;
            let copies = Copies::new(&template);
            (0..*count).for_each(|number| copies.put(out, number));
        }
        (FieldType::Struct(_, fields), value) => {
            if nullable {
                out.push(1);
            }
            put_fields(out, fields, value, at)?;
        }
        (kind, value) => bail!("{value:?} is not a {kind:?}"),
    }
    Ok(())
}

fn put_length(out: &mut Vec<u8>, length: Option<usize>, flexible: bool, width: usize) {
    if flexible {
        put_unsigned(out, length.map_or(0, |length| length + 1));
    } else {
        let length = length.map_or(-1, |length| length as i64);
        out.extend(length.to_be_bytes().iter().skip(8 - width));
    }
}

fn put_unsigned(out: &mut Vec<u8>, number: usize) {
    crate::raw::batch::put_unsigned(out, number as u64);
}

fn get_fields(input: &mut &[u8], fields: &[Field], at: At) -> Result<Value> {
    let fields_in_version = || fields.iter().filter(|field| field.versions.has(at.version));
    let mut values = Vec::new();
    for field in fields_in_version() {
        let value = match is_tagged(field, at) {
            true => Value::default_of(field, at.version),
            false => get(input, &field.kind, field.nullable.has(at.version), at)
                .with_context(|| format!("in {}", field.name))?,
        };
        values.push((field.name.clone(), value));
    }
    if at.flexible {
        for _ in 0..unsigned(input)? {
            let (tag, size) = (unsigned(input)?, unsigned(input)?);
            let mut content = take(input, size)?;
            let field = fields_in_version().find(|it| is_tagged(it, at) && it.tag.map(|it| it as usize) == Some(tag));
            let field = field.with_context(|| format!("the tag {tag} is unknown"))?;
            let value = get(&mut content, &field.kind, field.nullable.has(at.version), at)
                .with_context(|| format!("in {}", field.name))?;
            ensure!(content.is_empty(), "{} has trailing bytes", field.name);
            values.iter_mut().filter(|(name, _)| *name == field.name).for_each(|(_, old)| *old = value.clone());
        }
    }
    Ok(Value::Struct(values))
}

fn get(input: &mut &[u8], kind: &FieldType, nullable: bool, at: At) -> Result<Value> {
    let null = || if nullable { Ok(Value::Null) } else { bail!("null in a non-nullable field") };
    Ok(match kind {
        FieldType::Bool => Value::Bool(take(input, 1)? != [0]),
        FieldType::Int(len, signed) => {
            let bytes = take(input, *len)?;
            let is_negative = *signed && bytes.first().is_some_and(|byte| *byte >= 0x80);
            Value::Int(
                bytes.iter().fold(if is_negative { -1 } else { 0 }, |number, byte| number << 8 | i64::from(*byte)),
            )
        }
        FieldType::Float => Value::Float(f64::from_be_bytes(take(input, 8)?.try_into()?)),
        FieldType::Uuid => Value::Uuid(Uuid::from_slice(take(input, 16)?)?),
        FieldType::Text => match length(input, at.flexible, 2)? {
            None => null()?,
            Some(length) => Value::Text(String::from_utf8(take(input, length)?.to_vec())?),
        },
        FieldType::Bytes => match length(input, at.flexible, 4)? {
            None => null()?,
            Some(length) => Value::Bytes(take(input, length)?.to_vec()),
        },
        FieldType::Array(inner) => match length(input, at.flexible, 4)? {
            None => null()?,
            Some(length) => {
                ensure!(length <= input.len(), "an array of {length} elements cannot fit in {} bytes", input.len());
                Value::Array((0..length).map(|_| get(input, inner, false, at)).collect::<Result<_>>()?)
            }
        },
        FieldType::Struct(_, fields) => {
            if nullable && take(input, 1)? != [1] {
                return Ok(Value::Null);
            }
            get_fields(input, fields, at)?
        }
    })
}

fn length(input: &mut &[u8], flexible: bool, width: usize) -> Result<Option<usize>> {
    if flexible {
        return Ok(unsigned(input)?.checked_sub(1));
    }
    match get(input, &FieldType::Int(width, true), false, At { version: 0, flexible })? {
        Value::Int(-1) => Ok(None),
        Value::Int(length) => Ok(Some(usize::try_from(length)?)),
        other => bail!("{other:?} is not a length"),
    }
}

fn unsigned(input: &mut &[u8]) -> Result<usize> {
    let mut value = 0;
    for shift in [0, 7, 14, 21, 28] {
        let byte = take(input, 1)?.first().copied().unwrap_or_default();
        value |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    bail!("a varint is longer than five bytes")
}

fn take<'a>(input: &mut &'a [u8], len: usize) -> Result<&'a [u8]> {
    let (front, rest) = input.split_at_checked(len).context("the message is truncated")?;
    *input = rest;
    Ok(front)
}
