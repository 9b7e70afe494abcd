//! Reads YAML into a tree with line numbers. Scalars stay text, so `no` and `1.10` are not changed by YAML's types.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};

const MAX_DEPTH: usize = 16;

/// The maximum size of a document with its aliases expanded, in bytes.
const MAX_SIZE: usize = 64 << 20;

/// What a node adds to that size, besides its text.
const NODE_SIZE: usize = 32;

/// A mistake in a file.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct Invalid {
    line: usize,
    reason: String,
}

fn invalid<T>(line: usize, reason: impl ToString) -> Result<T, Invalid> {
    Err(Invalid { line, reason: reason.to_string() })
}

/// A value. In a mapping, its line is that of its key.
#[derive(Clone, Debug)]
pub struct Node {
    pub line: usize,
    value: Rc<Value>,
}

#[derive(Debug)]
enum Value {
    Null,
    Text(String),
    List(Vec<Node>),
    Mapping(Vec<(String, Node)>),
}

impl Node {
    pub fn invalid<T>(&self, reason: impl ToString) -> Result<T, Invalid> {
        invalid(self.line, reason)
    }

    pub fn text(&self) -> Result<&str, Invalid> {
        match &*self.value {
            Value::Text(text) => Ok(text),
            Value::Null => self.invalid(r#"the value is missing; as text, write "" or "null" in quotes"#),
            _ => self.invalid("expected a single value"),
        }
    }

    pub fn list(&self) -> Result<&[Node], Invalid> {
        match &*self.value {
            Value::List(items) => Ok(items),
            Value::Null => Ok(&[]),
            _ => self.invalid("expected a list, whose entries start with `- `"),
        }
    }

    /// Returns the texts of a list. A single value counts as a list of one.
    pub fn texts(&self) -> Result<Vec<&str>, Invalid> {
        match &*self.value {
            Value::List(items) => items.iter().map(Node::text).collect(),
            _ => Ok(vec![self.text()?]),
        }
    }

    pub fn entries(&self) -> Result<&[(String, Node)], Invalid> {
        match &*self.value {
            Value::Mapping(entries) => Ok(entries),
            Value::Null => Ok(&[]),
            _ => self.invalid("expected `key: value`"),
        }
    }

    /// Fails unless this is a mapping with no other keys than `known`.
    pub fn allow_only(&self, known: &[&str]) -> Result<(), Invalid> {
        match self.entries()?.iter().find(|(key, _)| !known.contains(&key.as_str())) {
            Some((key, node)) => node.invalid(format!("unknown key {key:?}; the keys here are {}", known.join(", "))),
            None => Ok(()),
        }
    }

    pub fn get(&self, name: &str) -> Option<&Node> {
        self.entries().ok()?.iter().find(|(key, _)| key == name).map(|(_, node)| node)
    }

    pub fn require(&self, name: &str) -> Result<&Node, Invalid> {
        match self.get(name) {
            Some(node) => Ok(node),
            None => self.invalid(format!("`{name}` is missing")),
        }
    }
}

/// Returns the documents of a text, without the empty ones. There is at least one.
pub fn parse(text: &str) -> Result<Vec<Node>, Invalid> {
    // The parser takes a NUL for the end of the text.
    if let Some(at) = text.lines().position(|line| line.contains('\0')) {
        return invalid(at + 1, "a NUL character: the file is damaged, or is not text");
    }
    let mut reader = Reader { parser: Parser::new_from_str(text), anchors: BTreeMap::new(), size: 0 };
    let mut documents = Vec::new();
    loop {
        match reader.next()? {
            (Event::StreamEnd, _) => break,
            (Event::DocumentStart(_), _) => documents.extend(reader.node(0)?),
            _ => {}
        }
    }
    documents.retain(|document| !matches!(*document.value, Value::Null));
    if documents.is_empty() { invalid(1, "the file is empty") } else { Ok(documents) }
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// The value and the expanded size of each anchor.
    anchors: BTreeMap<usize, (Rc<Value>, usize)>,
    size: usize,
}

impl<'a> Reader<'a> {
    fn next(&mut self) -> Result<(Event<'a>, usize), Invalid> {
        match self.parser.next() {
            Some(Ok((event, span))) => Ok((event, span.start.line())),
            Some(Err(error)) => invalid(error.marker().line(), error.info()),
            None => Ok((Event::StreamEnd, 0)),
        }
    }

