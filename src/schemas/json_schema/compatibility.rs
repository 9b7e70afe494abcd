//! Decides whether a reader's JSON Schema accepts all that a writer's does.
//!
//! As in Confluent's registry, constraints are compared with those of the same kind, so some harmless changes are
//! refused: from `const` to `enum`, or from a list of types to `oneOf`.

use std::mem::{discriminant, swap};

use super::patterns::Patterns;
use super::{Id, Node, Schema};
use crate::comparison::{Problems, Verdicts};
use crate::limits::{Budget, deeper};
use crate::{MAX_DEPTH, Result};

pub fn compare(reader: &Schema, writer: &Schema) -> Result<Problems> {
    let (verdicts, reverse_verdicts, patterns, budget) = Default::default();
    let mut comparison = Comparison { reader, writer, verdicts, reverse_verdicts, patterns, budget, depth: 0 };
    comparison.schemas(reader.root, writer.root)
}

pub struct Comparison<'a> {
    reader: &'a Schema,
    writer: &'a Schema,
    verdicts: Verdicts,
    /// The verdicts under a `not`, where reader and writer change places.
    reverse_verdicts: Verdicts,
    pub patterns: Patterns<'a>,
    pub budget: Budget,
    depth: usize,
}

fn follow(schema: &Schema, id: Id) -> (Id, &Node) {
    let id = if let Node::Ref(target) = schema.nodes[id] { target } else { id };
    (id, &schema.nodes[id])
}

impl Comparison<'_> {
    pub fn schemas(&mut self, reader: Id, writer: Id) -> Result<Problems> {
        self.budget.spend(4)?;
        let ((reader, reading), (writer, written)) = (follow(self.reader, reader), follow(self.writer, writer));
        if matches!(reading, Node::Anything) || matches!(written, Node::Nothing) {
            return Ok(Problems::default());
        }
        let has_subschemas = matches!(reading, Node::Object(_) | Node::Array(_) | Node::Not(_));
        if !has_subschemas && !reading.is_combination() && !written.is_combination() {
            return self.leaves(reading, written);
        }
        if let Some(known) = self.verdicts.begin((reader, writer), &self.budget)? {
            return Ok(known);
        }
        self.depth = deeper(self.depth, MAX_DEPTH)?;
        let problems = match (reading, written) {
            (Node::Object(reader), Node::Object(writer)) => self.objects(reader, writer),
            (Node::Array(reader), Node::Array(writer)) => self.arrays(reader, writer),
            (Node::Not(reader), Node::Not(writer)) => self.negations(*reader, *writer),
            _ => self.combinations(reader, writer),
        }?;
        self.depth -= 1;
        self.verdicts.finish((reader, writer), &problems);
        Ok(problems)
    }

    fn leaves(&self, reader: &Node, writer: &Node) -> Result<Problems> {
        Ok(match (reader, writer) {
            (Node::Null, Node::Null) | (Node::Boolean, Node::Boolean) => Problems::default(),
            (Node::Number(reader), Node::Number(writer)) => reader.problems_reading(writer),
            (Node::String(reader), Node::String(writer)) => {
                self.budget.text(&reader.pattern)?;
                reader.problems_reading(writer)
            }
            (Node::Enum(reader), Node::Enum(writer)) => {
                writer.iter().try_for_each(|value| self.budget.text(value))?;
                match writer.iter().find(|value| !reader.contains(*value)) {
                    Some(value) => Problems::of(format!("the reader's enum lacks {value}")),
                    None => Problems::default(),
                }
            }
            (Node::Const(reader), Node::Const(writer)) | (Node::Unresolved(reader), Node::Unresolved(writer)) => {
                self.budget.text(reader)?;
                if reader == writer { Problems::default() } else { Problems::mismatch(reader, writer) }
            }
            (Node::Nothing, _) => Problems::of("the writer allows a value here, and the reader allows none"),
            _ => Problems::mismatch(reader.describe(), writer.describe()),
        })
    }

    fn negations(&mut self, reader: Id, writer: Id) -> Result<Problems> {
        self.change_places();
        let is_looser = self.schemas(writer, reader)?.is_empty();
        self.change_places();
        Ok(if is_looser { Problems::default() } else { Problems::of("the reader's 'not' excludes more values") })
    }

    fn change_places(&mut self) {
        swap(&mut self.reader, &mut self.writer);
        swap(&mut self.verdicts, &mut self.reverse_verdicts);
    }

    fn combinations(&mut self, reader: Id, writer: Id) -> Result<Problems> {
        let schema = self.reader;
        let (reading, written) = (&schema.nodes[reader], &self.writer.nodes[writer]);
        let mut problems = Problems::default();
        match (reading, written) {
            (Node::AllOf(parts), Node::AllOf(written)) => {
                for (position, part) in parts.iter().enumerate() {
                    let mut pairs = starting_at(position, written).map(|written| (*part, written));
                    problems.add(self.any(&mut pairs, (*part, writer))?);
                }
            }
            (Node::AnyOf(choices), Node::AnyOf(written) | Node::OneOf(written))
            | (Node::OneOf(choices), Node::OneOf(written)) => {
                for (position, written) in written.iter().enumerate() {
                    let mut pairs = starting_at(position, choices).map(|choice| (choice, *written));
                    problems.add(self.any(&mut pairs, (reader, *written))?);
                }
            }
            (Node::AnyOf(choices) | Node::OneOf(choices), _) => {
                self.budget.spend(choices.len())?;
                // A combination of another kind must be one of the choices as a whole.
                let is_candidate =
                    |choice: &&Id| !written.is_combination() || follow(schema, **choice).1.is_combination();
                let mut pairs = choices.iter().filter(is_candidate).map(|choice| (*choice, writer));
                return self.any(&mut pairs, (reader, writer));
            }
            (_, Node::AnyOf(choices) | Node::OneOf(choices)) => {
                for choice in choices {
                    problems.add(self.schemas(reader, *choice)?);
                }
            }
            (Node::AllOf(parts), _) => {
                for part in parts {
                    problems.add(self.schemas(*part, writer)?);
                }
            }
            (_, Node::AllOf(parts)) => {
                return self.any(&mut parts.iter().map(|part| (reader, *part)), (reader, writer));
            }
            _ => return self.leaves(reading, written),
        }
        Ok(problems)
    }

    /// Looks for a compatible pair. Failing that, blames the first pair of one kind, or else `whole`.
    fn any(&mut self, pairs: &mut dyn Iterator<Item = (Id, Id)>, whole: (Id, Id)) -> Result<Problems> {
        let mut closest = None;
        for (reader, writer) in pairs {
            let problems = self.schemas(reader, writer)?;
            if problems.is_empty() {
                return Ok(problems);
            }
            if discriminant(follow(self.reader, reader).1) == discriminant(follow(self.writer, writer).1) {
                closest.get_or_insert(problems);
            }
        }
        Ok(match (follow(self.reader, whole.0).1, follow(self.writer, whole.1).1) {
            (Node::Anything, _) | (_, Node::Nothing) => Problems::default(),
            (reader, writer) => closest.unwrap_or_else(|| Problems::mismatch(reader.describe(), writer.describe())),
        })
    }
}

/// A subschema usually keeps its position from one version to the next, so the search starts there.
fn starting_at(position: usize, ids: &[Id]) -> impl Iterator<Item = Id> {
    let (before, after) = ids.split_at(position.min(ids.len()));
    after.iter().chain(before).copied()
}
