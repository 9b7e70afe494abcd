//! The default values of Avro fields.

use super::{Body, Definition, Type};
use crate::json::{self, Json};
use crate::limits::{Budget, deeper};
use crate::{MAX_DEPTH, Result, malformed};

/// Reads the default value of a field. The default of a float or double may be written as a string, which is converted
/// to a number here.
pub fn read(of: &Type, value: &Json) -> Json {
    if let (Type::Primitive("float" | "double", _), Json::String(text)) = (of, value)
        && text.contains(|c: char| c.is_ascii_digit())
        && let Ok(number) = text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(text).trim().parse()
    {
        return json::double(number);
    }
    value.clone()
}

/// Checks that the defaults in the schema's own records have the types of their fields.
pub fn check(definitions: &[Definition], budget: &Budget) -> Result<()> {
    let checker = Checker { definitions, budget };
    for definition in definitions.iter().filter(|definition| !definition.is_imported) {
        let Body::Record { fields, .. } = &definition.body else { continue };
        for (name, field) in fields {
            if let Some(default) = &field.default
                && !checker.fits_field(&field.of, default, 0)?
            {
                let (record, default) = (&definition.name.full, default.to_text());
                return Err(malformed!("{record}: {name}: the default {default} does not have the field's type"));
            }
        }
    }
    Ok(())
}

struct Checker<'a> {
    definitions: &'a [Definition],
    budget: &'a Budget,
}

impl Checker<'_> {
    fn fits_field(&self, of: &Type, default: &Json, depth: usize) -> Result<bool> {
        match (of, default.as_str()) {
            (Type::Primitive("float" | "double", _), Some("NaN" | "Infinity" | "-Infinity")) => Ok(true),
            _ => self.fits(of, default, depth),
        }
    }

    fn fits(&self, of: &Type, value: &Json, depth: usize) -> Result<bool> {
        self.budget.spend(1)?;
        let depth = deeper(depth, MAX_DEPTH)?;
        match (of, value) {
            (Type::Primitive("null", _), Json::Null)
            | (Type::Primitive("boolean", _), Json::Bool(_))
            | (Type::Primitive("float" | "double", _), Json::Number(_))
            | (Type::Primitive("string" | "bytes", _), Json::String(_)) => Ok(true),
            (Type::Primitive("int", _), _) => Ok(value.as_number::<i32>().is_some()),
            (Type::Primitive("long", _), _) => Ok(value.as_number::<i64>().is_some()),
            (Type::Array(of, _), Json::Array(items)) => self.all_fit(of, items.iter(), depth),
            (Type::Map(of, _), Json::Object(members)) => self.all_fit(of, members.values(), depth),
            (Type::Named(index), _) => self.fits_named(&self.definitions[*index].body, value, depth),
            (Type::Union(branches), _) => {
                for branch in branches {
                    if self.fits(branch, value, depth)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            _ => Ok(false),
        }
    }

    fn all_fit<'a>(&self, of: &Type, values: impl Iterator<Item = &'a Json>, depth: usize) -> Result<bool> {
        for value in values {
            if !self.fits(of, value, depth)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn fits_named(&self, body: &Body, value: &Json, depth: usize) -> Result<bool> {
        // Java takes any string for an enum or a fixed type.
        let Body::Record { fields, .. } = body else { return Ok(value.as_str().is_some()) };
        let Some(members) = value.as_object() else { return Ok(false) };
        for (name, field) in fields {
            self.budget.text(name)?;
            let fits = match (members.get(name), &field.default) {
                (Some(value), _) => self.fits(&field.of, value, depth)?,
                (None, Some(default)) => self.fits_field(&field.of, default, depth)?,
                (None, None) => false,
            };
            if !fits {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
