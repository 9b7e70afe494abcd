//! The definitions of a schema and its imports, by their full names.

use std::collections::BTreeMap;

use super::tree::{Enum, Field, Message, Scope};
use super::{Schema, builtin};

#[derive(Default)]
pub struct Index<'a> {
    pub messages: BTreeMap<&'a str, &'a Message>,
    pub enums: BTreeMap<&'a str, &'a Enum>,
    /// The names of the imported messages without their packages.
    pub imported_names: BTreeMap<&'a str, &'a str>,
    /// The extension fields, grouped by the message that they extend.
    pub extensions: BTreeMap<&'a str, BTreeMap<String, &'a Field>>,
}

impl<'a> Index<'a> {
    pub fn of_standard_options() -> Self {
        let mut index = Self::default();
        if let Some(file) = &*builtin::DESCRIPTOR {
            index.add(&file.scope);
        }
        index
    }

    pub fn new(schema: &'a Schema) -> Self {
        let mut index = Self::of_standard_options();
        for file in schema.imported.iter().chain([&schema.file]) {
            index.add(&file.scope);
        }
        for file in &schema.imported {
            index.add_imported_names(&file.scope, file.scope.full_name.len());
        }
        index
    }

    fn add_imported_names(&mut self, scope: &'a Scope, package_bytes: usize) {
        for message in &scope.messages {
            let name = &message.scope.full_name;
            self.imported_names.insert(name, &name[package_bytes..]);
            self.add_imported_names(&message.scope, package_bytes);
        }
    }

    fn add(&mut self, scope: &'a Scope) {
        for message in &scope.messages {
            self.messages.insert(&message.scope.full_name, message);
            self.add(&message.scope);
        }
        for enumeration in &scope.enums {
            self.enums.insert(&enumeration.full_name, enumeration);
        }
        for extend in &scope.extends {
            let fields = extend.fields.iter().map(|field| (format!("{}.{}", scope.full_name, field.name), field));
            self.extensions.entry(&extend.message.full_name).or_default().extend(fields);
        }
    }
}
