//! Avro's rules of schema resolution (`SchemaCompatibility`). Logical types play no part in them.

use std::mem::discriminant;

use indexmap::IndexMap;

use super::{Body, Field, Schema, Type};
use crate::comparison::{Problems, Verdicts};
use crate::limits::{Budget, brief, deeper};
use crate::{MAX_DEPTH, Result};

type Fields = IndexMap<String, Field>;

pub fn compare(reader: &Schema, writer: &Schema) -> Result<Problems> {
    let mut comparison = Comparison { reader, writer, verdicts: Verdicts::default(), budget: Budget::default() };
    comparison.types(&reader.root, &writer.root, 0)
}

struct Comparison<'a> {
    reader: &'a Schema,
    writer: &'a Schema,
    verdicts: Verdicts,
    budget: Budget,
}

impl Comparison<'_> {
    fn types(&mut self, reader: &Type, writer: &Type, depth: usize) -> Result<Problems> {
        let mut problems = Problems::default();
        for written in writer.branches() {
            problems.add(self.branch(reader, written, depth)?);
        }
        Ok(problems)
    }

    /// Looks for a branch of the reader's type that can read `written`. `written` must not be a union.
    fn branch(&mut self, reader: &Type, written: &Type, depth: usize) -> Result<Problems> {
        self.budget.node()?;
        let mut closest = None;
        for candidate in reader.branches() {
            if self.matches(candidate, written)? {
                let problems = self.contents(candidate, written, depth)?;
                if problems.is_empty() {
                    return Ok(problems);
                }
                closest.get_or_insert(problems);
            }
        }
        let mismatch = || Problems::mismatch(&describe(self.reader, reader), &describe(self.writer, written));
        Ok(closest.unwrap_or_else(mismatch))
    }

    /// Returns true if the kinds and names of two types match. Their contents are not compared.
    fn matches(&self, reader: &Type, writer: &Type) -> Result<bool> {
        if let (Type::Named(reader), Type::Named(writer)) = (reader, writer) {
            let (reader, writer) = (&self.reader.definitions[*reader], &self.writer.definitions[*writer]);
            self.budget.text(if reader.aliases.is_empty() { writer.name.simple() } else { &writer.name.full })?;
            let has_name = reader.name.simple() == writer.name.simple() || reader.aliases.contains(&writer.name);
            return Ok(has_name && discriminant(&reader.body) == discriminant(&writer.body));
        }
        self.budget.spend(1)?;
        Ok(match (reader.keyword(), writer.keyword()) {
            ("long", "int") | ("float", "int" | "long") | ("double", "int" | "long" | "float") => true,
            ("string", "bytes") | ("bytes", "string") => true,
            (reader, writer) => reader == writer,
        })
    }

    fn contents(&mut self, reader: &Type, writer: &Type, depth: usize) -> Result<Problems> {
        let (part, reader, writer) = match (reader, writer) {
            (Type::Array(reader, _), Type::Array(writer, _)) => ("items", reader, writer),
            (Type::Map(reader, _), Type::Map(writer, _)) => ("values", reader, writer),
            (Type::Named(reader), Type::Named(writer)) => return self.named(*reader, *writer, depth),
            _ => return Ok(Problems::default()),
        };
        let mut problems = Problems::default();
        problems.add_under(part, self.types(reader, writer, deeper(depth, MAX_DEPTH)?)?);
        Ok(problems)
    }

    fn named(&mut self, reader: usize, writer: usize, depth: usize) -> Result<Problems> {
        if let Some(known) = self.verdicts.begin((reader, writer), &self.budget)? {
            return Ok(known);
        }
        let problems = match (&self.reader.definitions[reader].body, &self.writer.definitions[writer].body) {
            (Body::Record { fields, .. }, Body::Record { fields: written, .. }) => {
                self.fields(fields, written, deeper(depth, MAX_DEPTH)?)?
            }
            (reader, writer) => self.enum_or_fixed(reader, writer)?,
        };
        self.verdicts.finish((reader, writer), &problems);
        Ok(problems)
    }

    fn enum_or_fixed(&self, reader: &Body, writer: &Body) -> Result<Problems> {
        match (reader, writer) {
            (Body::Fixed { size }, Body::Fixed { size: written }) if size != written => {
                return Ok(Problems::of(format!("the reader's fixed type has {size} bytes, the writer's {written}")));
            }
            (Body::Enum { symbols, default }, Body::Enum { symbols: written, .. }) => {
                written.iter().chain(default).try_for_each(|symbol| self.budget.text(symbol))?;
                let has_default = default.as_ref().is_some_and(|default| symbols.contains(default));
                let missing: Vec<_> = written.difference(symbols).map(String::as_str).collect();
                if !has_default && !missing.is_empty() {
                    let missing = missing.join(", ");
                    return Ok(Problems::of(format!("the reader's enum has no default, and lacks {missing}")));
                }
            }
            _ => {}
        }
        Ok(Problems::default())
    }

    fn fields(&mut self, reader: &Fields, writer: &Fields, depth: usize) -> Result<Problems> {
        let mut problems = Problems::default();
        for (name, field) in reader {
            let mut sources = Vec::new();
            for name in field.aliases.iter().filter(|alias| *alias != name).chain([name]) {
                self.budget.text(name)?;
                sources.extend(writer.get(name));
            }
            match sources[..] {
                [] if field.default.is_some() => {}
                [] => problems.report(name, "the writer lacks this field, and the reader has no default for it"),
                [written] => problems.add_under(name, self.types(&field.of, &written.of, depth)?),
                _ => problems.report(name, "the field's name and aliases match several of the writer's fields"),
            }
        }
        Ok(problems)
    }
}

fn describe(schema: &Schema, of: &Type) -> String {
    let Type::Named(index) = of else { return of.keyword().to_owned() };
    let definition = &schema.definitions[*index];
    format!("{} {}", definition.body.keyword(), brief(&definition.name.full))
}
