//! Writes JSON as an Avro value.

mod logical;

use indexmap::IndexMap;
use schemas::Json;
use schemas::avro_layout::{Field, Layout, Type};

use super::tree::{self, Expect as _};
use super::{EncodeError, Encoded, Origin, check_size, write_zigzag};
use crate::Types;
use crate::avro::{has_no_length, has_one_type};
use crate::output::MAX_DEPTH;
use crate::types::{Pointer, find_named};

/// Reading this much text counts as one step.
const STEP_BYTES: usize = 16;

pub fn write(
    layout: &Layout,
    json: &Json,
    origin: Origin,
    types: &Types,
    max_steps: usize,
    out: &mut Vec<u8>,
) -> Encoded {
    let start = out.len();
    let pointer = Pointer::new(*types != Types::default());
    let mut writer = Writer { layout, origin, types, pointer, out, steps_left: max_steps, is_in_default: false };
    let written = writer.value(&layout.root, json, 0);
    if writer.steps_left == 0 {
        return Err(EncodeError::too_complex());
    }
    written?;
    if has_no_length(layout) {
        // The length is a varint, which ends with the first byte whose high bit is clear.
        let last = out[start..].iter().position(|byte| *byte < 0x80).unwrap_or(0);
        out.drain(start..=start + last);
    }
    Ok(())
}

/// Returns the index of the branch with this name in the schema's top-level union. If the schema is not a union, it
/// counts as a union with one branch.
pub fn root_named(layout: &Layout, name: &str) -> Option<usize> {
    let root = &layout.root;
    branch_named(layout, if let Type::Union(branches) = root { branches } else { std::slice::from_ref(root) }, name)
}

fn branch_named(layout: &Layout, branches: &[Type], name: &str) -> Option<usize> {
    find_named(name, branches.iter().map(|branch| layout.name(branch)).zip(0..))
}

struct Writer<'a> {
    layout: &'a Layout,
    origin: Origin,
    types: &'a Types,
    pointer: Pointer,
    out: &'a mut Vec<u8>,
    steps_left: usize,
    /// True while a field's default is being written. For a logical type, a default is given as the underlying type:
    /// for example, a date's default is a number of days.
    is_in_default: bool,
}

impl<'a> Writer<'a> {
    fn spend(&mut self, steps: usize) -> Encoded {
        self.steps_left = self.steps_left.saturating_sub(steps);
        if self.steps_left == 0 { Err(EncodeError::too_complex()) } else { check_size(self.out) }
    }

    fn value(&mut self, of: &Type, json: &Json, depth: usize) -> Encoded {
        self.spend(match json {
            _ if depth > MAX_DEPTH => usize::MAX,
            Json::String(text) => 1 + text.len() / STEP_BYTES,
            Json::Number(digits) => 1 + digits.len() / STEP_BYTES,
            _ => 1,
        })?;
        let count = match self.layout.resolved(of) {
            Type::Union(branches) => return self.union(branches, json, depth),
            Type::Record(fields) => return self.record(self.layout.name(of), fields, json, depth + 1),
            Type::Array(of) => {
                let items = json.array()?;
                write_zigzag(items.len() as i64, self.out);
                for (index, item) in items.iter().enumerate() {
                    self.part(index, of, item, depth + 1)?;
                }
                items.len()
            }
            Type::Map(of) => {
                let members = json.object()?;
                write_zigzag(members.len() as i64, self.out);
                for (name, value) in members {
                    write_bytes(name.as_bytes(), self.out);
                    self.part(name, of, value, depth + 1)?;
                }
                members.len()
            }
            Type::Logical(_, underlying) if self.is_in_default => return scalar(underlying, json, self.out),
            Type::Logical(meaning, underlying) => return logical::write(*meaning, underlying, json, self.out),
            other => return scalar(other, json, self.out),
        };
        // An empty block ends an array or a map.
        self.out.extend((count > 0).then_some(0));
        Ok(())
    }

    /// Writes a field, an item or the value of an entry.
    fn part(&mut self, step: impl std::fmt::Display, of: &Type, json: &Json, depth: usize) -> Encoded {
        self.pointer.enter(&step);
        let written = self.value(of, json, depth);
        self.pointer.leave();
        written.map_err(|error| error.within(step))
    }

