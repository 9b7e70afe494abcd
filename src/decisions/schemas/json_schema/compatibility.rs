//! Decides whether a reader's JSON Schema accepts every value that a writer's schema accepts.
//!
//! As in Confluent's registry, a constraint is compared only with constraints of the same kind. So some harmless
//! changes are refused, such as from `const` to `enum`, or from a list of types to `oneOf`.

use std::collections::BTreeSet;
use std::mem::{discriminant, swap};

use super::patterns::Patterns;
use super::{Id, Node, Schema};
use crate::Result;
use crate::comparison::{Problems, Verdicts};
use crate::limits::Budget;

/// The maximum number of nested pairs that are compared at once. Each pair takes space on the stack.
const MAX_OPEN_PAIRS: usize = 100;

pub fn compare(reader: &Schema, writer: &Schema) -> Result<Problems> {
    let (is_reversed, verdicts, postponed, patterns, budget) = Default::default();
    let mut comparison = Comparison { reader, writer, is_reversed, verdicts, postponed, patterns, budget, depth: 0 };
    loop {
        let problems = comparison.schemas(reader.root, writer.root)?;
        if !problems.is_empty() || comparison.confirm_postponed()? {
            return Ok(problems);
        }
        comparison.verdicts.forget_compatible();
    }
}

pub struct Comparison<'a> {
    reader: &'a Schema,
    writer: &'a Schema,
    /// True under a `not`, where reader and writer change places.
    is_reversed: bool,
    verdicts: Verdicts,
    /// The pairs of subschemas whose comparison was put off, because the recursion had become too deep for the stack.
    /// Each has the value that `is_reversed` had at the time. They are assumed to be compatible until
    /// `confirm_postponed` compares them. Even a flat schema can recurse that deeply, if its definitions refer to each
    /// other in a long chain.
    postponed: BTreeSet<(Id, Id, bool)>,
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
        // Under a `not`, reader and writer change places. These reversed comparisons share one table of results with
        // the normal ones, because a result in one direction may depend on an assumption made in the other. So the
        // table's key includes the direction, as the lowest bit of its first number.
        let pair = (2 * reader + usize::from(self.is_reversed), writer);
        if self.depth == MAX_OPEN_PAIRS && !self.verdicts.has(pair) {
            self.budget.node()?;
            self.postponed.insert((reader, writer, self.is_reversed));
            return Ok(Problems::default());
        }
        if let Some(known) = self.verdicts.begin(pair, &self.budget)? {
            return Ok(known);
        }
        self.depth += 1;
        let problems = match (reading, written) {
            (Node::Object(reader), Node::Object(writer)) => self.objects(reader, writer),
            (Node::Array(reader), Node::Array(writer)) => self.arrays(reader, writer),
            (Node::Not(reader), Node::Not(writer)) => self.negations(*reader, *writer),
            _ => self.combinations(reader, writer),
        }?;
        self.depth -= 1;
        self.verdicts.finish(pair, &problems);
        Ok(problems)
    }

    /// Compares the pairs of subschemas that were put off because the recursion was too deep. Returns false if any of
    /// them has a problem. Those pairs had been assumed to be compatible, so the whole comparison must then start
    /// again. It will find the problem cached in `verdicts`.
    fn confirm_postponed(&mut self) -> Result<bool> {
        let mut is_confirmed = true;
        while let Some((reader, writer, is_reversed)) = self.postponed.pop_first() {
            let problems = if is_reversed { self.negations(writer, reader) } else { self.schemas(reader, writer) }?;
            is_confirmed &= problems.is_empty();
        }
        Ok(is_confirmed)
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
        self.is_reversed = !self.is_reversed;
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
                // The writer's schema must fit entirely into one choice of the reader's `anyOf` or `oneOf`. If the
                // writer's schema is itself a combination, such as `allOf`, try only the choices that are combinations
                // too.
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

    /// Compares pairs of a reader's and a writer's subschema, and returns no problems if any pair is compatible.
    /// Otherwise it returns the problems of the first pair whose subschemas are of the same kind, such as two objects.
    /// If no pair is of the same kind, it reports a mismatch between the two enclosing schemas, `whole`.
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

/// A subschema usually stays near its position from one version to the next, so the search spreads from there.
fn starting_at(position: usize, ids: &[Id]) -> impl Iterator<Item = Id> {
    let (before, after) = ids.split_at(position.min(ids.len()));
    (0..ids.len()).flat_map(|distance| [after.get(distance), before.iter().nth_back(distance)]).flatten().copied()
}
