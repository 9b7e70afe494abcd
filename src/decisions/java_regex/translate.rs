//! Translates Java's syntax (`java.util.regex.Pattern`) for `fancy_regex`. The result has no flags: each class lists
//! its characters.

use std::collections::{BTreeMap, BTreeSet};

use crate::scanner::{Scanner, without_quotes};
use crate::{Error, class, unsupported};

/// The deepest nesting of groups.
const MAX_DEPTH: usize = 24;
/// The greatest length of a translated pattern. A class such as `\p{L}` takes over 10 kB.
const MAX_BYTES: usize = 1 << 20;

const DOT: &str = r"[^\n\r\x{85}\x{2028}\x{2029}]";
const ANY: &str = r"[\x{0}-\x{10ffff}]";
/// `$` and `\Z` also match before a line break at the end.
const END_OF_LINE: &str = r"(?=(?:\r\n|[\r\x{85}\x{2028}\x{2029}]|(?<!\r)\n)?\z)";
/// For `\b`, a word consists of underscores, and of all letters and digits with their combining marks.
const WORD_BOUNDARY: &str = concat!(
    r"(?<=[\p{L}\p{Nd}]\p{Mn}*)(?![\p{L}\p{Nd}\p{Mn}_])|(?<=_)(?![\p{L}\p{Nd}_])|",
    r"(?<![\p{L}\p{Nd}]\p{Mn}*)(?<!_)(?=[\p{L}\p{Nd}_])"
);
/// An alternative that never matches. Adding it keeps `fancy_regex` from factoring a common prefix out of the other
/// alternatives, which would change the order in which they are tried.
const NEVER: &str = class::EMPTY;

/// How much of a text a pattern must match.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    Whole,
    Part,
}

/// A pattern in the engine's syntax.
pub(crate) struct Translated {
    pub(crate) text: String,
    pub(crate) groups: Groups,
}

/// The capturing groups of a pattern.
#[derive(Default)]
pub(crate) struct Groups {
    pub(crate) count: usize,
    pub(crate) names: BTreeMap<String, usize>,
    /// The capture groups in which Java may keep text from a match attempt that it has since abandoned by backtracking.
    /// We refuse a reference to such a group, because the result could differ from Java's.
    stale: BTreeSet<usize>,
}

impl Groups {
    /// Fails if the group might capture a different text than it would in Java.
    pub(crate) fn check_reference(&self, group: usize) -> Result<(), Error> {
        match self.stale.contains(&group) {
            true => Err(unsupported(format!(
                "a reference to group {group}, which is inside a look-around, an atomic group or a repeated group,"
            ))),
            false => Ok(()),
        }
    }
}

/// A translated part of a pattern.
struct Piece {
    text: String,
    may_be_empty: bool,
    /// True if it has no alternatives, and repeats nothing a variable number of times.
    is_fixed: bool,
    /// True if Java can work out the maximum length of a match, as it must for a look-behind.
    is_bounded: bool,
}

impl Piece {
    fn character(text: impl Into<String>) -> Self {
        Self { text: text.into(), may_be_empty: false, is_fixed: true, is_bounded: true }
    }

    fn position(text: impl Into<String>) -> Self {
        Self { may_be_empty: true, ..Self::character(text) }
    }
}

#[derive(Clone, Copy, Default)]
struct Flags {
    ignores_case: bool,
    dot_matches_all: bool,
}

struct Translator<'a> {
    rest: Scanner<'a>,
    extent: Extent,
    flags: Flags,
    depth: usize,
    groups: Groups,
    closed_groups: BTreeSet<usize>,
    back_references: BTreeSet<usize>,
    /// True if the pattern repeats something that may be empty, as in `(a*)*`. Java leaves such a loop after an
    /// iteration that matches nothing, and `fancy_regex` does not. Both accept the same texts, but they may divide a
    /// text differently among the parts of the pattern.
    has_empty_loop: bool,
    /// True if the result can depend on the order in which matches are tried. This is so in a replacement, and with
    /// back references, atomic groups and possessive quantifiers.
    is_order_visible: bool,
}

pub(crate) fn translate(pattern: &str, extent: Extent) -> Result<Translated, Error> {
    let pattern = without_quotes(pattern);
    let mut translator = Translator {
        rest: Scanner(&pattern),
        extent,
        flags: Flags::default(),
        depth: 0,
        groups: Groups::default(),
        closed_groups: BTreeSet::new(),
        back_references: BTreeSet::new(),
        has_empty_loop: false,
        is_order_visible: extent == Extent::Part,
    };
    let text = translator.alternatives()?.text;
    if translator.rest.peek().is_some() {
        return Err(Error::Invalid("a closing parenthesis has no group"));
    }
    if translator.has_empty_loop && translator.is_order_visible {
        return Err(unsupported("repeating what may be empty, as in (a*)*,"));
    }
    translator.back_references.iter().try_for_each(|group| translator.groups.check_reference(*group))?;
    Ok(Translated { text, groups: translator.groups })
}

