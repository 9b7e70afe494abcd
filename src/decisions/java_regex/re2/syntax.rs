//! Parses RE2/J's syntax (`com.google.re2j.Parser` with the `PERL` flags) into a `regex_syntax` tree (`Hir`).
//!
//! RE2/J and the `regex` crate may differ on greediness and captures. Neither affects which texts match as a whole.

mod class;
mod escape;
mod unicode;

use std::collections::BTreeSet;

use regex_syntax::hir::{Capture, ClassUnicode, Hir, HirKind, Look, Repetition};

use super::Alphabet;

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

/// The limit on the work of building one pattern's character classes. The work is the number of ranges in the pattern's
/// Unicode properties, plus the number of letters whose case is folded. The limit on the compiled size does not cover
/// this work, because the classes are built before that size is known.
const MAX_CLASS_WORK: usize = 100_000;

type ParseResult<T> = Result<T, &'static str>;

/// Parses `pattern`.
pub(super) fn parse(pattern: &str, alphabet: Alphabet) -> ParseResult<Hir> {
    let (flags, level, opened, names) = Default::default();
    let mut parser =
        Parser { rest: pattern, alphabet, flags, level, opened, names, may_have_posix: true, class_work: 0 };
    parser.run()?;
    if parser.opened.is_empty() { Ok(parser.level.close().hir) } else { Err(errors::PAREN) }
}

struct Parser<'a> {
    rest: &'a str,
    alphabet: Alphabet,
    flags: Flags,
    level: Level,
    /// The enclosing levels. Each is paired with its flags, which are restored when the inner level closes.
    opened: Vec<(Level, Flags)>,
    names: BTreeSet<&'a str>,
    /// False if `rest` is known to contain no `:]`, which ends a POSIX class. This avoids repeating a failed search.
    may_have_posix: bool,
    class_work: usize,
}

/// The flags `i`, `m` and `s`.
#[derive(Clone, Copy, Default)]
struct Flags {
    fold: bool,
    multiline: bool,
    dot_matches_newline: bool,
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
                    let (level, flags) = self.opened.pop().ok_or(errors::UNEXPECTED_PAREN)?;
                    let Part { hir, depth } = std::mem::replace(&mut self.level, level).close();
                    self.flags = flags;
                    self.push(hir, depth + 1)?;
                }
                '|' => self.level.next_alternative(),
                '^' if self.flags.multiline => self.push(Hir::look(Look::StartLF), 0)?,
                '$' if self.flags.multiline => self.push(Hir::look(Look::EndLF), 0)?,
                '^' => self.push(Hir::look(Look::Start), 0)?,
                '$' => self.push(Hir::look(Look::End), 0)?,
                '.' if self.flags.dot_matches_newline => self.class(class::of(&["\0\u{10ffff}"]))?,
                '.' => self.class(class::of(&["\0\t", "\x0b\u{10ffff}"]))?,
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

    fn literal(&mut self, code: impl Into<u32>) -> ParseResult<()> {
        let code = code.into();
        let class = self.folded(class::between(code, code))?;
        self.class(class)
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

    /// Parses what follows `(`: the start of a group, or flags such as `(?i)`.
    fn open(&mut self) -> ParseResult<()> {
        let flags = self.flags;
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
        self.opened.push((std::mem::take(&mut self.level), flags));
        if self.opened.len() > MAX_DEPTH { Err(errors::DEPTH) } else { Ok(()) }
    }

    /// Parses flags after `(?`. Returns true if a group follows; otherwise the flags apply from here on.
    fn flags(&mut self) -> ParseResult<bool> {
        let (mut enables, mut saw_flag) = (true, false);
        loop {
            match self.next().ok_or(errors::PERL)? {
                'i' => (self.flags.fold, saw_flag) = (enables, true),
                'm' => (self.flags.multiline, saw_flag) = (enables, true),
                's' => (self.flags.dot_matches_newline, saw_flag) = (enables, true),
                'U' => saw_flag = true,
                '-' if enables => (enables, saw_flag) = (false, false),
                end @ (':' | ')') if enables || saw_flag => return Ok(end == ':'),
                _ => return Err(errors::PERL),
            }
        }
    }
}
