//! A JSON value that keeps the digits of its numbers and the order of its members.

use std::iter::Peekable;
use std::str::FromStr;

use indexmap::IndexMap;
use serde::de::IgnoredAny;

use super::{EncodeError, Encoded};
use crate::json::tokens;
use crate::output::{DecodeError, MAX_DEPTH};

pub type Members<'a> = IndexMap<String, Json<'a>>;

#[derive(Debug)]
pub enum Json<'a> {
    Null,
    Bool(bool),
    Number(&'a str),
    String(String),
    Array(Vec<Json<'a>>),
    Object(Box<Members<'a>>),
}

impl<'a> Json<'a> {
    pub fn parse(text: &'a str) -> Encoded<Self> {
        serde_json::from_str::<IgnoredAny>(text).map_err(not_json)?;
        Self::read(&mut tokens(text).filter(|token| !matches!(*token, "," | ":")).peekable(), 0)
    }

    /// Reads a value from the tokens of valid JSON.
    fn read(tokens: &mut Peekable<impl Iterator<Item = &'a str>>, depth: usize) -> Encoded<Self> {
        Ok(match tokens.next().unwrap_or_default() {
            "[" | "{" if depth == MAX_DEPTH => return Err(EncodeError::new(DecodeError::TooDeep)),
            "[" => {
                let mut items = Vec::new();
                while tokens.next_if_eq(&"]").is_none() {
                    items.push(Self::read(tokens, depth + 1)?);
                }
                Self::Array(items)
            }
            "{" => {
                let mut members = Members::new();
                while let Some(token) = tokens.next().filter(|token| *token != "}") {
                    let name = serde_json::from_str(token).map_err(not_json)?;
                    if members.insert(name, Self::read(tokens, depth + 1)?).is_some() {
                        return Err(EncodeError::new(format!("the field {token} is given twice")));
                    }
                }
                Self::Object(Box::new(members))
            }
            "null" => Self::Null,
            word @ ("true" | "false") => Self::Bool(word == "true"),
            token if token.starts_with('"') => Self::String(serde_json::from_str(token).map_err(not_json)?),
            digits => Self::Number(digits),
        })
    }

    pub fn boolean(&self) -> Encoded<bool> {
        if let Self::Bool(value) = self { Ok(*value) } else { Err(self.is_not("true or false")) }
    }

    pub fn string(&self) -> Encoded<&str> {
        if let Self::String(text) = self { Ok(text) } else { Err(self.is_not("a string")) }
    }

    pub fn array(&self) -> Encoded<&[Self]> {
        if let Self::Array(items) = self { Ok(items) } else { Err(self.is_not("an array")) }
    }

    pub fn object(&self) -> Encoded<&Members<'a>> {
        if let Self::Object(members) = self { Ok(members) } else { Err(self.is_not("an object")) }
    }

    pub fn integer<T: FromStr>(&self) -> Encoded<T> {
        let digits = if let Self::Number(digits) = self { digits } else { "" };
        digits.parse().map_err(|_| {
            let kind = if "-1".parse::<T>().is_ok() { "an integer" } else { "an unsigned integer" };
            self.is_not(&format!("{kind} of {} bits", 8 * size_of::<T>()))
        })
    }

    /// Returns the nearest float. A number beyond its range is an error.
    pub fn float<T: FromStr + Into<f64> + Copy>(&self) -> Encoded<T> {
        let parsed = match self {
            Self::Number(digits) => digits.parse().ok().filter(|number: &T| (*number).into().is_finite()),
            Self::String(word) if matches!(word.as_str(), "NaN" | "Infinity" | "-Infinity") => word.parse().ok(),
            _ => None,
        };
        parsed.ok_or_else(|| self.is_not(&format!("a float of {} bits", 8 * size_of::<T>())))
    }

    /// Returns the error for a value of the wrong kind.
    pub fn is_not(&self, expected: &str) -> EncodeError {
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