impl Translator<'_> {
    fn alternatives(&mut self) -> Result<Piece, Error> {
        let mut all = self.sequence()?;
        let has_several = self.rest.peek() == Some('|');
        while self.rest.eat("|") {
            let next = self.sequence()?;
            all.text.push('|');
            append(&mut all.text, &next.text)?;
            all.may_be_empty |= next.may_be_empty;
            all.is_bounded &= next.is_bounded;
        }
        Ok(if has_several { Piece { text: format!("{}|{NEVER}", all.text), is_fixed: false, ..all } } else { all })
    }

    fn sequence(&mut self) -> Result<Piece, Error> {
        let mut all = Piece::position("");
        while let Some(c) = self.rest.peek().filter(|c| !['|', ')'].contains(c)) {
            self.rest.next();
            let is_capturing = c == '(' && (!self.rest.0.starts_with('?') || self.is_at_group_name());
            let first_inner_group = self.groups.count + 1 + usize::from(is_capturing);
            let Some(atom) = self.atom(c)? else { continue };
            let next = self.repeated(atom, first_inner_group, is_capturing)?;
            append(&mut all.text, &next.text)?;
            all.may_be_empty &= next.may_be_empty;
            all.is_fixed &= next.is_fixed;
            all.is_bounded &= next.is_bounded;
        }
        Ok(all)
    }

    /// Reads the atom that starts with `c`. Returns `None` for flags such as `(?i)`.
    fn atom(&mut self, c: char) -> Result<Option<Piece>, Error> {
        let ignores_case = self.flags.ignores_case;
        Ok(Some(match c {
            '(' => return self.group(),
            '[' => Piece::character(class::text(&class::bracketed(&mut self.rest, ignores_case, 0)?)),
            '.' => Piece::character(if self.flags.dot_matches_all { ANY } else { DOT }),
            '^' => Piece::position(r"\A"),
            '$' => self.end_of_line(),
            '\\' => self.escape()?,
            '?' | '*' | '+' => return Err(Error::Invalid("a quantifier has nothing to repeat")),
            '{' => return Err(unsupported("a { that repeats nothing")),
            c => Piece::character(class::text(&class::range(c, c, ignores_case))),
        }))
    }

    fn end_of_line(&self) -> Piece {
        // Java's `$` also matches before a final line break. Translating that requires a look-ahead, which forces
        // `fancy_regex` to backtrack. But if `$` ends a pattern that must match the whole text, it can match only at
        // the very end, so plain `\z` is enough.
        let is_last = self.extent == Extent::Whole && self.depth == 0 && matches!(self.rest.peek(), None | Some('|'));
        Piece::position(if is_last { r"\z" } else { END_OF_LINE })
    }

    fn escape(&mut self) -> Result<Piece, Error> {
        let ignores_case = self.flags.ignores_case;
        if let Some(class) = class::named(&mut self.rest, ignores_case)? {
            return Ok(Piece::character(class::text(&class)));
        }
        if matches!(self.rest.peek(), Some('1'..='9')) {
            let group = self.rest.group_number(self.groups.count);
            return self.back_reference(group);
        }
        if self.rest.eat("k<") {
            let group = self.rest.until('>').and_then(|name| self.groups.names.get(name).copied());
            return self.back_reference(group);
        }
        let before = self.rest;
        Ok(match self.rest.next() {
            Some('A') => Piece::position(r"\A"),
            Some('z') => Piece::position(r"\z"),
            Some('Z') => self.end_of_line(),
            Some('b') => Piece::position(format!("(?={WORD_BOUNDARY})")),
            Some('B') => Piece::position(format!("(?!{WORD_BOUNDARY})")),
            _ => {
                self.rest = before;
                let c = self.rest.escaped_char()?;
                Piece::character(class::text(&class::range(c, c, ignores_case)))
            }
        })
    }

    fn back_reference(&mut self, group: Option<usize>) -> Result<Piece, Error> {
        let group = group.filter(|group| self.closed_groups.contains(group));
        let group = group.ok_or_else(|| unsupported("a back reference to a group that does not precede it"))?;
        if self.flags.ignores_case {
            return Err(unsupported("a back reference that ignores case"));
        }
        self.back_references.insert(group);
        self.is_order_visible = true;
        Ok(Piece { is_bounded: false, ..Piece::position(format!(r"(?:\{group})")) })
    }

    fn is_at_group_name(&self) -> bool {
        self.rest.0.strip_prefix("?<").is_some_and(|name| !name.starts_with(['=', '!']))
    }

    /// Reads a group after its `(`. Flags that are set inside it end with it.
    fn group(&mut self) -> Result<Option<Piece>, Error> {
        let outer_flags = self.flags;
        if self.is_at_group_name() {
            self.group_name()?;
        }
        let opening = match ["?=", "?!", "?<=", "?<!", "?>"].into_iter().find(|opening| self.rest.eat(opening)) {
            Some(opening) => opening,
            None if !self.rest.eat("?") => "",
            None if self.set_flags()? == ')' => return Ok(None),
            None => "?:",
        };
        self.groups.count += usize::from(opening.is_empty());
        let number = self.groups.count;
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(unsupported("such deep nesting"));
        }
        let inner = self.alternatives()?;
        if !self.rest.eat(")") {
            return Err(Error::Invalid("a group is not closed"));
        }
        self.depth -= 1;
        self.flags = outer_flags;
        let text = format!("({opening}{})", inner.text);
        match opening {
            "" => drop(self.closed_groups.insert(number)),
            "?:" => {}
            "?<=" | "?<!" if !inner.is_bounded => return Err(unsupported("a look-behind without a maximum length")),
            _ => self.groups.stale.extend(number + 1..=self.groups.count),
        }
        self.is_order_visible |= opening == "?>";
        Ok(Some(if ["", "?:", "?>"].contains(&opening) { Piece { text, ..inner } } else { Piece::position(text) }))
    }

    fn group_name(&mut self) -> Result<(), Error> {
        self.rest.eat("?<");
        let is_valid = |name: &&str| {
            name.starts_with(|c: char| c.is_ascii_alphabetic()) && name.chars().all(|c| c.is_ascii_alphanumeric())
        };
        let name = self.rest.until('>').filter(is_valid);
        let name = name.ok_or(Error::Invalid("the name of a group may have only letters and digits"))?;
        if self.rest.0.starts_with('?') {
            return Err(Error::Invalid("a quantifier has nothing to repeat"));
        }
        match self.groups.names.insert(name.to_owned(), self.groups.count + 1) {
            Some(_) => Err(Error::Invalid("two groups have the same name")),
            None => Ok(()),
        }
    }

    /// Reads flags such as `i-s`. Returns the `:` or `)` that ends them.
    fn set_flags(&mut self) -> Result<char, Error> {
        let mut is_on = true;
        loop {
            match self.rest.next().ok_or(Error::Invalid("a group is not closed"))? {
                'i' => self.flags.ignores_case = is_on,
                's' => self.flags.dot_matches_all = is_on,
                '-' if is_on => is_on = false,
                end @ (':' | ')') => return Ok(end),
                flag => return Err(unsupported(format!("the flag (?{flag})"))),
            }
        }
    }

    /// Applies the quantifier that follows an atom, if there is one.
    fn repeated(&mut self, atom: Piece, first_inner_group: usize, is_capturing: bool) -> Result<Piece, Error> {
        let Some((min, max)) = self.bounds()? else { return Ok(atom) };
        let mode = ["?", "+"].into_iter().find(|mode| self.rest.eat(mode)).unwrap_or_default();
        let is_optional = (min, max) == (0, Some(1));
        self.has_empty_loop |= atom.may_be_empty && !is_optional;
        if mode == "+" {
            self.is_order_visible = true;
            self.groups.stale.extend(first_inner_group - usize::from(is_capturing)..=self.groups.count);
        } else if atom.is_fixed && !is_optional {
            self.groups.stale.extend(first_inner_group..=self.groups.count);
        }
        let upper = max.map(|max| max.to_string()).unwrap_or_default();
        Ok(Piece {
            text: format!("(?:{}){{{min},{upper}}}{mode}", atom.text),
            may_be_empty: atom.may_be_empty || min == 0,
            is_fixed: atom.is_fixed && max == Some(min),
            is_bounded: atom.is_bounded && max.is_some() && (atom.is_fixed || is_optional),
        })
    }

    /// Reads a quantifier, and returns its minimum and maximum number of repetitions.
    fn bounds(&mut self) -> Result<Option<(u32, Option<u32>)>, Error> {
        const MALFORMED: Error = Error::Invalid("a quantifier in braces is malformed");
        let short = [("?", (0, Some(1))), ("*", (0, None)), ("+", (1, None))];
        if let Some((_, bounds)) = short.into_iter().find(|(text, _)| self.rest.eat(text)) {
            return Ok(Some(bounds));
        }
        if !self.rest.eat("{") {
            return Ok(None);
        }
        let number = |rest: &mut Scanner<'_>| rest.digits(10, usize::MAX).parse::<u32>().map_err(|_| MALFORMED);
        let min = number(&mut self.rest)?;
        let max = match self.rest.eat(",") {
            true if self.rest.peek() == Some('}') => None,
            true => Some(number(&mut self.rest)?),
            false => Some(min),
        };
        match max {
            Some(0) => Err(unsupported("repeating something zero times")),
            _ if self.rest.eat("}") && max.is_none_or(|max| max >= min) => Ok(Some((min, max))),
            _ => Err(MALFORMED),
        }
    }
}

fn append(text: &mut String, more: &str) -> Result<(), Error> {
    text.push_str(more);
    if text.len() > MAX_BYTES { Err(unsupported("a pattern of this size")) } else { Ok(()) }
}
