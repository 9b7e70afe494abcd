//! Parses the character classes of a subscription regex: `[a-z]`, POSIX classes and Unicode properties.
//!
//! Topic names are ASCII, so only the ASCII characters of a property matter.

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

/// Unicode general categories and scripts, with ranges that cover their ASCII characters. The remaining categories and
/// scripts are listed in `ELSEWHERE`.
const CATEGORIES: [(&str, &[&str]); 17] = [
    ("Any", &["\0\u{10ffff}"]),
    ("C", &["\0\x1f", "\x7f\x7f"]),
    ("Cc", &["\0\x1f", "\x7f\x7f"]),
    ("L", &["AZ", "az"]),
    ("Ll", &["az"]),
    ("Lu", &["AZ"]),
    ("N", &["09"]),
    ("Nd", &["09"]),
    ("P", &["!#", "%*", ",/", ":;", "?@", "[]", "__", "{{", "}}"]),
    ("Pc", &["__"]),
    ("Pd", &["--"]),
    ("Po", &["!#", "%'", "**", ",,", "./", ":;", "?@", "\\\\"]),
    ("S", &["$$", "++", "<>", "^^", "``", "||", "~~"]),
    ("Z", &["  "]),
    ("Zs", &["  "]),
    ("Latin", &["AZ", "az"]),
    ("Common", &["\0@", "[`", "{\x7f"]),
];

/// The remaining categories and scripts of RE2/J 1.8. None of their characters is legal in a topic name.
const ELSEWHERE: &str = " Cf Co Cs Lm Lo Lt M Mc Me Mn Nl No Pe Pf Pi Ps Sc Sk Sm So Zl Zp \
Arabic Armenian Avestan Balinese Bamum Batak Bengali Bopomofo Brahmi Braille Buginese Buhid Canadian_Aboriginal Carian Cham \
Cherokee Coptic Cuneiform Cypriot Cyrillic Deseret Devanagari Egyptian_Hieroglyphs Ethiopic Georgian Glagolitic Gothic Greek \
Gujarati Gurmukhi Han Hangul Hanunoo Hebrew Hiragana Imperial_Aramaic Inherited Inscriptional_Pahlavi Inscriptional_Parthian \
Javanese Kaithi Kannada Katakana Kayah_Li Kharoshthi Khmer Lao Lepcha Limbu Linear_B Lisu Lycian Lydian Malayalam Mandaic \
Meetei_Mayek Mongolian Myanmar New_Tai_Lue Nko Ogham Ol_Chiki Old_Italic Old_Persian Old_South_Arabian Old_Turkic Oriya Osmanya \
Phags_Pa Phoenician Rejang Runic Samaritan Saurashtra Shavian Sinhala Sundanese Syloti_Nagri Syriac Tagalog Tagbanwa Tai_Le \
Tai_Tham Tai_Viet Tamil Telugu Thaana Thai Tibetan Tifinagh Ugaritic Vai Yi ";

/// All characters.
pub(super) fn any() -> ClassUnicode {
    ClassUnicode::new([ClassUnicodeRange::new('\0', char::MAX)])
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
            let range = self.folded(ClassUnicode::new([ClassUnicodeRange::new(low, high)]));
            ranges.extend_from_slice(range.ranges());
        }
        self.next();
        Ok(signed(ClassUnicode::new(ranges), negated))
    }

    fn class_char(&mut self) -> ParseResult<char> {
        match self.next().ok_or(errors::BRACKET)? {
            '\\' => self.escaped_char(),
            c => Ok(c),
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
        Ok(Some(self.finished(of(ranges), negated)))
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
        Ok(Some(self.finished(class, c.is_ascii_uppercase())))
    }

    /// Parses a Unicode property after `\p`.
    fn property(&mut self, negated: bool) -> ParseResult<ClassUnicode> {
        let whole = self.rest;
        let name = match self.next().ok_or(errors::CHAR_RANGE)? {
            '{' => self.take_until("}").ok_or(errors::CHAR_RANGE)?,
            c => whole.get(..c.len_utf8()).unwrap_or_default(),
        };
        let (name, inverse) = name.strip_prefix('^').map_or((name, false), |name| (name, true));
        let class = match CATEGORIES.iter().find(|(known, _)| *known == name) {
            Some((_, ranges)) => of(ranges),
            None if !name.is_empty() && !name.contains(' ') && ELSEWHERE.contains(&format!(" {name} ")) => of(&[]),
            None => return Err(errors::CHAR_RANGE),
        };
        // RE2/J has no case folding table for `Ll`, so do not fold that category here either.
        let class = if name == "Ll" { class } else { self.folded(class) };
        Ok(signed(class, negated != inverse))
    }

    fn finished(&self, class: ClassUnicode, negated: bool) -> ClassUnicode {
        signed(self.folded(class), negated)
    }
}

fn signed(mut class: ClassUnicode, negated: bool) -> ClassUnicode {
    if negated {
        class.negate();
    }
    class
}
