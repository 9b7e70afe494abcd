//! The messages of a Protobuf schema and its imports as they are encoded.

use std::collections::BTreeMap;

use prost_reflect::prost::encoding::WireType;
use sorting::Order as _;

use super::tree::{self, Label, Value};

/// A schema with all the types that it imports.
#[derive(Debug, Default)]
pub struct Layout {
    /// All messages, with the entries of maps.
    pub messages: Vec<Message>,
    /// All enums.
    pub enums: Vec<Enum>,
    /// The messages at the top of the schema's own file, in their order.
    pub top: Vec<usize>,
    /// The name of a type that no file defines, which can happen in a stored schema. Fields of undefined types are left
    /// out of the layout.
    pub unknown_type: Option<String>,
}

/// A message.
#[derive(Debug, Default)]
pub struct Message {
    /// The full name, without a leading dot.
    pub name: String,
    /// The fields, ordered by number. Two fields may have the same number.
    pub fields: Vec<Field>,
    /// The nested messages that the text defines, in their order. The implicit entry message of a `map` field is not
    /// listed.
    pub nested: Vec<usize>,
    /// The names of its oneofs.
    pub oneofs: Vec<String>,
    /// The number of fields that are spelled `map`.
    pub map_count: usize,
    /// True for the entry of a map.
    pub is_map_entry: bool,
    /// The indexes of the fields by their names and their JSON names.
    by_name: BTreeMap<String, usize>,
}

/// A field.
#[derive(Debug)]
pub struct Field {
    /// The name in the text.
    pub name: String,
    /// The number.
    pub number: u32,
    /// The type; for a map, its entry.
    pub kind: Kind,
    /// How often it occurs.
    pub shape: Shape,
    /// True for a group.
    pub is_group: bool,
    /// The index of its oneof in [`Message::oneofs`].
    pub oneof: Option<usize>,
}

/// How often a field occurs in an encoded message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// Once, or not at all if its value is the default of its type.
    Implicit,
    /// At most once.
    Optional,
    /// Once.
    Required,
    /// Once for each item.
    List,
    /// Once for all items.
    Packed,
    /// Once for each entry.
    Map,
}

/// The type of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are Protobuf's")]
pub enum Kind {
    Double,
    Float,
    Int32,
    Int64,
    Uint32,
    Uint64,
    Sint32,
    Sint64,
    Fixed32,
    Fixed64,
    Sfixed32,
    Sfixed64,
    Bool,
    String,
    Bytes,
    /// An index into [`Layout::enums`].
    Enum(usize),
    /// An index into [`Layout::messages`].
    Message(usize),
}

/// An enum.
#[derive(Debug, Default)]
pub struct Enum {
    /// The full name, without a leading dot.
    pub name: String,
    /// The numbers by name.
    pub numbers: BTreeMap<String, i32>,
    /// The first name of each number.
    pub names: BTreeMap<i32, String>,
}

impl Message {
    /// Returns the first field with this number.
    pub fn field(&self, number: u32) -> Option<&Field> {
        let first = self.fields.partition_point(|field| field.number < number);
        self.fields.get(first).filter(|field| field.number == number)
    }

    /// Returns the field with this name, or else with this JSON name.
    pub fn field_named(&self, name: &str) -> Option<&Field> {
        self.by_name.get(name).map(|index| &self.fields[*index])
    }

    /// Sets the fields, which come with their JSON names.
    fn set_fields(&mut self, mut fields: Vec<(Field, String)>) {
        fields.order_by_key(|(field, _)| field.number);
        for (index, (field, json_name)) in fields.into_iter().enumerate() {
            self.by_name.entry(json_name).or_insert(index);
            self.by_name.insert(field.name.clone(), index);
            self.fields.push(field);
        }
    }
}

impl Kind {
    /// Returns how one value is encoded, unless it is a group.
    pub fn wire_type(self) -> WireType {
        match self {
            Self::Double | Self::Fixed64 | Self::Sfixed64 => WireType::SixtyFourBit,
            Self::Float | Self::Fixed32 | Self::Sfixed32 => WireType::ThirtyTwoBit,
            Self::String | Self::Bytes | Self::Message(_) => WireType::LengthDelimited,
            _ => WireType::Varint,
        }
    }
}

impl Layout {
    pub(crate) fn of(schema: &super::Schema) -> Self {
        let mut builder = Builder::default();
        for file in &schema.imported {
            builder.declare(&file.scope, file);
        }
        builder.layout.top = builder.declare(&schema.file.scope, &schema.file);
        for (index, (message, is_proto3)) in std::mem::take(&mut builder.declared).into_iter().enumerate() {
            let fields = builder.fields(message, is_proto3);
            builder.layout.messages[index].set_fields(fields);
        }
        builder.layout
    }
}

#[derive(Default)]
struct Builder<'a> {
    layout: Layout,
    /// The messages and enums by their full names.
    kinds: BTreeMap<&'a str, Kind>,
    /// The declared messages, in the same order as in the layout, each with a flag that says whether its file is
    /// proto3. The layout's implicit map entries come after these.
    declared: Vec<(&'a tree::Message, bool)>,
}

