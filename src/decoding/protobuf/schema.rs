//! Compiles a `.proto` file and its imports.

use std::collections::BTreeMap;

use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumOptions, FileDescriptorProto, MessageOptions,
};
use prost_reflect::{FileDescriptor, MessageDescriptor};
use protox::Compiler;
use protox::file::{File, FileResolver, GoogleFileResolver};

use crate::schema::{Reference, SchemaBudget, SchemaError};

/// The name of the file that the schema id stands for.
const ROOT: &str = "<schema>";
/// A message without fields, and its file.
const EMPTY: (&str, &str) = (".google.protobuf.Empty", "google/protobuf/empty.proto");
/// An import counts as much as this many fields, which leaves room for about a thousand imports in all files.
const IMPORT_WEIGHT: usize = 32;

/// A compiled file.
#[derive(Debug)]
pub struct Schema(FileDescriptor);

impl Schema {
    pub fn parse(text: &str, references: &[Reference], budget: &mut SchemaBudget) -> Result<Self, SchemaError> {
        let has_common_types = references.iter().any(|it| it.name.starts_with("google/type/"));
        let mut files = BTreeMap::new();
        for (name, text) in references.iter().map(|it| (it.name.as_str(), it.text.as_str())).chain([(ROOT, text)]) {
            let mut file = FileDescriptorProto::from(File::from_source(name, text).map_err(SchemaError::invalid)?);
            Reducer { budget, has_common_types }.file(&mut file)?;
            files.insert(name.to_owned(), file);
        }
        let mut compiler = Compiler::with_file_resolver(Files(files));
        compiler.open_file(ROOT).map_err(SchemaError::invalid)?;
        compiler.descriptor_pool().get_file_by_name(ROOT).map(Self).ok_or_else(|| SchemaError::invalid("it is empty"))
    }

    /// Returns the message at these indexes: one among the file's messages, then one for each level of nesting.
    pub fn message(&self, indexes: &[usize]) -> Option<MessageDescriptor> {
        let (first, nested) = indexes.split_first()?;
        // Serializers count the messages in the text, where the entries of maps do not appear.
        let child = |outer: MessageDescriptor, index: &usize| {
            outer.child_messages().filter(|it| !it.is_map_entry()).nth(*index)
        };
        nested.iter().try_fold(self.0.messages().nth(*first)?, child)
    }
}

/// The files that can be imported. No import is ever looked for on the disk.
struct Files(BTreeMap<String, FileDescriptorProto>);

impl FileResolver for Files {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        if let Some(file) = self.0.get(name) {
            return Ok(file.clone().into());
        }
        // A registry does not list the imports that are built into it. Most of them only declare options.
        let empty = || FileDescriptorProto { name: Some(name.to_owned()), ..Default::default() }.into();
        let is_for_options =
            matches!(name, "google/protobuf/descriptor.proto" | "google/protobuf/compiler/plugin.proto");
        Ok(if is_for_options { empty() } else { GoogleFileResolver::new().open_file(name).unwrap_or_else(|_| empty()) })
    }
}

/// Removes from a file what does not affect how a message is read. The compiler would parse the values of options
/// recursively, and compare each field with each reserved range.
struct Reducer<'a> {
    budget: &'a mut SchemaBudget,
    /// True if the references include Google's common types, such as `google.type.Money`.
    has_common_types: bool,
}

impl Reducer<'_> {
    fn file(&mut self, file: &mut FileDescriptorProto) -> Result<(), SchemaError> {
        file.dependency.iter().try_for_each(|name| self.budget.charge(IMPORT_WEIGHT, name.len()))?;
        if file.name() != EMPTY.1 && !file.dependency.iter().any(|it| it == EMPTY.1) {
            file.dependency.push(EMPTY.1.to_owned());
        }
        (file.options, file.source_code_info, file.service, file.extension) = Default::default();
        let scope = file.package().len();
        // Each prefix of the package is a name of its own.
        self.budget.charge(file.package().split('.').count(), scope)?;
        file.enum_type.iter_mut().try_for_each(|it| self.enumeration(it, scope))?;
        file.message_type.iter_mut().try_for_each(|it| self.message(it, scope))
    }

    /// `scope` is the length of the full name of what contains the message.
    fn message(&mut self, message: &mut DescriptorProto, scope: usize) -> Result<(), SchemaError> {
        let scope = scope + 1 + message.name().len();
        self.budget.charge(1, scope)?;
        let map_entry = message.options.as_ref().and_then(|it| it.map_entry);
        message.options = Some(MessageOptions { map_entry, ..Default::default() });
        (message.extension, message.extension_range, message.reserved_range, message.reserved_name) =
            Default::default();
        for oneof in &mut message.oneof_decl {
            self.budget.charge(1, scope + oneof.name().len())?;
            oneof.options = None;
        }
        for field in &mut message.field {
            self.budget.charge(1, scope + field.name().len() + field.type_name().len())?;
            (field.options, field.default_value) = Default::default();
            // The registry has these types built in. As messages without fields, their content is shown by number.
            let name = field.type_name().trim_start_matches('.');
            if name.starts_with("confluent.type.") || (name.starts_with("google.type.") && !self.has_common_types) {
                field.type_name = Some(EMPTY.0.to_owned());
            }
        }
        message.enum_type.iter_mut().try_for_each(|it| self.enumeration(it, scope))?;
        message.nested_type.iter_mut().try_for_each(|it| self.message(it, scope))
    }

    fn enumeration(&mut self, it: &mut EnumDescriptorProto, scope: usize) -> Result<(), SchemaError> {
        self.budget.charge(1, scope + it.name().len())?;
        it.options = Some(EnumOptions { allow_alias: Some(true), ..Default::default() });
        (it.reserved_range, it.reserved_name) = Default::default();
        for value in &mut it.value {
            self.budget.charge(1, scope + value.name().len())?;
            value.options = None;
        }
        Ok(())
    }
}
