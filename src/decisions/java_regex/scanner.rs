//! Reads the characters of a pattern, and the escapes that stand for one character.

use crate::{Error, unsupported};

const BAD_ESCAPE: Error = Error::Invalid("an escape sequence is malformed");

/// The unread rest of a pattern or a replacement.
#[derive(Clone, Copy)]
pub(crate) struct Scanner<'a>(pub(crate) &'a str);

/// Rewrites each `\Q...\E` as escapes, as Java does before it parses a pattern.
pub(crate) fn without_quotes(pattern: &str) -> String {
    let (mut rest, mut text) = (Scanner(pattern), String::new());
    while let Some(c) = rest.next() {
        if c == '\\' && rest.eat("Q") {
            let (quoted, after) = rest.0.split_once(r"\E").unwrap_or((rest.0, ""));
            text.extend(quoted.chars().map(escaped));
            rest.0 = after;
        } else {
            text.push(c);
            text.extend(if c == '\\' { rest.next() } else { None });
        }
    }
    text
}

/// Returns the escape for a character. It means the same to Java and to the engine.
pub(crate) fn escaped(c: char) -> String {
    format!(r"\x{{{:x}}}", u32::from(c))
}

impl<'a> Scanner<'a> {
    pub(crate) fn peek(self) -> Option<char> {
        self.0.chars().next()
    }

    pub(crate) fn next(&mut self) -> Option<char> {
        let c = self.peek()?;
        self.0 = &self.0[c.len_utf8()..];
        Some(c)
    }

    /// Skips `text` if it comes next.
    pub(crate) fn eat(&mut self, text: &str) -> bool {
        self.0.strip_prefix(text).map(|rest| self.0 = rest).is_some()
    }

    /// Returns the text before the next `end`, and skips both.
    pub(crate) fn until(&mut self, end: char) -> Option<&'a str> {
        let (text, rest) = self.0.split_once(end)?;
        self.0 = rest;
        Some(text)
    }

    /// Reads as many digits as there are, up to `limit`.
    pub(crate) fn digits(&mut self, radix: u32, limit: usize) -> &'a str {
        let (digits, rest) = self.0.split_at(self.0.chars().take(limit).take_while(|c| c.is_digit(radix)).count());
        self.0 = rest;
        digits
    }

    /// Reads the number of a group. Each digit after the first is taken only if a group with the resulting number
    /// exists. For example, with 5 groups, `$12` means group 1 followed by the character `2`.
    pub(crate) fn group_number(&mut self, group_count: usize) -> Option<usize> {
        let mut number: usize = self.digits(10, 1).parse().ok()?;
        while let Some(digit) = self.peek().and_then(|c| c.to_digit(10))
            && number * 10 + digit as usize <= group_count
        {
            number = number * 10 + digit as usize;
            self.next();
        }
        Some(number)
    }

    /// Reads what follows a backslash as one character.
    pub(crate) fn escaped_char(&mut self) -> Result<char, Error> {
        let code = match self.next().ok_or(BAD_ESCAPE)? {
            'a' => 7,
            't' => 9,
            'n' => 10,
            'f' => 12,
            'r' => 13,
            'e' => 27,
            'c' => u32::from(self.next().ok_or(BAD_ESCAPE)?) ^ 64,
            '0' => {
                let limit = if matches!(self.peek(), Some('0'..='3')) { 3 } else { 2 };
                u32::from_str_radix(self.digits(8, limit), 8).map_err(|_| BAD_ESCAPE)?
            }
            'x' if self.eat("{") => {
                let code = u32::from_str_radix(self.digits(16, usize::MAX), 16).ok();
                code.filter(|_| self.eat("}")).ok_or(BAD_ESCAPE)?
            }
            'x' => self.hexadecimal(2)?,
            'u' => match self.hexadecimal(4)? {
                high @ 0xd800..0xdc00 if self.eat(r"\u") => match self.hexadecimal(4)? {
                    low @ 0xdc00..0xe000 => 0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00),
                    _ => high,
                },
                code => code,
            },
            c if c.is_ascii_alphanumeric() => return Err(unsupported(format!(r"the escape \{c}"))),
            c => c.into(),
        };
        char::from_u32(code).ok_or_else(|| unsupported(format!("the code point {code:#x}")))
    }

    fn hexadecimal(&mut self, len: usize) -> Result<u32, Error> {
        let digits = self.digits(16, len);
        u32::from_str_radix(digits, 16).ok().filter(|_| digits.len() == len).ok_or(BAD_ESCAPE)
    }
}