    fn record(&mut self, record: &str, fields: &IndexMap<String, Field>, json: &Json, depth: usize) -> Encoded {
        let members = json.object()?;
        self.spend(members.len().min(fields.len()))?;
        if let Some(name) = members.keys().find(|name| !fields.contains_key(*name)) {
            return Err(EncodeError::new(format!("{record:.300} has no such field")).within(name));
        }
        for (name, field) in fields {
            match (members.get(name), &field.default) {
                (Some(value), _) => self.part(name, &field.of, value, depth)?,
                (None, Some(default)) => self.default(&field.of, default, depth).map_err(|error| error.within(name))?,
                (None, None) => return Err(EncodeError::new("it is missing, and has no default").within(name)),
            }
        }
        Ok(())
    }

    fn default(&mut self, of: &Type, text: &str, depth: usize) -> Encoded {
        self.spend(text.len() / STEP_BYTES)?;
        let json = tree::parse(text)?;
        let was_in_default = std::mem::replace(&mut self.is_in_default, true);
        let written = self.value(of, &json, depth);
        self.is_in_default = was_in_default;
        written
    }

    /// Returns the branch that the union at this place had when the value was decoded.
    fn former_branch(&self) -> Option<&'a str> {
        match self.pointer.get()? {
            _ if self.is_in_default => None,
            "" => self.types.name.as_deref(),
            pointer => self.types.branches.get(pointer).map(String::as_str),
        }
    }

    /// Writes a union. The branch is the first of these that works:
    ///
    /// 1. If the value is copied from an existing record, the branch that the original value had.
    /// 2. The branch that accepts the value.
    /// 3. The branch that the value names as `{"TYPE": VALUE}`, as in Avro's own JSON encoding.
    ///
    /// A value that can be read both as in 2 and as in 3 is refused.
    fn union(&mut self, branches: &[Type], json: &Json, depth: usize) -> Encoded {
        self.spend(branches.len())?;
        if let Some(name) = self.former_branch().filter(|_| !matches!(json, Json::Null)) {
            let has_several_named = branches.iter().filter(|branch| matches!(branch, Type::Named(_))).count() > 1;
            match branch_named(self.layout, branches, name) {
                Some(index) => match self.branch(branches, index, json, depth) {
                    // The value was copied from a Kafka record, and no longer fits the branch that it had there. Try
                    // the other branches, because an edit may have turned a string into a number, for example. But an
                    // Avro record or other named type may become another type only if the JSON names that type.
                    Err(_) if !matches!(branches[index], Type::Named(_)) || self.wrapped(branches, json).is_some() => {}
                    written => return written,
                },
                None if has_several_named
                    && matches!(json, Json::Object(_))
                    && self.wrapped(branches, json).is_none() =>
                {
                    return Err(EncodeError::new(format!("it is a {name}, which the union does not have")));
                }
                None => {}
            }
        }
        let mut errors = Vec::new();
        if self.only_fitting_branch(branches, json, depth, &mut errors)? {
            return self.check_not_wrapped(branches, json, depth);
        }
        if let Some((index, value)) = self.wrapped(branches, json) {
            match self.branch(branches, index, value, depth) {
                Ok(()) => return Ok(()),
                Err(error) if error.is_ambiguous => return Err(error),
                Err(error) => errors.push(error),
            }
        }
        // The branch that got furthest is most likely the one that was meant.
        let is_only = errors.len() == 1;
        Err(match errors.into_iter().max_by_key(|error| error.path.len()) {
            Some(error) if is_only || !error.path.is_empty() => error,
            _ => json.is_not(&Vec::from_iter(branches.iter().map(|branch| self.layout.name(branch))).join(" or ")),
        })
    }

    /// Fails if an object that fits a map or a record also names a branch. For example, in a union of `string` and a map
    /// of strings, `{"string": "a"}` is a map in the decoder's JSON, but a string in Avro's own.
    fn check_not_wrapped(&mut self, branches: &[Type], json: &Json, depth: usize) -> Encoded {
        let Some((index, value)) = self.wrapped(branches, json) else { return Ok(()) };
        // The decoder never names a branch in the value, and does not list the branch of a union with one type.
        let is_decoded = self.origin == Origin::Decoder && has_one_type(branches);
        if is_decoded || self.is_in_default || matches!(branches[index], Type::Null) {
            return Ok(());
        }
        match self.branch(branches, index, value, depth) {
            Ok(()) => {
                let name = self.layout.name(&branches[index]);
                Err(EncodeError::ambiguous(format!(
                    "it may name the branch {name}, or be a map or record with that member: leave out the name, name the \
                     map or record, or choose the branch with --from-json (docs/reference/records.md)"
                )))
            }
            Err(error) if error.is_ambiguous => Err(error),
            Err(_) => Ok(()),
        }
    }

    /// Writes the first branch that accepts the value, and returns true if there is one. Fails if two records, maps or
    /// enums accept the value, because the wrong choice would change its meaning.
    fn only_fitting_branch(
        &mut self,
        branches: &[Type],
        json: &Json,
        depth: usize,
        errors: &mut Vec<EncodeError>,
    ) -> Encoded<bool> {
        let layout = self.layout;
        let mut order = Vec::from_iter(0..branches.len());
        if !self.is_in_default {
            // Try `double`, `float`, `bytes` and `fixed` last. They would round a number or read text as bytes, whereas
            // another branch may keep the value exactly.
            order.sort_by_key(|index| match layout.resolved(&branches[*index]) {
                Type::Double | Type::Bytes | Type::Fixed(_) => 1,
                Type::Float => 2,
                _ => 0,
            });
        }
        let mut first_fitting = None;
        for index in order {
            let branch = &branches[index];
            let can_rival = matches!(layout.resolved(branch), Type::Record(_) | Type::Map(_) | Type::Enum(_));
            if first_fitting.is_some() && !can_rival {
                continue;
            }
            match (self.branch(branches, index, json, depth), first_fitting) {
                (Ok(()), Some(first)) => return Err(ambiguous(layout.name(first), layout.name(branch))),
                (Ok(()), None) if can_rival && !self.is_in_default => first_fitting = Some(branch),
                (Ok(()), None) => return Ok(true),
                (Err(error), _) if error.is_ambiguous => return Err(error),
                (Err(_), _) if matches!(branch, Type::Null) => {}
                (Err(error), _) => errors.push(error),
            }
        }
        Ok(first_fitting.is_some())
    }

    /// Writes a branch with its index, or nothing if the value does not fit.
    fn branch(&mut self, branches: &[Type], index: usize, json: &Json, depth: usize) -> Encoded {
        let start = self.out.len();
        write_zigzag(index as i64, self.out);
        self.value(&branches[index], json, depth).inspect_err(|_| self.out.truncate(start))
    }

    /// If the value has the form `{"TYPE": VALUE}`, returns the index of the branch TYPE, and VALUE.
    fn wrapped<'j>(&self, branches: &[Type], json: &'j Json) -> Option<(usize, &'j Json)> {
        let Json::Object(members) = json else { return None };
        let (name, value) = members.first().filter(|_| members.len() == 1)?;
        Some((branches.iter().position(|branch| self.layout.name(branch) == name)?, value))
    }
}

