//! Reads a `FileDescriptorProto`. The numbers are those of the fields in `google/protobuf/descriptor.proto`.

use prost_reflect::prost::encoding::WireType;

use super::Index;
use super::lexer::{is_identifier, is_package_part, literal};
use super::options::Options;
use super::tree::{
    Argument, Enum, EnumValue, Extend, Field, File, Import, Label, Message, Method, Oneof, Range, Reserved, SCALARS,
    Scope, Service, Setting, TYPE_GROUP, Type, Value,
};
use super::wire::{self, Item, Record, damaged};
use crate::limits::{Budget, deeper};
use crate::{MAX_PROTOBUF_DEPTH, Result, malformed};

/// Decodes a descriptor. Only the options that `index` defines are read.
pub fn file(bytes: &[u8], index: &Index, budget: &Budget) -> Result<File> {
    let record = Record::read(&[Item::Bytes(bytes)], budget)?;
    if !record.fields.keys().any(|number| matches!(number, 1 | 2 | 4 | 5)) {
        return Err(damaged());
    }
    let syntax = record.string(12)?.filter(|syntax| !syntax.is_empty()).unwrap_or("proto2");
    let decoder = Decoder { options: Options { index, budget }, is_proto3: syntax == "proto3" };
    Ok(File {
        syntax: Some(syntax.to_owned()),
        package: dotted_name(&record, 2)?.to_owned(),
        imports: imports(&record)?,
        options: decoder.options.decode("File", &record.record(8)?)?,
        scope: decoder.scope(&record, [4, 5, 7], 0)?,
        services: record.records(6).map(|service| decoder.service(&service?)).collect::<Result<_>>()?,
    })
}

fn imports(file: &Record) -> Result<Vec<Import>> {
    let import = |path: &str| Import { is_public: false, path: path.to_owned() };
    let mut imports: Vec<_> = file.strings(3)?.into_iter().map(import).collect();
    let mut publish = |index| imports.get_mut(index as usize).map(|import| import.is_public = true).ok_or_else(damaged);
    for item in file.items(10) {
        match *item {
            Item::Number(index) => publish(index)?,
            Item::Bytes(mut packed) => {
                while let Some(Item::Number(index)) = wire::item(WireType::Varint, &mut packed) {
                    publish(index)?;
                }
            }
        }
    }
    Ok(imports)
}

struct Decoder<'a> {
    options: Options<'a>,
    is_proto3: bool,
}

