//! The constraints on numbers, strings and sizes. A reader may loosen each of them, and tighten none.

use super::compiler::keyword;
use crate::Result;
use crate::comparison::Problems;
use crate::json::Json;
use crate::limits::Budget;

const TIGHTER: &str = "the reader's limit excludes values that the writer allows";

/// A pair of size limits. For example, with the noun `Items`, these are `minItems` and `maxItems`.
#[derive(Debug, Default)]
pub struct Size {
    noun: &'static str,
    min: f64,
    max: f64,
}

impl Size {
    pub fn read(json: &Json, noun: &'static str) -> Result<Self> {
        let min = keyword(json, &format!("min{noun}"), Json::as_number)?.unwrap_or(0.0);
        let max = keyword(json, &format!("max{noun}"), Json::as_number)?.unwrap_or(f64::INFINITY);
        Ok(Self { noun, min, max })
    }

    pub fn problems_reading(&self, writer: &Self) -> Problems {
        let mut problems = Problems::default();
        if self.min > writer.min {
            problems.report(&format!("min{}", self.noun), TIGHTER);
        }
        if self.max < writer.max {
            problems.report(&format!("max{}", self.noun), TIGHTER);
        }
        problems
    }
}

#[derive(Debug)]
pub struct Text {
    length: Size,
    pub pattern: String,
}

impl Text {
    pub fn read(json: &Json) -> Result<Self> {
        let pattern = keyword(json, "pattern", Json::as_str)?.unwrap_or_default().to_owned();
        Ok(Self { length: Size::read(json, "Length")?, pattern })
    }

    pub fn problems_reading(&self, writer: &Self) -> Problems {
        let mut problems = self.length.problems_reading(&writer.length);
        if !self.pattern.is_empty() && self.pattern != writer.pattern {
            problems.report("pattern", "the reader has a pattern that the writer does not have");
        }
        problems
    }
}

/// A lower bound, or a negated upper bound. In both cases, a greater `Bound` is a tighter one.
#[derive(Debug, PartialEq, PartialOrd)]
struct Bound {
    value: f64,
    is_exclusive: bool,
}

impl Bound {
    fn read(json: &Json, key: &str, exclusive_key: &str, sign: f64) -> Result<Option<Self>> {
        let bound = |key, is_exclusive| -> Result<_> {
            Ok(keyword(json, key, Json::as_number::<f64>)?.map(|value| Self { value: sign * value, is_exclusive }))
        };
        // In draft 4, `exclusiveMinimum` and `exclusiveMaximum` are booleans. In later drafts they are numbers.
        if let Some(Json::Bool(is_exclusive)) = json.get(exclusive_key) {
            return bound(key, *is_exclusive);
        }
        let (inclusive, exclusive) = (bound(key, false)?, bound(exclusive_key, true)?);
        Ok(if inclusive > exclusive { inclusive } else { exclusive })
    }
}

#[derive(Debug)]
pub struct Number {
    pub is_integer: bool,
    min: Option<Bound>,
    max: Option<Bound>,
    multiple_of: Option<f64>,
}

impl Number {
    pub fn read(json: &Json, is_integer: bool) -> Result<Self> {
        let min = Bound::read(json, "minimum", "exclusiveMinimum", 1.0)?;
        let max = Bound::read(json, "maximum", "exclusiveMaximum", -1.0)?;
        Ok(Self { is_integer, min, max, multiple_of: keyword(json, "multipleOf", Json::as_number)? })
    }

    pub fn problems_reading(&self, writer: &Self) -> Problems {
        if self.is_integer && !writer.is_integer {
            return Problems::mismatch("integer", "number");
        }
        let mut problems = Problems::default();
        if self.min > writer.min {
            problems.report("minimum", TIGHTER);
        }
        if self.max > writer.max {
            problems.report("maximum", TIGHTER);
        }
        if let Some(divisor) = self.multiple_of
            && !writer.multiple_of.is_some_and(|multiple| divides(divisor, multiple))
        {
            problems.report("multipleOf", TIGHTER);
        }
        problems
    }
}

/// Returns true if `divisor` divides `multiple`. Rounding errors are tolerated, so that 0.1 divides 0.3.
fn divides(divisor: f64, multiple: f64) -> bool {
    let quotient = multiple / divisor;
    divisor == multiple || (quotient - quotient.round()).abs() <= 2.0 * f64::EPSILON * quotient.abs()
}

/// Returns the canonical spelling of a value of `enum` or `const`: members are sorted, and 1.0 is written as 1.
pub fn canonical(value: &Json, budget: &Budget) -> Result<String> {
    let text = match (value.as_number::<i128>(), value.as_number::<f64>()) {
        (None, Some(number)) => number.to_string(),
        _ => value.clone().sorted().to_text(),
    };
    budget.spend(text.len())?;
    Ok(text)
}
