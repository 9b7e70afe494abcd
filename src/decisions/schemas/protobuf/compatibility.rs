//! Compares two Protobuf schemas. Messages are paired by name, and their fields by number.
//!
//! As in Confluent's registry, the type of a field is not compared when it moves between a oneof and the plain fields.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use sorting::Collect as _;

use super::tree::{Field, Kind, Label, Message, Scope, Type};
use super::{Index, Schema};
use crate::Result;
use crate::comparison::Problems;
use crate::limits::{Budget, brief};

pub fn compare(reader: &Schema, writer: &Schema) -> Result<Problems> {
    let (package, written) = (&reader.file.package, &writer.file.package);
    if package != written {
        return Ok(Problems::mismatch(&format!("package '{package}'"), &format!("package '{written}'")));
    }
    let (seen, waiting, budget) = Default::default();
    let mut comparison = Comparison { reader: Index::new(reader), writer: Index::new(writer), seen, waiting, budget };
    let mut problems = comparison.scopes(&reader.file.scope, &writer.file.scope);
    while let Some((name, written)) = comparison.waiting.pop_front() {
        if let (Some(reader), Some(writer)) =
            (comparison.reader.messages.get(name), comparison.writer.messages.get(written))
        {
            problems.add_under(name.trim_start_matches('.'), comparison.messages(reader, writer)?);
        }
    }
    Ok(problems)
}

struct Comparison<'a> {
    reader: Index<'a>,
    writer: Index<'a>,
    seen: BTreeSet<(&'a str, &'a str)>,
    /// The pairs of messages that remain to be compared, by their full names in the reader and in the writer. These are
    /// the schemas' own messages, and the imported messages that they use.
    waiting: VecDeque<(&'a str, &'a str)>,
    budget: Budget,
}

fn by_number<'a>(fields: impl IntoIterator<Item = &'a Field>) -> BTreeMap<i32, &'a Field> {
    fields.into_iter().map(|field| (field.number, field)).collect_map()
}

impl<'a> Comparison<'a> {
    fn visit(&mut self, reader: &'a str, writer: &'a str) {
        if self.seen.insert((reader, writer)) {
            self.waiting.push_back((reader, writer));
        }
    }

    /// Returns true if both types are imported messages whose names differ at most in their packages.
    fn has_moved(&self, reader: &Type, writer: &Type) -> bool {
        let name = self.reader.imported_names.get(reader.full_name.as_str());
        name.is_some() && name == self.writer.imported_names.get(writer.full_name.as_str())
    }

