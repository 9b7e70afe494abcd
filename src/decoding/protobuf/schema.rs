//! Compiles a `.proto` file and its imports.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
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
/// The numbers of `message_type` and `nested_type` in `descriptor.proto`, which are steps in the path of a message.
const FILE_MESSAGES: i32 = 4;
const NESTED_MESSAGES: i32 = 3;

/// A compiled file.
#[derive(Debug)]
pub struct Schema {
    file: FileDescriptor,
    /// The paths of the map entries that are messages in the text, as in a schema that was registered as a descriptor.
    written_entries: BTreeSet<Vec<i32>>,
}

impl Schema {
    pub fn parse(text: &str, references: &[Reference], budget: &mut SchemaBudget) -> Result<Self, SchemaError> {
        let has_common_types = references.iter().any(|it| it.name.starts_with("google/type/"));
        let (mut files, mut written_entries) = (BTreeMap::new(), BTreeSet::new());
        for (name, text) in references.iter().map(|it| (it.name.as_str(), it.text.as_str())).chain([(ROOT, text)]) {
            let mut file = FileDescriptorProto::from(File::from_source(name, text).map_err(SchemaError::invalid)?);
            if name == ROOT {
                collect_written_entries(&file.message_type, &[FILE_MESSAGES], &mut written_entries);
            }
            Reducer { budget, has_common_types }.file(&mut file)?;
            files.insert(name.to_owned(), file);
        }
        let mut compiler = Compiler::with_file_resolver(Files(files));
        compiler.open_file(ROOT).map_err(SchemaError::invalid)?;
        let file =
            compiler.descriptor_pool().get_file_by_name(ROOT).ok_or_else(|| SchemaError::invalid("it is empty"))?;
        Ok(Self { file, written_entries })
    }

    /// Returns the message at these indexes: one among the file's messages, then one for each level of nesting.
    pub fn message(&self, indexes: &[usize]) -> Option<MessageDescriptor> {
        let (first, nested) = indexes.split_first()?;
        // Python's serializer counts all map entries, so its index may be beyond the messages of the text.
        let child = |outer: MessageDescriptor, index: &usize| {
            self.children(&outer).nth(*index).or_else(|| outer.child_messages().nth(*index))
        };
        nested.iter().try_fold(self.file.messages().nth(*first)?, child)
    }

    /// Returns a message and its indexes: the one with this full name or this end of it, or else the first.
    pub fn find(&self, name: Option<&str>) -> Result<(MessageDescriptor, Vec<usize>), SchemaError> {
        let mut all = Vec::from_iter(self.file.messages().zip((0..).map(|index| vec![index])));
        let Some(name) = name.map(|name| name.trim_start_matches('.')) else {
            return all.into_iter().next().ok_or_else(|| SchemaError::Unsuitable("it has no message".to_owned()));
        };
        let mut visited = 0;
        while let Some((outer, indexes)) = all.get(visited).cloned() {
            all.extend(self.children(&outer).zip((0..).map(|index| [&indexes[..], &[index]].concat())));
            visited += 1;
        }
        all.retain(|(message, _)| !message.is_map_entry());
        let suffix = format!(".{name}");
        let alike = Vec::from_iter(all.iter().filter(|(message, _)| message.full_name().ends_with(&suffix)));
        match (all.iter().find(|(message, _)| message.full_name() == name), &alike[..]) {
            (Some(found), _) | (None, &[found]) => Ok(found.clone()),
            _ => {
                let names = Vec::from_iter(all.iter().map(|(message, _)| message.full_name())).join(", ");
                Err(SchemaError::Unsuitable(format!("the message must be one of {names:.1000}")))
            }
        }
    }

    /// Returns the nested messages that have an index: those in the text, where a `map` field does not show its entry.
    fn children(&self, outer: &MessageDescriptor) -> impl Iterator<Item = MessageDescriptor> {
        outer.child_messages().filter(|child| !child.is_map_entry() || self.written_entries.contains(child.path()))
    }
}

fn collect_written_entries(messages: &[DescriptorProto], path: &[i32], found: &mut BTreeSet<Vec<i32>>) {
    for (index, message) in (0..).zip(messages) {
        if is_written_entry(message) {
            found.insert([path, &[index]].concat());
        }
        collect_written_entries(&message.nested_type, &[path, &[index, NESTED_MESSAGES]].concat(), found);
    }
}

/// Returns true for a message with `option map_entry = true` and the fields of a map entry.
fn is_written_entry(message: &DescriptorProto) -> bool {
    let (Some(options), [key, value]) = (&message.options, &message.field[..]) else { return false };
    let has_option = options.uninterpreted_option.iter().any(|option| {
        matches!(&option.name[..], [name] if name.name_part == "map_entry") && option.identifier_value() == "true"
    });
    let has_plain_key = key.type_name.is_none() && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes);
    let is_repeated = [key.label(), value.label()].contains(&Label::Repeated);
    has_option && has_plain_key && !is_repeated && (key.number(), value.number()) == (1, 2)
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
        let map_entry =
            message.options.as_ref().and_then(|it| it.map_entry).or(is_written_entry(message).then_some(true));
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
