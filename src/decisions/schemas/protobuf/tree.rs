//! The syntax tree of a `.proto` file. Full names start with a dot, and are filled in by `link`.

use indexmap::IndexMap;

pub const MAX_FIELD_NUMBER: i32 = (1 << 29) - 1;

/// The types of fields in the order of `FieldDescriptorProto.Type`, which counts from 1. The empty strings stand for
/// groups, messages and enums.
pub const SCALARS: [&str; 18] = [
    "double", "float", "int64", "uint64", "int32", "fixed64", "fixed32", "bool", "string", "", "", "bytes", "uint32",
    "", "sfixed32", "sfixed64", "sint32", "sint64",
];
pub const TYPE_GROUP: i32 = 10;
pub const TYPE_MESSAGE: i32 = 11;
pub const TYPE_ENUM: i32 = 14;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct File {
    pub syntax: Option<String>,
    pub package: String,
    pub imports: Vec<Import>,
    pub options: Vec<Setting>,
    pub scope: Scope,
    pub services: Vec<Service>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Import {
    pub is_public: bool,
    pub path: String,
}

/// What both a file and a message can define.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Scope {
    /// The full name of the package or message.
    pub full_name: String,
    pub messages: Vec<Message>,
    pub enums: Vec<Enum>,
    pub extends: Vec<Extend>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Message {
    pub name: String,
    pub reserved: Vec<Reserved>,
    pub options: Vec<Setting>,
    pub fields: Vec<Field>,
    pub oneofs: Vec<Oneof>,
    pub extensions: Vec<Vec<Range>>,
    pub scope: Scope,
    /// True if the text has no `message` statement for this message, because a group or a map field implies it.
    pub is_implied: bool,
}

/// The first and the last number.
pub type Range = (i32, i32);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reserved {
    Numbers(Vec<Range>),
    Names(Vec<String>),
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Oneof {
    pub name: String,
    pub options: Vec<Setting>,
    pub fields: Vec<Field>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Field {
    pub label: Option<Label>,
    pub map_key: Option<Box<Type>>,
    pub of: Type,
    pub name: String,
    pub number: i32,
    /// Includes `default` and `json_name`.
    pub options: Vec<Setting>,
    /// The index of a group's body among the messages of the field's scope.
    pub group: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    Optional = 1,
    Required = 2,
    Repeated = 3,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Type {
    pub written: String,
    /// The full name of a message or an enum. For any other type, this is the same as `written`.
    pub full_name: String,
    pub kind: Kind,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Kind {
    #[default]
    Unknown,
    /// A scalar type, with its code in `FieldDescriptorProto.Type`.
    Scalar(i32),
    Message,
    Enum,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Enum {
    pub name: String,
    pub full_name: String,
    pub reserved: Vec<Reserved>,
    pub options: Vec<Setting>,
    pub values: Vec<EnumValue>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct EnumValue {
    pub name: String,
    pub number: i32,
    pub options: Vec<Setting>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Extend {
    pub message: Type,
    pub fields: Vec<Field>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Service {
    pub name: String,
    pub options: Vec<Setting>,
    pub methods: Vec<Method>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Method {
    pub name: String,
    pub request: Argument,
    pub response: Argument,
    pub options: Vec<Setting>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Argument {
    pub is_stream: bool,
    pub of: Type,
}

/// An option with its value.
#[derive(Clone, Debug, PartialEq)]
pub struct Setting {
    /// The parts of the dotted name. A part that names an extension includes its parentheses.
    pub path: Vec<String>,
    pub value: Value,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A number, a boolean or an enum value, as it was written.
    Word(String),
    Bytes(Vec<u8>),
    List(Vec<Value>),
    /// The members of a message, by name. The name of an extension includes its brackets.
    Message(Box<IndexMap<String, Value>>),
}

impl File {
    /// Returns every use of a type, except as the key of a map.
    pub fn types(&self) -> Vec<&Type> {
        let methods = self.services.iter().flat_map(|service| &service.methods);
        let mut types: Vec<_> = methods.flat_map(|method| [&method.request.of, &method.response.of]).collect();
        let mut scopes = vec![&self.scope];
        while let Some(scope) = scopes.pop() {
            for message in &scope.messages {
                types.extend(message.all_fields().map(|field| &field.of));
                scopes.push(&message.scope);
            }
            for extend in &scope.extends {
                types.push(&extend.message);
                types.extend(extend.fields.iter().map(|field| &field.of));
            }
        }
        types
    }

    pub fn is_proto3(&self) -> bool {
        self.syntax.as_deref() == Some("proto3")
    }
}

impl Message {
    /// Returns all fields, including those in oneofs.
    pub fn all_fields(&self) -> impl Iterator<Item = &Field> {
        self.fields.iter().chain(self.oneofs.iter().flat_map(|oneof| &oneof.fields))
    }

    /// If this message is the entry message that a descriptor has for a map field, returns the map's key and value
    /// types.
    pub fn as_map_entry(&self) -> Option<(&Type, &Type)> {
        let ([key, value], [option]) = (&self.fields[..], &self.options[..]) else { return None };
        let (key, value) = if key.number < value.number { (key, value) } else { (value, key) };
        (*option == Setting::map_entry()).then_some((&key.of, &value.of))
    }
}

impl Field {
    pub fn option(&self, name: &str) -> Option<&Value> {
        self.options.iter().find(|option| option.path == [name]).map(|option| &option.value)
    }

    pub fn is_repeated(&self) -> bool {
        self.label == Some(Label::Repeated) || self.map_key.is_some()
    }

    /// Returns the entry message of a map field, or `None` for any other field. A map is encoded as a list of such
    /// entries.
    pub fn map_entry(&self) -> Option<Message> {
        let field =
            |name: &str, number, of: &Type| Field { name: name.into(), number, of: of.clone(), ..Field::default() };
        let fields = vec![field("key", 1, self.map_key.as_ref()?), field("value", 2, &self.of)];
        Some(Message { name: self.entry_name(), fields, options: vec![Setting::map_entry()], ..Message::default() })
    }

    /// Returns the name in Protobuf's JSON, unless the option `json_name` gives another.
    pub fn camel_case_name(&self) -> String {
        let mut name = String::new();
        let mut starts_word = false;
        for letter in self.name.chars() {
            if letter != '_' {
                name.push(if starts_word { letter.to_ascii_uppercase() } else { letter });
            }
            starts_word = letter == '_';
        }
        name
    }

    /// Returns the name of a map's entry message. Unlike `protoc`, the registry does not capitalize a field name of one
    /// word: `tags` gives `tagsEntry`, whereas `my_tags` gives `MyTagsEntry`.
    pub fn entry_name(&self) -> String {
        let mut name = String::new();
        let mut starts_word = self.name.contains('_');
        for letter in self.name.chars() {
            if letter != '_' || name.is_empty() {
                name.push(if starts_word { letter.to_ascii_uppercase() } else { letter });
            }
            starts_word = letter == '_';
        }
        name + "Entry"
    }
}

impl Label {
    pub const ALL: [Self; 3] = [Self::Optional, Self::Required, Self::Repeated];

    pub fn keyword(self) -> &'static str {
        match self {
            Self::Optional => "optional",
            Self::Required => "required",
            Self::Repeated => "repeated",
        }
    }
}

impl Type {
    pub fn new(name: &str) -> Self {
        let scalar = SCALARS.iter().position(|scalar| *scalar == name && !name.is_empty());
        let kind = scalar.map_or(Kind::Unknown, |index| Kind::Scalar(index as i32 + 1));
        Self { written: name.to_owned(), full_name: name.to_owned(), kind }
    }

    /// Returns true for numbers, booleans and enums, whose lists may be packed.
    pub fn is_numeric(&self) -> bool {
        matches!(self.kind, Kind::Scalar(_) | Kind::Enum) && !matches!(self.full_name.as_str(), "string" | "bytes")
    }
}

impl Setting {
    pub fn new(name: &str, value: Value) -> Self {
        Self { path: vec![name.to_owned()], value }
    }

    pub fn map_entry() -> Self {
        Self::new("map_entry", Value::Word("true".into()))
    }
}

impl Value {
    /// Returns the items of a list, or else the value itself.
    pub fn into_items(self) -> Vec<Value> {
        if let Self::List(items) = self { items } else { vec![self] }
    }
}