    fn scopes(&mut self, reader: &'a Scope, writer: &'a Scope) -> Problems {
        let by_name = |scope: &'a Scope| -> BTreeMap<_, _> {
            scope.messages.iter().map(|message| (message.scope.full_name.as_str(), message)).collect_map()
        };
        let (mut problems, messages) = (Problems::default(), by_name(reader));
        for (name, written) in by_name(writer) {
            match messages.get(name) {
                _ if written.as_map_entry().is_some() => {}
                None => problems.report(&name[1..], "the reader lacks this message"),
                Some(message) => {
                    self.visit(name, name);
                    problems.add(self.scopes(&message.scope, &written.scope));
                }
            }
        }
        problems
    }

    fn messages(&mut self, reader: &'a Message, writer: &'a Message) -> Result<Problems> {
        self.budget.spend(reader.all_fields().count() + writer.all_fields().count())?;
        let mut problems = self.oneofs(reader, writer)?;
        let (fields, written) = (by_number(&reader.fields), by_number(&writer.fields));
        for (number, field) in &fields {
            if let Some(written) = written.get(number) {
                problems.add_under(&field.name, self.fields(field, written)?);
            } else if field.label == Some(Label::Required) {
                problems.report(&field.name, "the reader requires this field, and the writer lacks it");
            }
        }
        for (number, field) in written {
            if field.label == Some(Label::Required) && !fields.contains_key(&number) {
                problems.report(&field.name, "the writer requires this field, and the reader lacks it");
            }
        }
        Ok(problems)
    }

    fn oneofs(&mut self, reader: &'a Message, writer: &'a Message) -> Result<Problems> {
        let by_name = |message: &'a Message| -> BTreeMap<_, _> {
            message.oneofs.iter().map(|oneof| (&oneof.name, by_number(&oneof.fields))).collect_map()
        };
        let (mut problems, mut written_oneofs, plain) =
            (Problems::default(), by_name(writer), by_number(&writer.fields));
        let mut in_oneofs = BTreeMap::new();
        for (index, oneof) in writer.oneofs.iter().enumerate() {
            in_oneofs.extend(oneof.fields.iter().map(|field| (field.number, (index, field))));
        }
        for (name, fields) in by_name(reader) {
            let written = written_oneofs.remove(name).unwrap_or_default();
            // Find where the new fields of this oneof come from. `merged` holds the writer's other oneofs that supplied
            // a field, and `moved` counts the fields that were plain fields in the writer.
            let (mut merged, mut moved) = (BTreeSet::new(), 0);
            for (number, field) in fields.iter().filter(|(number, _)| !written.contains_key(number)) {
                if let Some((index, written)) = in_oneofs.get(number) {
                    merged.insert(index);
                    problems.add_under(&field.name, self.fields(field, written)?);
                } else if plain.contains_key(number) {
                    moved += 1;
                }
            }
            if merged.len() + moved > usize::from(written.is_empty()) {
                problems.report(name, "the reader's oneof has fields that the writer can set together");
            }
            for (number, written) in written {
                match fields.get(&number) {
                    Some(field) => problems.add_under(&field.name, self.fields(field, written)?),
                    None => problems.report(&written.name, format!("the reader's oneof {} lacks it", brief(name))),
                }
            }
        }
        Ok(problems)
    }

    fn fields(&mut self, reader: &'a Field, writer: &'a Field) -> Result<Problems> {
        let ((key, of), (written_key, written)) = (shape(reader, &self.reader), shape(writer, &self.writer));
        for part in [key, Some(of), written_key, Some(written)].into_iter().flatten() {
            self.budget.text(&part.full_name)?;
        }
        let is_same_type = encoding(of) == encoding(written) || self.has_moved(of, written);
        if key.map(encoding) != written_key.map(encoding) || !is_same_type {
            return Ok(Problems::mismatch(&describe(key, of), &describe(written_key, written)));
        }
        if reader.group.is_some() != writer.group.is_some() {
            return Ok(Problems::of("a group and a message are encoded differently"));
        }
        if of.kind == Kind::Message {
            self.visit(&of.full_name, &written.full_name);
        }
        // Labels are compared only if both fields have an explicit label.
        let (Some(label), Some(written)) = (reader.label, writer.label) else { return Ok(Problems::default()) };
        let changes_packing = of.is_numeric() && reader.is_repeated() != writer.is_repeated();
        let changes_requirement = (label == Label::Required) != (written == Label::Required);
        if changes_packing || changes_requirement {
            let [reader, writer] = [label, written].map(|label| format!("{} field", label.keyword()));
            return Ok(Problems::mismatch(&reader, &writer));
        }
        Ok(Problems::default())
    }
}

/// Returns the key type and the value type of a field. Only a map has a key type, whether it is written as `map<K, V>`
/// or as a list of entries.
fn shape<'a>(field: &'a Field, index: &Index<'a>) -> (Option<&'a Type>, &'a Type) {
    match index.messages.get(field.of.full_name.as_str()).and_then(|message| message.as_map_entry()) {
        Some((key, value)) if field.map_key.is_none() => (Some(key), value),
        _ => (field.map_key.as_deref(), &field.of),
    }
}

/// Returns the same name for types that can read each other.
fn encoding(of: &Type) -> &str {
    match of.full_name.as_str() {
        _ if of.kind == Kind::Enum => "int64",
        "int32" | "uint32" | "uint64" | "bool" => "int64",
        "sint32" => "sint64",
        "sfixed32" => "fixed32",
        "sfixed64" => "fixed64",
        "string" => "bytes",
        name => name,
    }
}

fn describe(key: Option<&Type>, of: &Type) -> String {
    let name = of.full_name.trim_start_matches('.');
    key.map_or_else(|| name.to_owned(), |key| format!("map<{}, {name}>", key.full_name))
}
