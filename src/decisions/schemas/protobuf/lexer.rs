//! The tokens of a `.proto` file, and the spelling of its literals.

use crate::limits::Budget;
use crate::{Invalid, Result, malformed};

pub struct Lexer<'a> {
    text: &'a str,
    /// The unread text, which always starts at a token.
    rest: &'a str,
    budget: &'a Budget,
}

fn is_word_part(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

pub fn is_identifier(word: &str) -> bool {
    word.starts_with(|c: char| !c.is_ascii_digit()) && word.chars().all(is_word_part)
}

/// Returns true for a character of a package name. Hyphens are allowed, because Kafka Connect derives packages such as
/// `my-db.2024_sales` from the names in a database.
pub fn is_package_part(character: char) -> bool {
    is_word_part(character) || character == '-'
}

impl<'a> Lexer<'a> {
    pub fn new(text: &'a str, budget: &'a Budget) -> Self {
        let mut lexer = Self { text, rest: text.trim_start_matches('\u{feff}'), budget };
        lexer.advance(0);
        lexer
    }

    fn advance(&mut self, bytes: usize) -> &'a str {
        let (token, mut rest) = self.rest.split_at(bytes);
        loop {
            rest = rest.trim_ascii_start();
            if rest.starts_with("//") {
                rest = rest.split_once('\n').unwrap_or_default().1;
            } else if let Some((_, after)) = rest.strip_prefix("/*").and_then(|comment| comment.split_once("*/")) {
                rest = after;
            } else {
                self.rest = rest;
                return token;
            }
        }
    }

    pub fn expected(&self, what: &str) -> Invalid {
        let line = 1 + self.text[..self.text.len() - self.rest.len()].matches('\n').count();
        match self.peek() {
            "" => malformed!("line {line}: expected {what}, but the text ends"),
            token => malformed!("line {line}: expected {what}, not '{token}'"),
        }
    }

    /// Returns the next word or punctuation mark, or an empty string at the end of the text.
    pub fn peek(&self) -> &'a str {
        let word = self.rest.find(|c| !is_word_part(c)).unwrap_or(self.rest.len());
        &self.rest[..word.max(self.rest.ceil_char_boundary(1))]
    }

    pub fn take(&mut self, token: &str) -> bool {
        let is_next = self.rest.starts_with(token) && self.peek() == token;
        if is_next {
            self.advance(token.len());
        }
        is_next
    }

    /// Takes a word, unless it starts a dotted name such as `message.Body`.
    pub fn keyword(&mut self, word: &str) -> bool {
        self.rest.strip_prefix(word).is_some_and(|rest| !rest.starts_with(['.', '-'])) && self.take(word)
    }

    pub fn expect(&mut self, token: &str) -> Result<()> {
        if self.take(token) { Ok(()) } else { Err(self.expected(&format!("'{token}'"))) }
    }

    /// Skips empty statements, and returns true if another statement follows. If the token `end` follows instead,
    /// consumes it and returns false.
    pub fn has_statement(&mut self, end: &str) -> Result<bool> {
        self.budget.node()?;
        while self.take(";") {}
        Ok(!self.take(end))
    }

    pub fn budget(&self) -> &Budget {
        self.budget
    }

    pub fn identifier(&mut self) -> Result<String> {
        self.budget.node()?;
        let word = self.peek();
        if is_identifier(word) { Ok(self.advance(word.len()).to_owned()) } else { Err(self.expected("a name")) }
    }

    fn name_part(&mut self) -> Result<&'a str> {
        match self.rest.find(|c| !is_package_part(c)).unwrap_or(self.rest.len()) {
            0 => Err(self.expected("a name")),
            length => Ok(self.advance(length)),
        }
    }

    /// Reads a name that may have dots. A name with many dots costs no more of the work budget than a name with none.
    /// Otherwise a schema could exceed the budget after normalizing, which replaces short names with full names.
    pub fn dotted_name(&mut self) -> Result<String> {
        self.budget.node()?;
        let mut name = if self.peek() == "." { String::new() } else { self.name_part()?.to_owned() };
        while self.take(".") {
            name = name + "." + self.name_part()?;
        }
        Ok(name)
    }

    /// Takes a number or a name, with its sign.
    pub fn word(&mut self) -> Result<String> {
        self.budget.node()?;
        let sign = if !self.take("+") && self.take("-") { "-" } else { "" };
        let length = self.rest.find(|c| !is_word_part(c) && !matches!(c, '.' | '+' | '-')).unwrap_or(self.rest.len());
        if length == 0 || self.rest.starts_with(['+', '-']) {
            return Err(self.expected("a value"));
        }
        Ok(format!("{sign}{}", self.advance(length)))
    }

    pub fn number(&mut self) -> Result<i32> {
        let start = self.rest;
        integer(&self.word()?).and_then(|number| number.try_into().ok()).ok_or_else(|| {
            self.rest = start;
            self.expected("a 32-bit integer")
        })
    }

    pub fn is_at_string(&self) -> bool {
        self.rest.starts_with(['"', '\''])
    }

    /// Takes adjacent string literals.
    pub fn bytes(&mut self) -> Result<Vec<u8>> {
        self.budget.node()?;
        let mut bytes = Vec::new();
        loop {
            let (literal, length) = literal(self.rest).ok_or_else(|| self.expected("a valid string"))?;
            bytes.extend(literal);
            self.advance(length);
            if !self.is_at_string() {
                return Ok(bytes);
            }
        }
    }

    pub fn string(&mut self) -> Result<String> {
        String::from_utf8(self.bytes()?).map_err(|_| malformed!("a name or path is not UTF-8"))
    }
}

