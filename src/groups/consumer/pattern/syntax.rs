//! Parses RE2/J's syntax (`com.google.re2j.Parser` with the `PERL` flags) into a `regex_syntax` tree (`Hir`).
//!
//! RE2/J and the `regex` crate may differ on line endings, greediness and captures. None of these affects which topic
//! names match.

mod class;
mod escape;

use std::collections::BTreeSet;

use regex_syntax::hir::{Capture, ClassUnicode, ClassUnicodeRange, Hir, HirKind, Look, Repetition};

/// RE2/J's error messages (`com.google.re2j.Parser`). `DEPTH` and `SIZE` are Ottla's own: RE2/J has no such limits.
pub(super) mod errors {
    pub const CHAR_RANGE: &str = "invalid character class range";
    pub const ESCAPE: &str = "invalid escape sequence";
    pub const NAMED_CAPTURE: &str = "invalid named capture";
    pub const DUPLICATE_NAME: &str = "duplicate capture group name";
    pub const PERL: &str = "invalid or unsupported Perl syntax";
    pub const REPEAT_OP: &str = "invalid nested repetition operator";
    pub const REPEAT_SIZE: &str = "invalid repeat count";
    pub const BRACKET: &str = "missing closing ]";
    pub const PAREN: &str = "missing closing )";
    /// RE2/J reports an unmatched `)` as an internal error.
    pub const UNEXPECTED_PAREN: &str = "regexp/syntax: internal error";
    pub const REPEAT_ARGUMENT: &str = "missing argument to repetition operator";
    pub const BACKSLASH: &str = "trailing backslash at end of expression";
    pub const DEPTH: &str = "expression nests too deeply";
    pub const SIZE: &str = "expression is too large";
}

/// The maximum repeat count, as in RE2.
const MAX_REPEAT: u32 = 1000;

/// The maximum nesting depth, the same as in the regex engine's compiler.
const MAX_DEPTH: usize = 250;

type ParseResult<T> = Result<T, &'static str>;

/// Parses `pattern`.
pub(super) fn parse(pattern: &str) -> ParseResult<Hir> {
    let (level, opened) = (Level::default(), vec![]);
    let mut parser = Parser { rest: pattern, fold: false, level, opened, names: BTreeSet::new(), may_have_posix: true };
    parser.run()?;
    if parser.opened.is_empty() { Ok(parser.level.close().hir) } else { Err(errors::PAREN) }
}

struct Parser<'a> {
    rest: &'a str,
    /// True if matching ignores case at the current position.
    fold: bool,
    level: Level,
    /// The enclosing levels. Each is paired with its value of `fold`, which is restored when the inner level closes.
    opened: Vec<(Level, bool)>,
    names: BTreeSet<&'a str>,
    /// False if `rest` is known to contain no `:]`, which ends a POSIX class. This avoids repeating a failed search.
    may_have_posix: bool,
}

/// The contents of one pair of parentheses, as parsed so far.
#[derive(Default)]
struct Level {
    alternatives: Vec<Part>,
    sequence: Vec<Part>,
}

/// A parsed part, with its nesting depth.
struct Part {
    hir: Hir,
    depth: usize,
}

impl Level {
    fn next_alternative(&mut self) {
        let sequence = std::mem::take(&mut self.sequence);
        let (depth, parts) = unzip(sequence);
        self.alternatives.push(Part { hir: Hir::concat(parts), depth });
    }

    fn close(mut self) -> Part {
        self.next_alternative();
        let (depth, parts) = unzip(self.alternatives);
        Part { hir: Hir::alternation(parts), depth }
    }
}

fn unzip(parts: Vec<Part>) -> (usize, Vec<Hir>) {
    let depth = parts.iter().map(|part| part.depth).max().unwrap_or(0);
    (depth, parts.into_iter().map(|part| part.hir).collect())
}

impl<'a> Parser<'a> {
    fn run(&mut self) -> ParseResult<()> {
        let mut after_repeat = false;
        while let Some(c) = self.next() {
            let repeat = match c {
                '*' => Some((0, None)),
                '+' => Some((1, None)),
                '?' => Some((0, Some(1))),
                '{' => self.count()?,
                _ => None,
            };
            if let Some((min, max)) = repeat {
                self.take("?"); // Skip the lazy modifier: it does not change which names match.
                if after_repeat {
                    return Err(errors::REPEAT_OP);
                }
                self.repeat(min, max)?;
                after_repeat = true;
                continue;
            }
            // RE2/J rejects a repetition operator after a literal `{`, as in `{*`. Do the same.
            after_repeat = c == '{';
            match c {
                '{' => self.literal(c)?,
                '(' => self.open()?,
                ')' => {
                    let (level, fold) = self.opened.pop().ok_or(errors::UNEXPECTED_PAREN)?;
                    let Part { hir, depth } = std::mem::replace(&mut self.level, level).close();
                    self.fold = fold;
                    self.push(hir, depth + 1)?;
                }
                '|' => self.level.next_alternative(),
                '^' => self.push(Hir::look(Look::Start), 0)?,
                '$' => self.push(Hir::look(Look::End), 0)?,
                '.' => self.class(class::any())?,
                '[' => {
                    let class = self.brackets()?;
                    self.class(class)?;
                }
                '\\' => self.escaped()?,
                c => self.literal(c)?,
            }
        }
        Ok(())
    }

    fn next(&mut self) -> Option<char> {
        let c = self.rest.chars().next()?;
        self.rest = self.rest.strip_prefix(c)?;
        Some(c)
    }