fn ambiguous(one: &str, other: &str) -> EncodeError {
    EncodeError::ambiguous(format!(r#"it fits both {one} and {other}: name the type, as in {{"{one}": ...}}"#))
}

fn scalar(of: &Type, json: &Json, out: &mut Vec<u8>) -> Encoded {
    match of {
        Type::Boolean => out.push(json.boolean()?.into()),
        Type::Int => write_zigzag(json.integer::<i32>()?.into(), out),
        Type::Long => write_zigzag(json.integer()?, out),
        Type::Float => out.extend(json.float::<f32>()?.to_le_bytes()),
        Type::Double => out.extend(json.float::<f64>()?.to_le_bytes()),
        Type::String => write_bytes(json.string()?.as_bytes(), out),
        Type::Bytes => write_bytes(&binary(json)?, out),
        Type::Fixed(size) => match binary(json)? {
            bytes if bytes.len() == *size => out.extend(bytes),
            _ => return Err(json.is_not(&format!("{size} bytes long"))),
        },
        Type::Enum(symbols) => {
            let Some(index) = symbols.get_index_of(json.string()?) else {
                let first = Vec::from_iter(symbols.iter().take(100).map(String::as_str));
                return Err(json.is_not(&format!("one of {}", first.join(", "))));
            };
            write_zigzag(index as i64, out);
        }
        _ if matches!(json, Json::Null) => {}
        _ => return Err(json.is_not("null")),
    }
    Ok(())
}

fn binary(json: &Json) -> Encoded<Vec<u8>> {
    let bytes: Result<_, _> = json.string()?.chars().map(u8::try_from).collect();
    bytes.map_err(|_| json.is_not(r"bytes, which are the characters up to \u00ff"))
}

fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    write_zigzag(bytes.len() as i64, out);
    out.extend(bytes);
}
