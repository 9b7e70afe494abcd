//! Converts options between text and descriptors. An option that does not fit a known definition is left out.

use std::borrow::Cow;

use indexmap::IndexMap;
use prost_reflect::prost::encoding::WireType;

use super::lexer::integer;
use super::tree::{EnumValue, Field, Message, Setting, Type, Value};
use super::wire::{self, Builder, Item, Record};
use super::{Index, link};
use crate::limits::{Budget, deeper};
use crate::{MAX_PROTOBUF_DEPTH, Result};

pub struct Options<'a> {
    pub index: &'a Index<'a>,
    pub budget: &'a Budget,
}

impl Options<'_> {
    /// Returns the message that defines the options of `owner`, which is `File`, `Message`, `Field` and so on.
    fn definition(&self, owner: &str) -> Option<&Message> {
        self.index.messages.get(format!(".google.protobuf.{owner}Options").as_str()).copied()
    }

    fn message_of(&self, field: &Field) -> Result<Option<Cow<'_, Message>>> {
        let key = field.map_key.as_ref().map_or(0, |key| key.written.len());
        self.budget.spend(1 + (field.name.len() + key + field.of.full_name.len()) / 8)?;
        Ok(match field.map_entry() {
            Some(entry) => Some(Cow::Owned(entry)),
            None => self.index.messages.get(field.of.full_name.as_str()).copied().map(Cow::Borrowed),
        })
    }

    fn enum_values(&self, of: &Type) -> Result<&[EnumValue]> {
        let values = self.index.enums.get(of.full_name.as_str()).map_or(&[][..], |found| &found.values);
        self.budget.spend(values.len() + of.full_name.len() / 8)?;
        Ok(values)
    }

    fn find<'m>(&self, message: &'m Message, is_wanted: &dyn Fn(&Field) -> bool) -> Result<Option<&'m Field>> {
        self.budget.spend(message.oneofs.len() + message.all_fields().count())?;
        Ok(message.all_fields().find(|field| is_wanted(field)))
    }

    pub fn encode(&self, owner: &str, options: &[Setting], scope: &str) -> Result<Builder> {
        let mut out = Builder::default();
        if let Some(message) = self.definition(owner) {
            for option in options {
                self.encode_member(&mut out, message, &option.path, &option.value, scope)?;
            }
        }
        Ok(out)
    }

    fn encode_member(
        &self,
        out: &mut Builder,
        of: &Message,
        path: &[String],
        value: &Value,
        scope: &str,
    ) -> Result<()> {
        let Some((name, path)) = path.split_first() else { return Ok(()) };
        self.budget.text(&of.scope.full_name)?;
        let field = match self.index.extensions.get(of.scope.full_name.as_str()) {
            Some(extensions) if name.starts_with(['(', '[']) => {
                link::search(&name[1..name.len() - 1], scope, self.budget, &|name| extensions.get(name).copied())?
            }
            _ => self.find(of, &|field| field.name == *name)?,
        };
        let Some(field) = field.filter(|field| field.group.is_none()) else { return Ok(()) };
        let message = self.message_of(field)?;
        let items = if let (Value::List(items), []) = (value, path) { items } else { std::slice::from_ref(value) };
        for item in items {
            let mut inner = Builder::default();
            match (&message, path, item) {
                (Some(message), [_, ..], _) => self.encode_member(&mut inner, message, path, item, scope)?,
                (Some(message), [], Value::Message(members)) => {
                    for (name, value) in members.iter() {
                        self.encode_member(&mut inner, message, std::slice::from_ref(name), value, scope)?;
                    }
                }
                (None, [], _) => self.encode_scalar(out, field, item)?,
                _ => continue,
            }
            if message.is_some() {
                out.record(field.number, inner);
            }
        }
        Ok(())
    }

    fn encode_scalar(&self, out: &mut Builder, field: &Field, value: &Value) -> Result<()> {
        match value {
            Value::Bytes(bytes) if !field.of.is_numeric() => out.bytes(field.number, bytes),
            Value::Word(word) if field.of.is_numeric() => {
                if let Some(value) = self.enum_values(&field.of)?.iter().find(|value| value.name == *word) {
                    out.number(field.number, value.number);
                } else if let Some(bits) = to_bits(&field.of, word) {
                    out.bits(field.number, wire_type(&field.of), bits);
                }
            }
            _ => {}
        }
        Ok(())
    }

    pub fn decode(&self, owner: &str, record: &Record) -> Result<Vec<Setting>> {
        let mut options = Vec::new();
        let Some(message) = self.definition(owner) else { return Ok(options) };
        for (name, value) in self.decode_members(message, record, 0)? {
            for item in value.into_items() {
                self.budget.text(&name)?;
                options.push(Setting::new(&name, item));
            }
        }
        Ok(options)
    }

    fn decode_members(&self, of: &Message, record: &Record, depth: usize) -> Result<IndexMap<String, Value>> {
        self.budget.text(&of.scope.full_name)?;
        let extensions = self.index.extensions.get(of.scope.full_name.as_str());
        let mut members = IndexMap::new();
        for (&number, items) in &record.fields {
            self.budget.spend(extensions.map_or(0, |all| all.len()))?;
            let extension = extensions.into_iter().flatten().find(|(_, field)| field.number == number);
            let (name, field) = match (self.find(of, &|field| field.number == number)?, extension) {
                (Some(field), _) => (field.name.clone(), field),
                (_, Some((name, field))) if depth == 0 => (format!("({})", &name[1..]), *field),
                (_, Some((name, field))) => (format!("[{}]", &name[1..]), *field),
                _ => continue,
            };
            self.budget.text(&name)?;
            let mut values = self.decode_values(field, items, deeper(depth, MAX_PROTOBUF_DEPTH)?)?;
            if let Some(value) = if field.is_repeated() { Some(Value::List(values)) } else { values.pop() } {
                members.insert(name, value);
            }
        }
        Ok(members)
    }

    fn decode_values(&self, field: &Field, items: &[Item], depth: usize) -> Result<Vec<Value>> {
        let mut values = Vec::new();
        if let Some(message) = self.message_of(field)? {
            for parts in items.chunks(if field.is_repeated() { 1 } else { usize::MAX }) {
                let members = self.decode_members(&message, &Record::read(parts, self.budget)?, depth)?;
                values.push(Value::Message(Box::new(members)));
            }
            return Ok(values);
        }
        for item in items {
            match *item {
                Item::Number(bits) => values.push(self.word(&field.of, bits)?),
                Item::Bytes(mut packed) if field.of.is_numeric() => {
                    while let Some(Item::Number(bits)) = wire::item(wire_type(&field.of), &mut packed) {
                        values.push(self.word(&field.of, bits)?);
                    }
                }
                Item::Bytes(bytes) => values.push(Value::Bytes(bytes.to_vec())),
            }
        }
        Ok(values)
    }

    fn word(&self, of: &Type, bits: u64) -> Result<Value> {
        let value = self.enum_values(of)?.iter().find(|value| value.number == bits as i32);
        let word = value.map_or_else(|| from_bits(of, bits), |value| value.name.clone());
        self.budget.node()?;
        self.budget.text(&word)?;
        Ok(Value::Word(word))
    }
}

