//! Compares objects and arrays, with open, partly open and closed content models.

use super::compatibility::Comparison;
use super::{ANYTHING, Array, Id, Object};
use crate::Result;
use crate::comparison::Problems;

const ADDED_TO_OPEN_MODEL: &str = "the reader constrains this property, but the writer's open content model allows any \
    value for it (additionalProperties is not false)";

impl<'a> Comparison<'a> {
    pub(super) fn arrays(&mut self, reader: &Array, writer: &Array) -> Result<Problems> {
        let mut problems = reader.size.problems_reading(&writer.size);
        if reader.is_unique && !writer.is_unique {
            problems.report("uniqueItems", "the reader requires unique items, and the writer does not");
        }
        problems.add_under("items", self.schemas(reader.items, writer.items)?);
        for index in 0..reader.tuple.len().max(writer.tuple.len()) {
            let item = |array: &Array| *array.tuple.get(index).unwrap_or(&array.after_tuple);
            problems.add_under(&index.to_string(), self.schemas(item(reader), item(writer))?);
        }
        problems.add_under("additionalItems", self.schemas(reader.after_tuple, writer.after_tuple)?);
        Ok(problems)
    }

    pub(super) fn objects(&mut self, reader: &'a Object, writer: &'a Object) -> Result<Problems> {
        let mut problems = self.presence(reader, writer)?;
        let removed = writer.properties.keys().filter(|name| !reader.properties.contains_key(*name));
        for name in reader.properties.keys().chain(removed) {
            problems.add_under(name, self.property(name, reader, writer)?);
        }
        let removed = writer.patterns.keys().filter(|pattern| !reader.patterns.contains_key(*pattern));
        for pattern in reader.patterns.keys().chain(removed) {
            self.budget.text(pattern)?;
            let schema = |object: &Object| *object.patterns.get(pattern).unwrap_or(&object.additional);
            problems.add_under(pattern, self.schemas(schema(reader), schema(writer))?);
        }
        problems.add_under("additionalProperties", self.schemas(reader.additional, writer.additional)?);
        for (name, schema) in &reader.dependent_schemas {
            self.budget.text(name)?;
            let written = *writer.dependent_schemas.get(name).unwrap_or(&ANYTHING);
            problems.add_under(&format!("dependencies/{name}"), self.schemas(*schema, written)?);
        }
        Ok(problems)
    }

    /// Compares which properties must be present, and how many.
    fn presence(&self, reader: &Object, writer: &Object) -> Result<Problems> {
        let mut problems = reader.size.problems_reading(&writer.size);
        for name in &reader.required {
            self.budget.text(name)?;
            if !writer.required.contains(name) && !reader.with_default.contains(name) {
                problems.report(name, "the writer may omit this property, which the reader requires without a default");
            }
        }
        for pair @ (name, other) in &reader.dependent_names {
            self.budget.text(name)?;
            self.budget.text(other)?;
            if !writer.dependent_names.contains(pair) {
                problems.report(other, format!("only the reader requires this property whenever '{name}' is present"));
            }
        }
        Ok(problems)
    }

    fn property(&mut self, name: &str, reader: &'a Object, writer: &'a Object) -> Result<Problems> {
        let mut problems = Problems::default();
        let written = self.schemas_of(name, writer)?;
        for schema in [self.schemas_of(name, reader)?, self.added_patterns(name, reader, writer)?].concat() {
            for written in &written {
                problems.add(self.schemas(schema, *written)?);
            }
        }
        Ok(if written == [ANYTHING] && !problems.is_empty() { Problems::of(ADDED_TO_OPEN_MODEL) } else { problems })
    }

    /// Returns the additional schemas that apply to a property that the reader lists in `properties`. They come from
    /// the reader's `patternProperties`: from each pattern that matches `name`, and that the writer does not have.
    fn added_patterns(&mut self, name: &str, reader: &'a Object, writer: &Object) -> Result<Vec<Id>> {
        let mut schemas = Vec::new();
        if !reader.properties.contains_key(name) {
            return Ok(schemas);
        }
        for (pattern, schema) in &reader.patterns {
            self.budget.text(pattern)?;
            if !writer.patterns.contains_key(pattern)
                && self.patterns.matches(pattern, name, &self.budget)? == Some(true)
            {
                schemas.push(*schema);
            }
        }
        Ok(schemas)
    }

    /// Returns the schemas that may apply to a property. If we cannot tell whether a pattern in `patternProperties`
    /// matches the name, the result covers both cases: that it matches, and that it does not.
    fn schemas_of(&mut self, name: &str, object: &'a Object) -> Result<Vec<Id>> {
        self.budget.text(name)?;
        if let Some(schema) = object.properties.get(name) {
            return Ok(vec![*schema]);
        }
        let (mut schemas, mut is_matched) = (Vec::new(), false);
        for (pattern, schema) in &object.patterns {
            let matches = self.patterns.matches(pattern, name, &self.budget)?;
            is_matched |= matches == Some(true);
            if matches != Some(false) {
                schemas.push(*schema);
            }
        }
        if !is_matched {
            schemas.push(object.additional);
        }
        Ok(schemas)
    }
}
