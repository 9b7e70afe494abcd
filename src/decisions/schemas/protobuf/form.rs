//! Builds the text by which Protobuf files are compared. Registries print the same descriptor or normalized schema in
//! different ways, so those differences are removed: whether the syntax `proto2` is declared, the spelling of options,
//! and the order of most statements.
//!
//! The order of messages, the order of fields, and the spelling of type names are kept, because they tell versions of a
//! schema apart. Normalizing a file beforehand removes some of these differences too.

use indexmap::IndexMap;
use sorting::Order as _;

use super::lexer::integer;
use super::tree::{Enum, Field, File, Message, Scope, Setting, Value};
use super::{normalize, printer};
use crate::Result;

/// Which options are kept for a comparison.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Options {
    All,
    /// Only the options that Protobuf and Confluent define. Confluent's registry drops all other options from a
    /// descriptor.
    BuiltIn,
}

pub fn print(mut file: File, kept: Options) -> Result<String> {
    let tidier = Tidier { kept, is_proto3: file.is_proto3() };
    if !tidier.is_proto3 {
        file.syntax = None;
    }
    file.imports.order();
    file.imports.dedup();
    tidier.options(&mut file.options);
    tidier.scope(&mut file.scope);
    for service in &mut file.services {
        tidier.options(&mut service.options);
        for method in &mut service.methods {
            tidier.options(&mut method.options);
        }
    }
    // Start with a comment line. The printer never starts a file with a comment, so this text for comparing cannot be
    // mistaken for the text of a stored schema.
    Ok(format!("//\n{}", printer::print(&file)?))
}

struct Tidier {
    kept: Options,
    is_proto3: bool,
}

impl Tidier {
    fn scope(&self, scope: &mut Scope) {
        for message in &mut scope.messages {
            self.message(message);
        }
        for enumeration in &mut scope.enums {
            self.enumeration(enumeration);
        }
        scope.enums.order_by(|one, other| one.name.cmp(&other.name));
        normalize::extends(&mut scope.extends);
        scope.extends.order_by(|one, other| one.message.full_name.cmp(&other.message.full_name));
        for extend in &mut scope.extends {
            self.fields(&mut extend.fields);
        }
    }

    fn message(&self, message: &mut Message) {
        normalize::reserved(&mut message.reserved);
        self.options(&mut message.options);
        self.fields(&mut message.fields);
        message.oneofs.order_by(|one, other| one.name.cmp(&other.name));
        for oneof in &mut message.oneofs {
            self.options(&mut oneof.options);
            self.fields(&mut oneof.fields);
        }
        message.extensions = vec![message.extensions.concat()];
        message.extensions[0].order();
        self.scope(&mut message.scope);
    }

    fn enumeration(&self, enumeration: &mut Enum) {
        normalize::reserved(&mut enumeration.reserved);
        self.options(&mut enumeration.options);
        for value in &mut enumeration.values {
            self.options(&mut value.options);
        }
        // In proto2, the first value is the default, so it keeps its place.
        if let Some(values) = enumeration.values.get_mut(usize::from(!self.is_proto3)..) {
            values.order_by(|one, other| (one.number, &one.name).cmp(&(other.number, &other.name)));
        }
    }

    fn fields(&self, fields: &mut [Field]) {
        for field in fields {
            let implied = Setting::new("json_name", Value::Bytes(field.camel_case_name().into()));
            field.options.retain(|option| *option != implied);
            self.options(&mut field.options);
        }
    }

    /// Writes `(a).b = 1` as `(a) = { b: 1 }`, and gives each option one statement.
    fn options(&self, options: &mut Vec<Setting>) {
        let mut members = IndexMap::new();
        for Setting { path, mut value } in std::mem::take(options) {
            let Some((name, inner)) = path.split_first() else { continue };
            let name = name.replace("(.", "(");
            let is_custom = name.starts_with('(') && !name.starts_with("(confluent.");
            if is_custom && self.kept == Options::BuiltIn {
                continue;
            }
            for part in inner.iter().rev() {
                let part = part.replace('(', "[").replace(')', "]");
                value = Value::Message(Box::new(IndexMap::from([(part, value)])));
            }
            merge(&mut members, name, value, inner.len());
        }
        for (name, value) in members {
            options.push(Setting::new(&name, plain(value)));
        }
        normalize::options(options);
    }
}

/// Adds an option, or a member of an option's value, to `members`. Options with dotted names are merged: for example,
/// `(a).b = 1` and `(a).c = 2` become `(a) = { b: 1, c: 2 }`. `levels` says how many outer levels of `value` come from
/// the dotted name, and only those levels are merged.
fn merge(members: &mut IndexMap<String, Value>, name: String, value: Value, levels: usize) {
    match (members.get_mut(&name), value) {
        (None, value) => _ = members.insert(name, value),
        (Some(Value::Message(earlier)), Value::Message(inner)) if levels > 0 => {
            for (name, value) in *inner {
                merge(earlier, name, value, levels - 1);
            }
        }
        (Some(earlier), value) => {
            let mut items = std::mem::replace(earlier, Value::List(Vec::new())).into_items();
            items.extend(value.into_items());
            *earlier = Value::List(items);
        }
    }
}

/// Gives numbers one spelling, and writes a list of one item as that item.
fn plain(value: Value) -> Value {
    match value {
        Value::Word(word) => match (integer(&word), word.parse::<f64>()) {
            (Some(number), _) => Value::Word(number.to_string()),
            (None, Ok(number)) if number.is_finite() => Value::Word(number.to_string()),
            _ => Value::Word(word),
        },
        Value::List(mut items) if items.len() == 1 => plain(items.remove(0)),
        Value::List(items) => Value::List(items.into_iter().map(plain).collect()),
        Value::Message(members) => {
            Value::Message(Box::new(members.into_iter().map(|(name, value)| (name, plain(value))).collect()))
        }
        Value::Bytes(_) => value,
    }
}
