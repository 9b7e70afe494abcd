//! Parses the character classes of a pattern: `[a-z]`, POSIX classes and Unicode properties.

use regex_syntax::hir::{ClassUnicode, ClassUnicodeRange};

use super::{ParseResult, Parser, errors};

/// POSIX classes (`CharGroup.POSIX_GROUPS`) and their ranges. Each range is written as its first and last character.
const POSIX: [(&str, &[&str]); 14] = [
    ("alnum", &["09", "AZ", "az"]),
    ("alpha", &["AZ", "az"]),
    ("ascii", &["\0\x7f"]),
    ("blank", &["\t\t", "  "]),
    ("cntrl", &["\0\x1f", "\x7f\x7f"]),
    ("digit", &["09"]),
    ("graph", &["!~"]),
    ("lower", &["az"]),
    ("print", &[" ~"]),
    ("punct", &["!/", ":@", "[`", "{~"]),
    ("space", &["\t\r", "  "]),
    ("upper", &["AZ"]),
    ("word", &["09", "AZ", "__", "az"]),
    ("xdigit", &["09", "AF", "af"]),
];

/// Returns the characters from one code point to another. Surrogates are left out, as no text has any.
pub(super) fn between(low: u32, high: u32) -> ClassUnicode {
    let (low, high) = (char::from_u32(low).unwrap_or('\u{e000}'), char::from_u32(high).unwrap_or('\u{d7ff}'));
    ClassUnicode::new((low <= high).then(|| ClassUnicodeRange::new(low, high)))
}

/// Returns the class of these ranges, each given as its first and last character.
pub(super) fn of(ranges: &[&str]) -> ClassUnicode {
    let range = |range: &&str| {
        let mut ends = range.chars();
        Some(ClassUnicodeRange::new(ends.next()?, ends.next()?))
    };
    ClassUnicode::new(ranges.iter().filter_map(range))
}

impl Parser<'_> {
    /// Parses a class after `[`, including the closing bracket.
    pub(super) fn brackets(&mut self) -> ParseResult<ClassUnicode> {
        let negated = self.take("^");
        let mut ranges = Vec::new();
        let mut first = true;
        while first || !self.rest.starts_with(']') {
            first = false;
            if let Some(set) = self.posix()? {
                ranges.extend_from_slice(set.ranges());
                continue;
            }
            if let Some(escaped) = self.rest.strip_prefix('\\') {
                let at_backslash = std::mem::replace(&mut self.rest, escaped);
                if let Some(set) = self.set()? {
                    ranges.extend_from_slice(set.ranges());
                    continue;
                }
                self.rest = at_backslash;
            }
            let low = self.class_char()?;
            let mut high = low;
            // A dash before the closing bracket is literal, so do not parse it as a range.
            if self.rest.starts_with('-') && !self.rest.starts_with("-]") {
                self.next();
                high = self.class_char()?;
                if high < low {
                    return Err(errors::CHAR_RANGE);
                }
            }
            let range = self.folded(between(low, high))?;
            ranges.extend_from_slice(range.ranges());
        }
        self.next();
        Ok(signed(ClassUnicode::new(ranges), negated))
    }

    fn class_char(&mut self) -> ParseResult<u32> {
        match self.next().ok_or(errors::BRACKET)? {
            '\\' => self.escaped_char(),
            c => Ok(c.into()),
        }
    }

    /// Parses a class such as `[:alpha:]` inside brackets.
    fn posix(&mut self) -> ParseResult<Option<ClassUnicode>> {
        let Some(inside) = self.rest.strip_prefix("[:").filter(|_| self.may_have_posix) else { return Ok(None) };
        let Some((name, rest)) = inside.split_once(":]") else {
            self.may_have_posix = false;
            return Ok(None);
        };
        self.rest = rest;
        let (name, negated) = name.strip_prefix('^').map_or((name, false), |name| (name, true));
        let (_, ranges) = POSIX.iter().find(|(known, _)| *known == name).ok_or(errors::CHAR_RANGE)?;
        Ok(Some(self.finished(of(ranges), negated)?))
    }

    /// Parses a class after a backslash, such as `\d` or `\p{Greek}`; consumes no input if no class follows.
    pub(super) fn set(&mut self) -> ParseResult<Option<ClassUnicode>> {
        let Some(c) = self.rest.chars().next() else { return Ok(None) };
        let class = match c.to_ascii_lowercase() {
            'd' => of(&["09"]),
            's' => of(&["\t\n", "\x0c\r", "  "]),
            'w' => of(&["09", "AZ", "__", "az"]),
            'p' => {
                self.next();
                return self.property(c == 'P').map(Some);
            }
            _ => return Ok(None),
        };
        self.next();
        Ok(Some(self.finished(class, c.is_ascii_uppercase())?))
    }

    /// Parses a Unicode property after `\p`.
    fn property(&mut self, negated: bool) -> ParseResult<ClassUnicode> {
        let whole = self.rest;
        let name = match self.next().ok_or(errors::CHAR_RANGE)? {
            '{' => self.take_until("}").ok_or(errors::CHAR_RANGE)?,
            c => whole.get(..c.len_utf8()).unwrap_or_default(),
        };
        let (name, inverse) = name.strip_prefix('^').map_or((name, false), |name| (name, true));
        Ok(signed(self.named_class(name)?, negated != inverse))
    }

    fn finished(&mut self, class: ClassUnicode, negated: bool) -> ParseResult<ClassUnicode> {
        Ok(signed(self.folded(class)?, negated))
    }
}

fn signed(mut class: ClassUnicode, negated: bool) -> ClassUnicode {
    if negated {
        class.negate();
    }
    class
}
