//! Reads the JSON of a record, with the digits of its numbers as they were written.

use std::str::FromStr;

use schemas::{Invalid, Json, Members};
use serde::de::IgnoredAny;

use super::{EncodeError, Encoded};
use crate::output::{DecodeError, MAX_DEPTH};

pub fn parse(text: &str) -> Encoded<Json> {
    // Check the syntax with `serde_json`, because its errors name the line and the column.
    serde_json::from_str::<IgnoredAny>(text).map_err(not_json)?;
    Json::parse_record(text, MAX_DEPTH).map_err(|error| match error {
        Invalid::Malformed(reason) => EncodeError::new(reason),
        Invalid::TooLarge(_) => EncodeError::new(DecodeError::TooDeep),
    })
}

/// Takes a value as the type that a schema expects.
pub trait Expect {
    fn boolean(&self) -> Encoded<bool>;
    fn string(&self) -> Encoded<&str>;
    fn array(&self) -> Encoded<&[Json]>;
    fn object(&self) -> Encoded<&Members>;
    fn integer<T: FromStr>(&self) -> Encoded<T>;
    /// Returns the nearest float. A number beyond its range is an error.
    fn float<T: FromStr + Into<f64> + Copy>(&self) -> Encoded<T>;
    /// Returns the error for a value of the wrong kind.
    fn is_not(&self, expected: &str) -> EncodeError;
}

impl Expect for Json {
    fn boolean(&self) -> Encoded<bool> {
        if let Self::Bool(value) = self { Ok(*value) } else { Err(self.is_not("true or false")) }
    }

    fn string(&self) -> Encoded<&str> {
        if let Self::String(text) = self { Ok(text) } else { Err(self.is_not("a string")) }
    }

    fn array(&self) -> Encoded<&[Json]> {
        if let Self::Array(items) = self { Ok(items) } else { Err(self.is_not("an array")) }
    }

    fn object(&self) -> Encoded<&Members> {
        if let Self::Object(members) = self { Ok(members) } else { Err(self.is_not("an object")) }
    }

    fn integer<T: FromStr>(&self) -> Encoded<T> {
        let digits = if let Self::Number(digits) = self { digits } else { "" };
        digits.parse().map_err(|_| {
            let kind = if "-1".parse::<T>().is_ok() { "an integer" } else { "an unsigned integer" };
            self.is_not(&format!("{kind} of {} bits", 8 * size_of::<T>()))
        })
    }

    fn float<T: FromStr + Into<f64> + Copy>(&self) -> Encoded<T> {
        let parsed = match self {
            Self::Number(digits) => digits.parse().ok().filter(|number: &T| (*number).into().is_finite()),
            Self::String(word) if matches!(word.as_str(), "NaN" | "Infinity" | "-Infinity") => word.parse().ok(),
            _ => None,
        };
        parsed.ok_or_else(|| self.is_not(&format!("a float of {} bits", 8 * size_of::<T>())))
    }

    fn is_not(&self, expected: &str) -> EncodeError {
        let found = match self {
            Self::Null => "null".to_owned(),
            Self::Bool(value) => value.to_string(),
            Self::Number(digits) => format!("{digits:.60}"),
            Self::String(text) => format!("\"{text:.60}\""),
            Self::Array(_) => "an array".to_owned(),
            Self::Object(_) => "an object".to_owned(),
        };
        EncodeError::new(format!("{found} is not {expected}"))
    }
}

pub fn not_json(error: serde_json::Error) -> EncodeError {
    EncodeError::new(format!("it is not JSON: {error}").replace(" at line 1 column ", " at column "))
}
