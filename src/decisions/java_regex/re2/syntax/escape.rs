//! Parses the escape sequences of RE2 regular expressions.

use regex_syntax::hir::{Hir, Look};

use super::{ParseResult, Parser, errors};

impl Parser<'_> {
    /// Parses an escape sequence outside a character class, after the backslash.
    pub(super) fn escaped(&mut self) -> ParseResult<()> {
        let Some(c) = self.rest.chars().next() else { return Err(errors::BACKSLASH) };
        let look = match c {
            'A' => Some(Look::Start),
            'z' => Some(Look::End),
            'b' => Some(Look::WordAscii),
            'B' => Some(Look::WordAsciiNegate),
            _ => None,
        };
        if let Some(look) = look {
            self.next();
            return self.push(Hir::look(look), 0);
        }
        if self.take("Q") {
            let text = self.take_until("\\E").unwrap_or_else(|| std::mem::take(&mut self.rest));
            return text.chars().try_for_each(|c| self.literal(c));
        }
        match self.set()? {
            Some(class) => self.class(class),
            None => {
                let c = self.escaped_char()?;
                self.literal(c)
            }
        }
    }

    /// Parses an escaped character after the backslash. Punctuation and non-ASCII characters stand for themselves.
    pub(super) fn escaped_char(&mut self) -> ParseResult<u32> {
        let is_octal = |c: &char| ('0'..='7').contains(c);
        let Some(c) = self.next() else { return Err(errors::BACKSLASH) };
        match c {
            // Reject a lone nonzero digit: it would be a backreference, which RE2 does not support.
            '1'..='7' if !self.rest.starts_with(|c| is_octal(&c)) => Err(errors::ESCAPE),
            '0'..='7' => {
                let mut code = c.to_digit(8).unwrap_or_default();
                for _ in 0..2 {
                    let Some(digit) = self.rest.chars().next().filter(is_octal) else { break };
                    self.next();
                    code = code * 8 + digit.to_digit(8).unwrap_or_default();
                }
                Ok(code)
            }
            'x' if self.take("{") => {
                let digits = self.take_until("}").ok_or(errors::ESCAPE)?;
                let is_hex = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
                let digits = digits.trim_start_matches('0');
                let code = is_hex.then(|| if digits.is_empty() { Ok(0) } else { u32::from_str_radix(digits, 16) });
                let code = code.and_then(Result::ok);
                code.filter(|code| *code <= char::MAX.into()).ok_or(errors::ESCAPE)
            }
            'x' => {
                let digits = [self.next(), self.next()].map(|c| c.and_then(|c| c.to_digit(16)));
                let [Some(high), Some(low)] = digits else { return Err(errors::ESCAPE) };
                Ok(high * 16 + low)
            }
            'a' => Ok(0x07),
            'f' => Ok(0x0c),
            'n' => Ok(0x0a),
            'r' => Ok(0x0d),
            't' => Ok(0x09),
            'v' => Ok(0x0b),
            c if c.is_ascii_alphanumeric() => Err(errors::ESCAPE),
            c => Ok(c.into()),
        }
    }
}