impl Decoder<'_> {
    fn scope(&self, record: &Record, [messages, enums, extensions]: [i32; 3], depth: usize) -> Result<Scope> {
        let mut scope = Scope::default();
        for message in record.records(messages) {
            scope.messages.push(self.message(&message?, deeper(depth, MAX_PROTOBUF_DEPTH)?)?);
        }
        for enumeration in record.records(enums) {
            scope.enums.push(self.enumeration(&enumeration?)?);
        }
        for extension in record.records(extensions) {
            let extension = extension?;
            let (message, field) = (Type::new(dotted_name(&extension, 2)?), self.field(&extension, &mut scope)?);
            match scope.extends.last_mut() {
                Some(extend) if extend.message == message => extend.fields.push(field),
                _ => scope.extends.push(Extend { message, fields: vec![field] }),
            }
        }
        Ok(scope)
    }

    fn message(&self, record: &Record, depth: usize) -> Result<Message> {
        self.options.budget.message()?;
        let mut message = Message {
            name: name(record)?,
            reserved: reserved(ranges(record, 9, 1)?, record.strings(10)?),
            options: self.options.decode("Message", &record.record(7)?)?,
            extensions: ranges(record, 5, 1)?,
            scope: self.scope(record, [3, 4, 6], depth)?,
            ..Message::default()
        };
        for oneof in record.records(8) {
            let oneof = oneof?;
            let options = self.options.decode("Oneof", &oneof.record(2)?)?;
            message.oneofs.push(Oneof { name: name(&oneof)?, options, fields: Vec::new() });
        }
        for record in record.records(2) {
            let record = record?;
            let field = self.field(&record, &mut message.scope)?;
            match record.number(9) {
                Some(index) if !is_proto3_optional(&record) => {
                    let oneof = message.oneofs.get_mut(index as usize).ok_or_else(damaged)?;
                    oneof.fields.push(Field { label: None, ..field });
                }
                _ => message.fields.push(field),
            }
        }
        message.oneofs.retain(|oneof| !oneof.fields.is_empty());
        Ok(message)
    }

    fn field(&self, record: &Record, scope: &mut Scope) -> Result<Field> {
        let label = match Label::ALL.into_iter().find(|label| record.number(4) == Some(*label as i32)) {
            None | Some(Label::Optional) if self.is_proto3 && !is_proto3_optional(record) => None,
            label => label.or(Some(Label::Optional)),
        };
        let of = match (1..).zip(SCALARS).find(|(code, _)| record.number(5) == Some(*code)) {
            None | Some((_, "")) => Type::new(dotted_name(record, 6)?),
            Some((_, scalar)) => Type::new(scalar),
        };
        let mut options = self.options.decode("Field", &record.record(8)?)?;
        if let Some(text) = record.string(7)? {
            options.push(Setting::new("default", default(&of, text).ok_or_else(damaged)?));
        }
        if let Some(text) = record.string(10)? {
            options.push(Setting::new("json_name", Value::Bytes(text.into())));
        }
        let group = if record.number(5) == Some(TYPE_GROUP) { Some(self.group(&of, scope)?) } else { None };
        let number = record.number(3).unwrap_or(0);
        Ok(Field { label, map_key: None, of, name: name(record)?, number, options, group })
    }

    fn group(&self, of: &Type, scope: &mut Scope) -> Result<usize> {
        self.options.budget.spend(scope.messages.len())?;
        let name = of.written.rsplit('.').next().unwrap_or_default();
        let index = scope.messages.iter().position(|body| body.name == name && !body.is_implied).ok_or_else(damaged)?;
        scope.messages[index].is_implied = true;
        Ok(index)
    }

    fn enumeration(&self, record: &Record) -> Result<Enum> {
        let mut values = Vec::new();
        for value in record.records(2) {
            let value = value?;
            let options = self.options.decode("EnumValue", &value.record(3)?)?;
            values.push(EnumValue { name: name(&value)?, number: value.number(2).unwrap_or(0), options });
        }
        let reserved = reserved(ranges(record, 4, 0)?, record.strings(5)?);
        let options = self.options.decode("Enum", &record.record(3)?)?;
        Ok(Enum { name: name(record)?, reserved, options, values, ..Enum::default() })
    }

    fn service(&self, record: &Record) -> Result<Service> {
        let mut methods = Vec::new();
        for method in record.records(2) {
            let method = method?;
            let argument = |of, stream| -> Result<_> {
                Ok(Argument { of: Type::new(dotted_name(&method, of)?), is_stream: method.number(stream) == Some(1) })
            };
            let options = self.options.decode("Method", &method.record(4)?)?;
            methods.push(Method { name: name(&method)?, request: argument(2, 5)?, response: argument(3, 6)?, options });
        }
        Ok(Service { name: name(record)?, options: self.options.decode("Service", &record.record(3)?)?, methods })
    }
}

fn is_proto3_optional(field: &Record) -> bool {
    field.number(17) == Some(1)
}

fn name(record: &Record) -> Result<String> {
    let name = record.string(1)?.unwrap_or_default();
    if is_identifier(name) { Ok(name.to_owned()) } else { Err(malformed!("'{name}' is not a valid name")) }
}

fn dotted_name<'a>(record: &Record<'a>, number: i32) -> Result<&'a str> {
    let name = record.string(number)?.unwrap_or_default();
    let is_valid = name.chars().all(|c| c == '.' || is_package_part(c));
    if is_valid { Ok(name) } else { Err(malformed!("'{name}' is not a valid name")) }
}

fn default(of: &Type, text: &str) -> Option<Value> {
    match of.written.as_str() {
        "string" => Some(Value::Bytes(text.into())),
        "bytes" => Some(Value::Bytes(literal(&format!("\"{text}\""))?.0)),
        _ => text.chars().all(|c| c.is_ascii_alphanumeric() || "_.+-".contains(c)).then(|| Value::Word(text.into())),
    }
}

/// Returns one statement for each range. `beyond` is 1 if the descriptor's ranges have exclusive ends, and otherwise 0.
fn ranges(record: &Record, number: i32, beyond: i32) -> Result<Vec<Vec<Range>>> {
    let ends =
        |range: Record| vec![(range.number(1).unwrap_or(0), range.number(2).unwrap_or(0).saturating_sub(beyond))];
    record.records(number).map(|range| range.map(ends)).collect()
}

fn reserved(numbers: Vec<Vec<Range>>, names: Vec<&str>) -> Vec<Reserved> {
    let names = names.into_iter().map(|name| Reserved::Names(vec![name.to_owned()]));
    numbers.into_iter().map(Reserved::Numbers).chain(names).collect()
}
