//! Character classes. In Java, `\w`, `\d`, `\s`, the POSIX classes and `(?i)` apply only to ASCII characters.

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, HirKind};

use crate::scanner::{Scanner, escaped};
use crate::{Error, unsupported};

/// The deepest nesting of classes.
const MAX_DEPTH: usize = 16;
/// A class that matches no character, in the syntax of the engine, `fancy_regex`.
pub(crate) const EMPTY: &str = r"[^\x{0}-\x{10ffff}]";

/// Java's names for `\p`, with their characters in the syntax of `regex_syntax`.
const PROPERTIES: &[(&str, &str)] = &[
    ("ASCII", "[[:ascii:]]"),
    ("Alnum", "[[:alnum:]]"),
    ("Alpha", "[[:alpha:]]"),
    ("Blank", "[[:blank:]]"),
    ("Cntrl", "[[:cntrl:]]"),
    ("Digit", "[[:digit:]]"),
    ("Graph", "[[:graph:]]"),
    ("Lower", "[[:lower:]]"),
    ("Print", "[[:print:]]"),
    ("Punct", "[[:punct:]]"),
    ("Space", "[[:space:]]"),
    ("Upper", "[[:upper:]]"),
    ("XDigit", "[[:xdigit:]]"),
    ("IsAlphabetic", r"\p{Alphabetic}"),
    ("IsDigit", r"\p{Nd}"),
    ("IsLetter", r"\p{L}"),
];

/// Returns the characters from `first` to `last`.
pub(crate) fn range(first: char, last: char, ignores_case: bool) -> ClassUnicode {
    let class = ClassUnicode::new([ClassUnicodeRange::new(first, last)]);
    if ignores_case { with_both_cases(class) } else { class }
}

fn with_both_cases(mut class: ClassUnicode) -> ClassUnicode {
    for lower in 'a'..='z' {
        let cases = [lower, lower.to_ascii_uppercase()];
        if class.iter().any(|range| cases.iter().any(|c| (range.start()..=range.end()).contains(c))) {
            class.union(&ClassUnicode::new(cases.map(|c| ClassUnicodeRange::new(c, c))));
        }
    }
    class
}

/// Writes a class in the engine's syntax.
pub(crate) fn text(class: &ClassUnicode) -> String {
    match class.ranges() {
        [] => EMPTY.to_owned(),
        [only] if only.start() == only.end() => escaped(only.start()),
        ranges => {
            let ranges = ranges.iter().map(|range| format!("{}-{}", escaped(range.start()), escaped(range.end())));
            format!("[{}]", ranges.collect::<String>())
        }
    }
}

/// Reads what follows a backslash, if it names a class such as `\w` or `\p{L}`.
pub(crate) fn named(rest: &mut Scanner<'_>, ignores_case: bool) -> Result<Option<ClassUnicode>, Error> {
    let mut after = *rest;
    let Some(letter) = after.next() else { return Ok(None) };
    let class = match letter.to_ascii_lowercase() {
        'd' => parse("[0-9]"),
        's' => parse("[[:space:]]"),
        'w' => parse("[[:word:]]"),
        'h' => parse(r"[ \t\xa0\u1680\u180e\u2000-\u200a\u202f\u205f\u3000]"),
        'v' => parse(r"[\n-\r\x85\u2028\u2029]"),
        'p' if after.eat("{") => after.until('}').and_then(|name| property(name, ignores_case)),
        'p' => after.next().and_then(|name| property(&name.to_string(), ignores_case)),
        _ => return Ok(None),
    };
    let written = &rest.0[..rest.0.len() - after.0.len()];
    let mut class = class.ok_or_else(|| unsupported(format!(r"the class \{written}")))?;
    if letter.is_ascii_uppercase() {
        class.negate();
    }
    *rest = after;
    Ok(Some(class))
}

fn property(name: &str, ignores_case: bool) -> Option<ClassUnicode> {
    if let Some((_, class)) = PROPERTIES.iter().find(|(known, _)| *known == name) {
        return parse(class).map(|class| if ignores_case { with_both_cases(class) } else { class });
    }
    let bare = name.strip_prefix("Is").unwrap_or(name);
    match bare.as_bytes() {
        b"Lu" | b"Ll" | b"Lt" if ignores_case => parse(r"\p{LC}"),
        [b'A'..=b'Z'] | [b'A'..=b'Z', b'a'..=b'z'] => parse(&format!(r"\p{{gc={bare}}}")),
        script if bare != name && script.iter().all(u8::is_ascii_alphabetic) => parse(&format!(r"\p{{sc={bare}}}")),
        _ => None,
    }
}

pub(crate) fn parse(class: &str) -> Option<ClassUnicode> {
    match regex_syntax::parse(class).ok()?.into_kind() {
        HirKind::Class(Class::Unicode(class)) => Some(class),
        _ => None,
    }
}

/// Reads a class after its `[`.
pub(crate) fn bracketed(rest: &mut Scanner<'_>, ignores_case: bool, depth: usize) -> Result<ClassUnicode, Error> {
    if depth > MAX_DEPTH {
        return Err(unsupported("such deep nesting"));
    }
    let is_negated = rest.eat("^");
    let mut class = ClassUnicode::empty();
    // A `]` that comes first is a literal character, so read one item before looking for the end.
    loop {
        class.union(&item(rest, ignores_case, depth)?);
        if rest.0.starts_with("&&") || rest.0.starts_with(']') {
            break;
        }
    }
    while rest.eat("&&[") {
        class.intersect(&bracketed(rest, ignores_case, depth + 1)?);
    }
    if !rest.eat("]") {
        return Err(other_intersection());
    }
    if is_negated {
        class.negate();
    }
    Ok(class)
}

/// Returns the error for an intersection that is not of the form `[...&&[...]]`. Releases of Java disagree on the
/// meaning of the other forms.
fn other_intersection() -> Error {
    unsupported("an intersection that is not of the form [...&&[...]]")
}

fn item(rest: &mut Scanner<'_>, ignores_case: bool, depth: usize) -> Result<ClassUnicode, Error> {
    if rest.0.starts_with("&&") {
        return Err(other_intersection());
    }
    if rest.0.starts_with(r"\v-") {
        return Err(unsupported(r"a range that starts with \v"));
    }
    if rest.eat("[") {
        return bracketed(rest, ignores_case, depth + 1);
    }
    let mut after = *rest;
    if after.eat(r"\")
        && let Some(class) = named(&mut after, ignores_case)?
    {
        *rest = after;
        return Ok(class);
    }
    let first = character(rest)?;
    let is_range = !rest.0.starts_with("-]") && !rest.0.starts_with("-[") && rest.eat("-");
    let last = if is_range { character(rest)? } else { first };
    if last < first {
        return Err(Error::Invalid("a range of characters ends before it starts"));
    }
    Ok(range(first, last, ignores_case))
}

fn character(rest: &mut Scanner<'_>) -> Result<char, Error> {
    match rest.next().ok_or(Error::Invalid("a character class is not closed"))? {
        '\\' => rest.escaped_char(),
        c => Ok(c),
    }
}