impl<'a> Builder<'a> {
    /// Adds the types of a scope without their fields, and returns the indexes of its messages.
    fn declare(&mut self, scope: &'a tree::Scope, file: &tree::File) -> Vec<usize> {
        for enumeration in &scope.enums {
            let name = enumeration.full_name.trim_start_matches('.').to_owned();
            let mut values = Enum { name, ..Enum::default() };
            for value in &enumeration.values {
                values.numbers.insert(value.name.clone(), value.number);
                values.names.entry(value.number).or_insert_with(|| value.name.clone());
            }
            self.kinds.insert(&enumeration.full_name, Kind::Enum(self.layout.enums.len()));
            self.layout.enums.push(values);
        }
        let mut indexes = Vec::new();
        for message in &scope.messages {
            let nested = self.declare(&message.scope, file);
            indexes.push(self.layout.messages.len());
            self.kinds.insert(&message.scope.full_name, Kind::Message(self.layout.messages.len()));
            self.declared.push((message, file.is_proto3()));
            self.layout.messages.push(Message {
                name: message.scope.full_name.trim_start_matches('.').to_owned(),
                nested,
                oneofs: message.oneofs.iter().map(|oneof| oneof.name.clone()).collect(),
                map_count: message.fields.iter().filter(|field| field.map_key.is_some()).count(),
                is_map_entry: is_map_entry(message),
                ..Message::default()
            });
        }
        indexes
    }

    fn fields(&mut self, message: &tree::Message, is_proto3: bool) -> Vec<(Field, String)> {
        let mut all = Vec::from_iter(message.fields.iter().map(|field| (field, None)));
        for (index, oneof) in message.oneofs.iter().enumerate() {
            all.extend(oneof.fields.iter().map(|field| (field, Some(index))));
        }
        let mut fields = Vec::new();
        for (field, oneof) in all {
            let Some(kind) = self.kind(field) else {
                self.layout.unknown_type.get_or_insert_with(|| field.of.written.clone());
                continue;
            };
            let shape = if oneof.is_some() { Shape::Optional } else { self.shape(field, kind, is_proto3) };
            let json_name = match field.option("json_name") {
                Some(Value::Bytes(name)) => String::from_utf8_lossy(name).into_owned(),
                _ => field.camel_case_name(),
            };
            let (name, number) = (field.name.clone(), field.number.cast_unsigned());
            fields.push((Field { name, number, kind, shape, is_group: field.group.is_some(), oneof }, json_name));
        }
        fields
    }

    fn kind(&mut self, field: &tree::Field) -> Option<Kind> {
        let Some(entry) = field.map_entry() else { return self.kind_of(&field.of) };
        for part in &entry.fields {
            self.kind_of(&part.of)?;
        }
        let mut message =
            Message { name: entry.name.clone(), is_map_entry: is_map_entry(&entry), ..Message::default() };
        message.set_fields(self.fields(&entry, false));
        self.layout.messages.push(message);
        Some(Kind::Message(self.layout.messages.len() - 1))
    }

    fn kind_of(&self, of: &tree::Type) -> Option<Kind> {
        Some(match of.full_name.as_str() {
            "double" => Kind::Double,
            "float" => Kind::Float,
            "int32" => Kind::Int32,
            "int64" => Kind::Int64,
            "uint32" => Kind::Uint32,
            "uint64" => Kind::Uint64,
            "sint32" => Kind::Sint32,
            "sint64" => Kind::Sint64,
            "fixed32" => Kind::Fixed32,
            "fixed64" => Kind::Fixed64,
            "sfixed32" => Kind::Sfixed32,
            "sfixed64" => Kind::Sfixed64,
            "bool" => Kind::Bool,
            "string" => Kind::String,
            "bytes" => Kind::Bytes,
            name => *self.kinds.get(name)?,
        })
    }

    fn shape(&self, field: &tree::Field, kind: Kind, is_proto3: bool) -> Shape {
        let is_packed = match field.option("packed") {
            Some(Value::Word(word)) => word == "true",
            _ => is_proto3,
        };
        match (field.is_repeated(), kind) {
            (true, Kind::Message(index)) if self.layout.messages[index].is_map_entry => Shape::Map,
            (true, _) if is_packed && field.of.is_numeric() => Shape::Packed,
            (true, _) => Shape::List,
            _ if field.label == Some(Label::Required) => Shape::Required,
            (_, Kind::Message(_)) => Shape::Optional,
            _ if is_proto3 && field.label.is_none() => Shape::Implicit,
            _ => Shape::Optional,
        }
    }
}

/// Returns true if a message is the entry type of a map that can be shown as a JSON object. A registry also accepts
/// maps whose keys cannot be member names in JSON, such as `bytes`. We treat those maps as lists of entries.
fn is_map_entry(message: &tree::Message) -> bool {
    let Some((key, value)) = message.as_map_entry() else { return false };
    let has_plain_key =
        matches!(key.kind, tree::Kind::Scalar(_)) && !matches!(key.full_name.as_str(), "double" | "float" | "bytes");
    let has_part = |number| message.fields.iter().any(|field| field.number == number && !field.is_repeated());
    has_plain_key && value.kind != tree::Kind::Unknown && has_part(1) && has_part(2)
}