fn wire_type(of: &Type) -> WireType {
    match of.full_name.as_str() {
        "double" | "fixed64" | "sfixed64" => WireType::SixtyFourBit,
        "float" | "fixed32" | "sfixed32" => WireType::ThirtyTwoBit,
        _ => WireType::Varint,
    }
}

fn to_bits(of: &Type, word: &str) -> Option<u64> {
    Some(match (of.full_name.as_str(), word) {
        ("bool", "true" | "True" | "t") => 1,
        ("bool", "false" | "False" | "f") => 0,
        ("double", _) => word.parse::<f64>().ok()?.to_bits(),
        ("float", _) => word.parse::<f32>().ok()?.to_bits().into(),
        ("sint32" | "sint64", _) => integer(word).map(|number| (number << 1) ^ (number >> 127))? as u64,
        _ => integer(word)? as u64,
    })
}

fn from_bits(of: &Type, bits: u64) -> String {
    match of.full_name.as_str() {
        "bool" => (bits != 0).to_string(),
        "double" => format!("{:?}", f64::from_bits(bits)).to_lowercase(),
        "float" => format!("{:?}", f32::from_bits(bits as u32)).to_lowercase(),
        "sint32" | "sint64" => ((bits >> 1) as i64 ^ -((bits & 1) as i64)).to_string(),
        "uint32" | "uint64" | "fixed32" | "fixed64" => bits.to_string(),
        "int64" | "sfixed64" => (bits as i64).to_string(),
        _ => (bits as i32).to_string(),
    }
}
