//! Parses JSON. We do not use `serde_json`: it keeps the order of members and the digits of numbers only with Cargo
//! features that would change its behavior in every crate.

use super::{Json, Members, numbers};
use crate::limits::{Budget, deeper};
use crate::{Invalid, MAX_DEPTH, Result, malformed};

/// Jackson's limit.
const MAX_NUMBER_BYTES: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// Comments are allowed, and fractions are doubles.
    Avro,
    /// Fractions keep their digits.
    JsonSchema,
    /// The data of a record. Numbers stay as they were written, and an object may not repeat a name. Only the nesting
    /// is limited, because the caller limits the size.
    Record { max_depth: usize },
}

pub fn parse(text: &str, dialect: Dialect, budget: &Budget) -> Result<Json> {
    let mut parser = Parser { length: text.len(), rest: text, dialect, budget };
    let value = parser.value(0)?;
    parser.skip_space();
    if parser.rest.is_empty() { Ok(value) } else { Err(parser.expected("the end")) }
}

struct Parser<'a> {
    length: usize,
    rest: &'a str,
    dialect: Dialect,
    budget: &'a Budget,
}

impl Parser<'_> {
    fn expected(&self, what: &str) -> Invalid {
        malformed!("invalid JSON at byte {}: expected {what}", self.length - self.rest.len())
    }

    fn skip_space(&mut self) {
        loop {
            self.rest = self.rest.trim_start_matches([' ', '\t', '\r', '\n']);
            if self.dialect != Dialect::Avro {
                return;
            } else if self.take("//") {
                self.rest = self.rest.trim_start_matches(|c| c != '\n' && c != '\r');
            } else if let Some((_, rest)) = self.rest.strip_prefix("/*").and_then(|rest| rest.split_once("*/")) {
                self.rest = rest;
            } else {
                return;
            }
        }
    }

    fn take(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else { return false };
        self.rest = rest;
        true
    }

    fn token(&mut self, token: &str) -> bool {
        self.skip_space();
        self.take(token)
    }

    fn expect(&mut self, token: &str) -> Result<()> {
        if self.token(token) { Ok(()) } else { Err(self.expected(&format!("'{token}'"))) }
    }

    fn is_record(&self) -> bool {
        matches!(self.dialect, Dialect::Record { .. })
    }

    fn count_node(&self) -> Result<()> {
        if self.is_record() { Ok(()) } else { self.budget.node() }
    }

    fn value(&mut self, depth: usize) -> Result<Json> {
        self.count_node()?;
        let max_depth = if let Dialect::Record { max_depth } = self.dialect { max_depth } else { MAX_DEPTH };
        if self.token("{") {
            self.object(deeper(depth, max_depth)?)
        } else if self.take("[") {
            self.array(deeper(depth, max_depth)?)
        } else if self.rest.starts_with('"') {
            self.string().map(Json::String)
        } else if self.take("null") {
            Ok(Json::Null)
        } else if self.take("true") {
            Ok(Json::Bool(true))
        } else if self.take("false") {
            Ok(Json::Bool(false))
        } else {
            self.number().ok_or_else(|| self.expected("a value"))
        }
    }

    fn object(&mut self, depth: usize) -> Result<Json> {
        self.count_node()?;
        let mut members = Box::<Members>::default();
        while !self.token("}") {
            if !members.is_empty() {
                self.expect(",")?;
            }
            let key = self.string()?;
            if self.is_record() && members.contains_key(&key) {
                return Err(malformed!("the field {key:?} is given twice"));
            }
            self.expect(":")?;
            members.insert(key, self.value(depth)?);
        }
        // A schema may have many small objects. Their unused capacity would take up most of its memory.
        members.shrink_to_fit();
        Ok(Json::Object(members))
    }

    fn array(&mut self, depth: usize) -> Result<Json> {
        let mut items = Vec::new();
        while !self.token("]") {
            if !items.is_empty() {
                self.expect(",")?;
            }
            items.push(self.value(depth)?);
        }
        items.shrink_to_fit();
        Ok(Json::Array(items))
    }

    fn string(&mut self) -> Result<String> {
        self.expect("\"")?;
        let mut text = String::new();
        loop {
            let end = self.rest.find(|c| matches!(c, '"' | '\\' | ..' ')).unwrap_or(self.rest.len());
            text.push_str(&self.rest[..end]);
            self.rest = &self.rest[end..];
            if self.take("\"") {
                return Ok(text);
            } else if !self.take("\\") {
                return Err(self.expected("the end of the string"));
            }
            text.push(self.escape().ok_or_else(|| self.expected("a valid escape sequence"))?);
        }
    }

    fn escape(&mut self) -> Option<char> {
        let (letter, rest) = self.rest.split_at_checked(1)?;
        self.rest = rest;
        if letter != "u" {
            return "\"\\/\x08\x0c\n\r\t".chars().nth("\"\\/bfnrt".find(letter)?);
        }
        let first = self.code_unit()?;
        let second = if (0xD800..0xDC00).contains(&first) && self.take("\\u") { self.code_unit()? } else { 0 };
        char::decode_utf16([first, second]).next()?.ok()
    }

    fn code_unit(&mut self) -> Option<u16> {
        let (digits, rest) = self.rest.split_at_checked(4)?;
        self.rest = rest;
        if digits.starts_with('+') { None } else { u16::from_str_radix(digits, 16).ok() }
    }

    fn digits(&mut self) -> Option<()> {
        let before = self.rest.len();
        self.rest = self.rest.trim_start_matches(|c: char| c.is_ascii_digit());
        (self.rest.len() < before).then_some(())
    }

    fn number(&mut self) -> Option<Json> {
        let start = self.rest;
        self.take("-");
        if !self.take("0") {
            self.digits()?;
        }
        if self.take(".") {
            self.digits()?;
        }
        if self.take("e") || self.take("E") {
            let _ = self.take("+") || self.take("-");
            self.digits()?;
        }
        let text = &start[..start.len() - self.rest.len()];
        if self.is_record() {
            return Some(Json::Number(text.to_owned()));
        }
        if self.dialect == Dialect::Avro && text.contains(['.', 'e', 'E']) {
            return text.parse().ok().map(numbers::double);
        }
        numbers::decimal(text).filter(|number| matches!(number, Json::Number(text) if text.len() <= MAX_NUMBER_BYTES))
    }
}