pub fn integer(word: &str) -> Option<i128> {
    let (sign, digits) = word.strip_prefix('-').map_or((1, word), |digits| (-1, digits));
    let (radix, digits) = match digits.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, &digits[2..]),
        [b'0', ..] => (8, digits),
        _ => (10, digits),
    };
    Some(sign * i128::from(u64::from_str_radix(digits, radix).ok()?))
}

/// Returns the value and the length of the string literal that `text` starts with.
pub fn literal(text: &str) -> Option<(Vec<u8>, usize)> {
    let (&quote @ (b'"' | b'\''), mut rest) = text.as_bytes().split_first()? else { return None };
    let mut bytes = Vec::new();
    loop {
        match *rest.split_off_first()? {
            byte if byte == quote => return Some((bytes, text.len() - rest.len())),
            b'\\' if matches!(rest, [b'0'..=b'7', ..]) => bytes.push(digits(&mut rest, 8, 3)? as u8),
            b'\\' => match *rest.split_off_first()? {
                b'x' | b'X' => bytes.push(digits(&mut rest, 16, 2)? as u8),
                b'u' => bytes.extend(utf16(&mut rest)?.bytes()),
                b'U' => bytes.extend(char::from_u32(digits(&mut rest, 16, 8)?)?.to_string().bytes()),
                // The escapes `\a`, `\b`, `\t`, `\n`, `\v`, `\f` and `\r` stand for the bytes from 7 to 13.
                letter => bytes.push("abtnvfr".find(char::from(letter)).map_or(letter, |index| 7 + index as u8)),
            },
            byte => bytes.push(byte),
        }
    }
}

/// Reads the digits of a `\u`, and the second half if they start a surrogate pair.
fn utf16(rest: &mut &[u8]) -> Option<String> {
    let mut units = vec![digits(rest, 16, 4)? as u16];
    if (0xD800..0xDC00).contains(&units[0]) {
        *rest = rest.strip_prefix(b"\\u")?;
        units.push(digits(rest, 16, 4)? as u16);
    }
    String::from_utf16(&units).ok()
}

fn digits(rest: &mut &[u8], radix: u32, most: usize) -> Option<u32> {
    let count = rest.iter().take(most).take_while(|byte| char::from(**byte).is_digit(radix)).count();
    u32::from_str_radix(str::from_utf8(rest.split_off(..count)?).ok()?, radix).ok()
}

/// Escapes bytes for use in a string literal. The quotes are not added.
pub fn escape(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '"' | '\\' | '\n' | '\r' | '\t' => text.extend(character.escape_default()),
                ..' ' => text += &format!("\\{:03o}", u32::from(character)),
                _ => text.push(character),
            }
        }
        for byte in chunk.invalid() {
            text += &format!("\\{byte:03o}");
        }
    }
    text
}
