//! Writes a `FileDescriptorProto` as Confluent's registry does: with the names of types as they are spelled, and the
//! fields of oneofs first. The numbers are those of the fields in `google/protobuf/descriptor.proto`.

use std::collections::BTreeSet;

use sorting::Collect as _;

use super::Index;
use super::lexer::{escape, integer};
use super::options::Options;
use super::tree::{
    Enum, Field, File, Kind, Label, Message, Range, Reserved, Scope, Service, TYPE_ENUM, TYPE_GROUP, TYPE_MESSAGE,
    Value,
};
use super::wire::Builder;
use crate::Result;
use crate::limits::Budget;

pub fn file(file: &File, index: &Index, budget: &Budget) -> Result<Vec<u8>> {
    let is_linked = file.types().iter().all(|of| of.written == of.full_name);
    let encoder = Encoder { options: Options { index, budget }, is_proto3: file.is_proto3(), is_linked };
    let mut out = Builder::named("default");
    if !file.package.is_empty() {
        out.string(2, &file.package);
    }
    let mut seen = BTreeSet::new();
    for (index, import) in (0..).zip(file.imports.iter().filter(|import| seen.insert(&import.path))) {
        out.string(3, &import.path);
        if import.is_public {
            out.number(10, index);
        }
    }
    encoder.scope(&mut out, &file.scope, [4, 5, 7])?;
    for service in &file.services {
        out.record(6, encoder.service(service, &file.scope.full_name)?);
    }
    out.unless_empty(8, encoder.options.encode("File", &file.options, &file.scope.full_name)?);
    if let Some(syntax) = &file.syntax {
        out.string(12, syntax);
    }
    Ok(out.finish())
}

struct Encoder<'a> {
    options: Options<'a>,
    is_proto3: bool,
    /// True if all types are written with their full names, as in a file that was normalized or sent as a descriptor.
    /// For such a file, we set `type` to `TYPE_MESSAGE` in the descriptor of each map field. Otherwise Confluent's
    /// JavaScript client misreads the field.
    is_linked: bool,
}