    fn take(&mut self, text: &str) -> bool {
        let rest = self.rest.strip_prefix(text);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// Consumes the input through `end`, and returns the text before `end`. Consumes nothing if `end` is missing.
    fn take_until(&mut self, end: &str) -> Option<&'a str> {
        let (text, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(text)
    }

    fn push(&mut self, hir: Hir, depth: usize) -> ParseResult<()> {
        if depth > MAX_DEPTH {
            return Err(errors::DEPTH);
        }
        self.level.sequence.push(Part { hir, depth });
        Ok(())
    }

    fn class(&mut self, class: ClassUnicode) -> ParseResult<()> {
        self.push(Hir::class(regex_syntax::hir::Class::Unicode(class)), 0)
    }

    fn literal(&mut self, c: char) -> ParseResult<()> {
        let single_char = ClassUnicode::new([ClassUnicodeRange::new(c, c)]);
        let class = self.folded(single_char);
        self.class(class)
    }

    /// If matching ignores case, extends `class` with the upper-case and lower-case forms of its letters.
    fn folded(&self, mut class: ClassUnicode) -> ClassUnicode {
        if self.fold {
            // Case folding visits every character of a range. To save time, fold only those that can match a letter of
            // a topic name: ASCII letters, the long s (which folds to `s`) and the Kelvin sign (which folds to `k`).
            let mut letters = class::of(&["AZ", "az", "\u{17f}\u{17f}", "\u{212a}\u{212a}"]);
            letters.intersect(&class);
            // Ignore the result: folding cannot fail, because the Unicode case tables are compiled in.
            let _ = letters.try_case_fold_simple();
            class.union(&letters);
        }
        class
    }

    fn repeat(&mut self, min: u32, max: Option<u32>) -> ParseResult<()> {
        let Part { mut hir, depth } = self.level.sequence.pop().ok_or(errors::REPEAT_ARGUMENT)?;
        if matches!(hir.kind(), HirKind::Repetition(_)) {
            // Wrap the inner repetition in a capture group, because the `Hir` is later printed and parsed again.
            // Without that group, `(?:a+)?` would be printed as `a+?`, which is a lazy `a+`.
            hir = Hir::capture(Capture { index: 1, name: None, sub: Box::new(hir) });
        }
        self.push(Hir::repetition(Repetition { min, max, greedy: true, sub: Box::new(hir) }), depth + 1)
    }

    /// Parses a repeat count after `{`, such as `2}` or `2,3}`. Returns the minimum and the maximum (if bounded), or
    /// `None` if the brace is literal text.
    fn count(&mut self) -> ParseResult<Option<(u32, Option<u32>)>> {
        // Do not accept leading zeros: `{01}` is literal text, not a repeat count.
        let is_number = |text: &str| {
            text.bytes().all(|byte| byte.is_ascii_digit())
                && !text.is_empty()
                && (text == "0" || !text.starts_with('0'))
        };
        let after = self.rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ',');
        if !after.starts_with('}') {
            return Ok(None); // Stop early: searching for `}` at every literal `{` would take quadratic time.
        }
        let text = self.rest.split_once('}').map(|(inside, rest)| (inside.split_once(','), inside, rest));
        let (least, most, rest) = match text {
            Some((None, inside, rest)) if is_number(inside) => (inside, Some(inside), rest),
            Some((Some((least, "")), _, rest)) if is_number(least) => (least, None, rest),
            Some((Some((least, most)), _, rest)) if is_number(least) && is_number(most) => (least, Some(most), rest),
            _ => return Ok(None),
        };
        let number = |text: &str| text.parse().ok().filter(|number| *number <= MAX_REPEAT).ok_or(errors::REPEAT_SIZE);
        let (least, most) = (number(least)?, most.map(number).transpose()?);
        if most.is_some_and(|most| most < least) {
            return Err(errors::REPEAT_SIZE);
        }
        self.rest = rest;
        Ok(Some((least, most)))
    }

    /// Parses what follows `(`: the start of a group, or flags such as `(?i)`. Only the flag `i` has an effect.
    fn open(&mut self) -> ParseResult<()> {
        let fold = self.fold;
        if self.take("?P<") || self.take("?<") {
            let name = self.take_until(">").ok_or(errors::NAMED_CAPTURE)?;
            if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
                return Err(errors::NAMED_CAPTURE);
            }
            if !self.names.insert(name) {
                return Err(errors::DUPLICATE_NAME);
            }
        } else if self.take("?") && !self.flags()? {
            return Ok(());
        }
        self.opened.push((std::mem::take(&mut self.level), fold));
        if self.opened.len() > MAX_DEPTH { Err(errors::DEPTH) } else { Ok(()) }
    }

    /// Parses flags after `(?`. Returns true if a group follows; otherwise the flags apply from here on.
    fn flags(&mut self) -> ParseResult<bool> {
        let (mut fold, mut enables, mut saw_flag) = (self.fold, true, false);
        loop {
            match self.next().ok_or(errors::PERL)? {
                'i' => {
                    fold = enables;
                    saw_flag = true;
                }
                'm' | 's' | 'U' => saw_flag = true,
                '-' if enables => (enables, saw_flag) = (false, false),
                end @ (':' | ')') if enables || saw_flag => {
                    self.fold = fold;
                    return Ok(end == ':');
                }
                _ => return Err(errors::PERL),
            }
        }
    }
}
