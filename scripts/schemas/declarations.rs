//! Writes messages and records in the notation of `wire::schema!`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};

use super::choices::{NOTES, NULL_BY_DEFAULT, TYPES};
use super::kafka::{Field, Message, Versions, primitive};

/// Writes modules, and remembers which choices they used.
#[derive(Default)]
pub struct Declarations {
    used: BTreeSet<&'static str>,
    /// The types of the `model` crate and the `Bytes` that the current module names.
    imports: BTreeSet<&'static str>,
    /// The fields of the current module's structures, by name.
    structures: BTreeMap<String, String>,
    /// The name of the current message.
    message: String,
    /// The structures that the current message adds to the module.
    nested: String,
}

impl Declarations {
    /// Returns the code of a module with `messages`. `wire` is the module's name for the `wire` crate.
    pub fn module(&mut self, messages: &[Message], wire: &str) -> Result<String> {
        self.structures.clear();
        let items = messages.iter().map(|it| self.message(it).with_context(|| it.name.clone()));
        let items = items.collect::<Result<Vec<_>>>()?.join("\n");
        let mut imports = std::mem::take(&mut self.imports);
        let bytes = if imports.remove("Bytes") { "use bytes::Bytes;\n" } else { "" };
        // rustfmt removes the import from `model` if it is empty.
        let model = Vec::from_iter(imports).join(", ");
        let gap = if wire == "crate" { "\n" } else { "" };
        Ok(format!("{bytes}use model::{{{model}}};\n{gap}use {wire}::schema;\n\nschema! {{\n{items}}}\n"))
    }

    /// Returns the entries of `choices` that have matched no field.
    pub fn unused_choices(&self) -> Vec<&'static str> {
        let types = TYPES.iter().flat_map(|(_, _, patterns)| patterns.split_whitespace());
        let all = types.chain(NOTES.iter().map(|(path, _)| *path)).chain(NULL_BY_DEFAULT.iter().copied());
        all.filter(|entry| !self.used.contains(entry)).collect()
    }

    fn message(&mut self, message: &Message) -> Result<String> {
        let Message { name, versions, .. } = message;
        self.message.clone_from(name);
        let key = message.key.map(|key| format!(" key {key},")).unwrap_or_default();
        let flexible = message.flexible.map(|first| format!(", flexible {first}+")).unwrap_or_default();
        let (note, fields) = (self.note(name, 1), self.fields(name, &message.fields, 0)?);
        let nested = std::mem::take(&mut self.nested);
        Ok(format!("{note}    message {name}{key} versions {versions}{flexible} {fields}\n{nested}"))
    }

    /// Declares the type of a field that is a structure, and returns its name. Messages share a structure if they
    /// define it alike. If they do not, the name of the later message is put before the structure's.
    fn structure(&mut self, field: &Field, fields: &[Field]) -> Result<String> {
        let fields = self.fields(&field.kind, fields, field.versions.min)?;
        let mut name = field.kind.clone();
        if self.structures.get(&name).is_some_and(|other| *other != fields) {
            name.insert_str(0, &self.message);
        }
        match self.structures.insert(name.clone(), fields.clone()) {
            None => {
                let note = self.note(&name, 1);
                self.nested += &format!("{note}    struct {name} {fields}\n");
            }
            Some(other) => ensure!(other == fields, "the structure {name} has different fields in different places"),
        }
        Ok(name)
    }

    /// Writes the fields of `owner` in braces. `since` is the first version that has `owner`.
    fn fields(&mut self, owner: &str, fields: &[Field], since: i16) -> Result<String> {
        let lines = fields.iter().map(|it| self.field(owner, it, since).with_context(|| it.name.clone()));
        let lines = lines.collect::<Result<String>>()?;
        Ok(if lines.is_empty() { "{}".to_owned() } else { format!("{{\n{lines}    }}") })
    }

    fn field(&mut self, owner: &str, field: &Field, since: i16) -> Result<String> {
        let path = format!("{owner}.{}", field.name);
        let element = match &field.fields {
            Some(fields) => self.structure(field, fields)?,
            None => self.primitive(&path, field)?.to_owned(),
        };
        let mut kind = if field.is_array { format!("Vec<{element}>") } else { element.clone() };
        if field.nullable.is_some() {
            kind = format!("Option<{kind}>");
        }
        // A field that is as old as its structure starts at 0, so that messages can share the structure.
        let versions = if field.versions.min <= since { Versions { min: 0, ..field.versions } } else { field.versions };
        let clauses = [
            field.tag.map(|tag| format!(", tag {tag}")),
            field.nullable.filter(|first| *first > field.versions.min).map(|first| format!(", nullable {first}+")),
            self.default(&path, field, &element)?.map(|value| format!(", default {value}")),
            field.is_ignorable.then(|| ", ignorable true".to_owned()),
        ];
        let clauses: String = clauses.into_iter().flatten().collect();
        Ok(format!("{}        {}: {kind}, {versions}{clauses};\n", self.note(&path, 2), field.name))
    }

    /// Returns the Rust type for a field's primitive type.
    fn primitive(&mut self, path: &str, field: &Field) -> Result<&'static str> {
        let matches = |pattern: &&str| match pattern.split_at(1) {
            ("*", suffix) => field.name.ends_with(suffix),
            ("@", entity) => field.entity == entity,
            _ => *pattern == field.name || *pattern == path,
        };
        let mut of_kind = TYPES.iter().filter(|(_, kind, _)| *kind == field.kind);
        let chosen = of_kind.find_map(|(name, _, patterns)| Some((*name, patterns.split_whitespace().find(matches)?)));
        self.used.extend(chosen.map(|(_, pattern)| pattern));
        let name = chosen.map_or(primitive(&field.kind)?.0, |(name, _)| name);
        self.imports.extend(Some(name).filter(|name| name.starts_with(char::is_uppercase) && *name != "String"));
        Ok(name)
    }

    /// Returns the expression for a field's default; `None` if that is the default of its Rust type.
    fn default(&mut self, path: &str, field: &Field, element: &str) -> Result<Option<String>> {
        let text = field.default.as_str();
        if field.nullable.is_some() {
            ensure!(text.is_empty() || text == "null", "a nullable field with the default {text} is not supported");
            let exception = NULL_BY_DEFAULT.iter().find(|it| **it == path);
            self.used.extend(exception);
            // Kafka's default is the empty value, unless the schema says null. A tagged field must have the same
            // default, because that is the value which is left out. The others start as `None`.
            let is_empty = field.tag.is_some() && text.is_empty() && exception.is_none();
            let empty = if element == "TopicName" && !field.is_array { "\"\".into()" } else { "Default::default()" };
            return Ok(is_empty.then(|| format!("Some({empty})")));
        }
        Ok(match (field.kind.as_str(), text) {
            // A `TopicName` has no default of its own.
            ("string", _) if !field.is_array && (element == "TopicName" || !text.is_empty()) => {
                Some(format!("{text:?}.into()"))
            }
            (_, "" | "0" | "false") => None,
            _ => {
                let is_literal = !field.is_array && (field.kind == "bool" || field.kind.contains("int"));
                ensure!(is_literal, "the default {text} is not supported for the type {}", field.kind);
                Some(if element.starts_with(char::is_uppercase) { format!("{element}({text})") } else { text.into() })
            }
        })
    }

    fn note(&mut self, path: &str, depth: usize) -> String {
        let Some((path, note)) = NOTES.iter().find(|(it, _)| *it == path) else { return String::new() };
        self.used.insert(path);
        format!("{}/// {note}\n", "    ".repeat(depth))
    }
}