impl Encoder<'_> {
    fn scope(&self, out: &mut Builder, scope: &Scope, [messages, enums, extensions]: [i32; 3]) -> Result<()> {
        for message in &scope.messages {
            out.record(messages, self.message(message)?);
        }
        for enumeration in &scope.enums {
            out.record(enums, self.enumeration(enumeration, &scope.full_name)?);
        }
        for extend in &scope.extends {
            for field in &extend.fields {
                self.options.budget.spend(extend.message.written.len())?;
                let mut extension = self.field(field, field.label, &scope.full_name)?;
                extension.string(2, &extend.message.written);
                out.record(extensions, extension);
            }
        }
        Ok(())
    }

    fn message(&self, message: &Message) -> Result<Builder> {
        let (mut out, scope) = (Builder::named(&message.name), &message.scope.full_name);
        self.scope(&mut out, &message.scope, [3, 4, 6])?;
        for (index, oneof) in (0..).zip(&message.oneofs) {
            out.record(8, oneof_declaration(&oneof.name, self.options.encode("Oneof", &oneof.options, scope)?));
            for field in &oneof.fields {
                let mut field = self.field(field, Some(Label::Optional), scope)?;
                field.number(9, index);
                out.record(2, field);
            }
        }
        self.plain_fields(&mut out, message)?;
        for numbers in message.extensions.iter().flatten() {
            out.record(5, range(*numbers, 1));
        }
        out.unless_empty(7, self.options.encode("Message", &message.options, scope)?);
        reserved(&mut out, &message.reserved, [9, 10], 1);
        Ok(out)
    }

    /// Writes the fields that are not in a oneof. Each map also gets a message for its entries, and each optional field
    /// of proto3 gets a oneof of its own.
    fn plain_fields(&self, out: &mut Builder, message: &Message) -> Result<()> {
        let oneofs = message.oneofs.iter().map(|oneof| oneof.name.clone());
        let mut names = message.all_fields().map(|field| field.name.clone()).chain(oneofs).collect_set();
        let mut next_oneof = message.oneofs.len() as i32;
        for field in &message.fields {
            let mut encoded = self.field(field, field.label, &message.scope.full_name)?;
            if let Some(entry) = field.map_entry() {
                out.record(3, self.message(&entry)?);
            }
            if self.is_proto3 && field.label == Some(Label::Optional) {
                let mut name = format!("_{}", field.name);
                while !names.insert(name.clone()) {
                    self.options.budget.spend(name.len())?;
                    name.insert(0, 'X');
                }
                out.record(8, oneof_declaration(&name, Builder::default()));
                encoded.number(9, next_oneof);
                next_oneof += 1;
            }
            out.record(2, encoded);
        }
        Ok(())
    }

    fn field(&self, field: &Field, label: Option<Label>, scope: &str) -> Result<Builder> {
        let mut out = Builder::named(&field.name);
        out.number(3, field.number);
        if let Some(label) = if field.is_repeated() { Some(Label::Repeated) } else { label } {
            out.number(4, label as i32);
        }
        match field.of.kind {
            _ if field.map_key.is_some() => {
                if self.is_linked {
                    out.number(5, TYPE_MESSAGE);
                }
                out.string(6, &field.entry_name());
            }
            Kind::Scalar(code) => out.number(5, code),
            Kind::Unknown => out.string(6, &field.of.written),
            Kind::Message | Kind::Enum => {
                let code = if field.of.kind == Kind::Enum { TYPE_ENUM } else { TYPE_MESSAGE };
                out.number(5, if field.group.is_some() { TYPE_GROUP } else { code });
                out.string(6, &field.of.written);
            }
        }
        match field.option("default") {
            Some(Value::Bytes(bytes)) if field.of.written == "bytes" => out.string(7, &escape(bytes)),
            Some(Value::Bytes(bytes)) => out.string(7, &String::from_utf8_lossy(bytes)),
            Some(Value::Word(word)) => out.string(7, &integer(word).map_or(word.clone(), |number| number.to_string())),
            _ => {}
        }
        out.unless_empty(8, self.options.encode("Field", &field.options, scope)?);
        if let Some(Value::Bytes(name)) = field.option("json_name") {
            out.string(10, &String::from_utf8_lossy(name));
        }
        if self.is_proto3 && field.label == Some(Label::Optional) {
            out.number(17, 1);
        }
        Ok(out)
    }

    fn enumeration(&self, enumeration: &Enum, scope: &str) -> Result<Builder> {
        let mut out = Builder::named(&enumeration.name);
        for value in &enumeration.values {
            let mut encoded = Builder::named(&value.name);
            encoded.number(2, value.number);
            encoded.unless_empty(3, self.options.encode("EnumValue", &value.options, scope)?);
            out.record(2, encoded);
        }
        out.unless_empty(3, self.options.encode("Enum", &enumeration.options, scope)?);
        reserved(&mut out, &enumeration.reserved, [4, 5], 0);
        Ok(out)
    }

    fn service(&self, service: &Service, scope: &str) -> Result<Builder> {
        let mut out = Builder::named(&service.name);
        for method in &service.methods {
            let mut encoded = Builder::named(&method.name);
            for (argument, of, stream) in [(&method.request, 2, 5), (&method.response, 3, 6)] {
                encoded.string(of, &argument.of.written);
                encoded.number(stream, argument.is_stream.into());
            }
            encoded.unless_empty(4, self.options.encode("Method", &method.options, scope)?);
            out.record(2, encoded);
        }
        out.unless_empty(3, self.options.encode("Service", &service.options, scope)?);
        Ok(out)
    }
}

fn oneof_declaration(name: &str, options: Builder) -> Builder {
    let mut out = Builder::named(name);
    out.record(2, options);
    out
}

/// Encodes a range. `beyond` is 1 if the encoded end is exclusive, and otherwise 0.
fn range((first, last): Range, beyond: i32) -> Builder {
    let mut out = Builder::default();
    out.number(1, first);
    out.number(2, last.saturating_add(beyond));
    out
}

fn reserved(out: &mut Builder, statements: &[Reserved], [ranges, names]: [i32; 2], beyond: i32) {
    for statement in statements {
        match statement {
            Reserved::Numbers(all) => all.iter().for_each(|numbers| out.record(ranges, range(*numbers, beyond))),
            Reserved::Names(all) => all.iter().for_each(|name| out.string(names, name)),
        }
    }
}