    /// Returns the next node; `None` at the end of a list or mapping.
    fn node(&mut self, depth: usize) -> Result<Option<Node>, Invalid> {
        let (event, line) = self.next()?;
        if depth > MAX_DEPTH {
            return invalid(line, "the values are nested too deeply");
        }
        let size_before = self.size;
        let (value, anchor) = match event {
            Event::Scalar(.., Some(_)) | Event::SequenceStart(_, Some(_)) | Event::MappingStart(_, Some(_)) => {
                return invalid(line, "tags are not supported; quote a value that starts with `!`");
            }
            Event::Scalar(text, style, anchor, None) => {
                self.size += text.len();
                (Rc::new(scalar(text.into_owned(), style, line)?), anchor)
            }
            Event::SequenceStart(anchor, None) => {
                let mut items = Vec::new();
                while let Some(item) = self.node(depth + 1)? {
                    items.push(item);
                }
                (Rc::new(Value::List(items)), anchor)
            }
            Event::MappingStart(anchor, None) => (Rc::new(self.mapping(depth + 1)?), anchor),
            Event::Alias(anchor) => {
                let Some((value, size)) = self.anchors.get(&anchor) else {
                    return invalid(line, "an alias refers to a value that contains it");
                };
                self.size += size;
                (value.clone(), 0)
            }
            _ => return Ok(None),
        };
        self.size += NODE_SIZE;
        if self.size > MAX_SIZE {
            return invalid(line, format!("the file expands to more than {} MiB", MAX_SIZE >> 20));
        }
        if anchor != 0 {
            self.anchors.insert(anchor, (value.clone(), self.size - size_before));
        }
        Ok(Some(Node { line, value }))
    }

    fn mapping(&mut self, depth: usize) -> Result<Value, Invalid> {
        let (mut entries, mut seen, mut merged) = (Vec::new(), BTreeSet::new(), Vec::new());
        while let Some(key) = self.node(depth)? {
            let name = key.text()?.to_owned();
            let Some(node) = self.node(depth)? else { return key.invalid("the value is missing") };
            if !seen.insert(name.clone()) {
                return key.invalid(format!("the key {name:?} is repeated"));
            }
            match (name.as_str(), &*node.value) {
                ("<<", Value::List(items)) => merged.clone_from(items),
                ("<<", _) => merged.push(node),
                _ => entries.push((name, Node { line: key.line, ..node })),
            }
        }
        for source in merged {
            entries.extend(source.entries()?.iter().filter(|(name, _)| seen.insert(name.clone())).cloned());
        }
        Ok(Value::Mapping(entries))
    }
}

fn scalar(text: String, style: ScalarStyle, line: usize) -> Result<Value, Invalid> {
    if style != ScalarStyle::Plain {
        return Ok(Value::Text(text));
    }
    // Refuse invisible spaces and typographic quotes, which come from text that was pasted from a web page. They would
    // become part of a name, and an ACL with that name would apply to nobody.
    let is_invisible = |c: &char| matches!(c, '\u{a0}' | '\u{202f}' | '\u{200b}' | '\u{feff}');
    let quote = text.chars().next().filter(|c| ('\u{2018}'..='\u{201f}').contains(c));
    if let Some(c) = quote.or(text.chars().find(is_invisible)) {
        let code = u32::from(c);
        return invalid(line, format!("a typographic quote or space (U+{code:04X}): replace it, or quote the value"));
    }
    Ok(if ["", "~", "null", "Null", "NULL"].contains(&text.as_str()) { Value::Null } else { Value::Text(text) })
}

/// Formats a text as a YAML scalar, with quotes where a reader could otherwise change it.
pub fn quoted(text: &str) -> String {
    const TYPED: [&str; 9] = ["null", "true", "false", "yes", "no", "on", "off", "y", "n"];
    let is_word = text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-:".contains(c))
        && !text.ends_with(':')
        && !TYPED.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is_word || text.parse::<i64>().is_ok_and(|number| number.to_string() == text) {
        return text.to_owned();
    }
    let escaped = |c: char| match c {
        '"' | '\\' => format!("\\{c}"),
        c if c == ' ' || c.is_ascii_graphic() || c.is_alphanumeric() => c.to_string(),
        c => format!("\\U{:08X}", u32::from(c)),
    };
    format!("\"{}\"", text.chars().map(escaped).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_value_is_changed_by_its_type() {
        let texts = ["no", "007", "1.10", "1e3", "0x1F", "12:30", "2026-01-02", "TRUE", "9223372036854775808"];
        assert_eq!(parse(&format!("[{}]", texts.join(", "))).unwrap()[0].texts().unwrap(), texts);
    }

    #[test]
    fn any_text_is_read_as_it_was_written() {
        for text in ["", "*", "null", "~", "a:", "a: b #c", " é\\\"", "\0\n...\n\x1b\u{2028}\u{a0}😀", "-1", "User:a"]
        {
            let written = crate::frame::printable::printable(&format!("key: {}", quoted(text)));
            assert_eq!(parse(&written).unwrap()[0].require("key").unwrap().text().unwrap(), text);
        }
    }

    #[test]
    fn own_keys_override_merged_ones() {
        let root = parse("a: &a {x: 1, y: 2}\nb: {y: 3, <<: *a}").unwrap().remove(0);
        let value = |key| root.require("b").unwrap().require(key).unwrap().text().unwrap();
        assert_eq!((value("x"), value("y")), ("1", "3"));
    }

    #[test]
    fn aliases_and_nesting_are_bounded() {
        let doubling: String = (1..40).map(|n| format!("- &a{n} [*a{0}, *a{0}]\n", n - 1)).collect();
        for (text, cause) in [
            (format!("- &a0 x\n{doubling}"), "expands to more than"),
            ("- ".repeat(100), "nested too deeply"),
            ("&a [*a]".to_owned(), "contains it"),
        ] {
            let error = parse(&text).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
