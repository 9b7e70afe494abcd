//! A parser for the format of `java.util.Properties`: `key=value`, comments, continued lines, escapes.

use crate::ConfigError;

/// Returns the keys and values of a properties file, in the order of the file. Repeated keys are all returned.
///
/// # Errors
/// [`ConfigError::Escape`] if `\u` is not followed by four hexadecimal digits.
pub fn parse_properties(text: &str) -> Result<Vec<(String, String)>, ConfigError> {
    logical_lines(text).iter().map(|line| split(line)).collect()
}

/// Decodes a properties file, which is always ISO 8859-1 (`java.util.Properties.load`).
pub fn decode_properties(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

/// Escapes a value for a properties file. The result is ASCII, so it means the same in ISO 8859-1 and in UTF-8.
pub fn escape_property(value: &str) -> String {
    let mut escaped = String::new();
    for unit in value.encode_utf16() {
        match u8::try_from(unit) {
            Ok(b' ') if escaped.is_empty() => escaped += r"\ ",
            Ok(b'\\') => escaped += r"\\",
            Ok(b'\n') => escaped += r"\n",
            Ok(plain @ b' '..=b'~') => escaped.push(plain.into()),
            _ => escaped += &format!(r"\u{unit:04x}"),
        }
    }
    escaped
}

/// Returns the names and values of the `-Dname=value` options of a JVM, in their order.
pub fn java_properties(options: &str) -> impl Iterator<Item = (&str, &str)> {
    let given = options.split_whitespace().filter_map(|option| option.strip_prefix("-D"));
    given.map(|property| property.split_once('=').unwrap_or((property, "")))
}

/// Returns the logical lines: without blank lines, comments and leading white space, and with continued lines joined.
fn logical_lines(text: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut unfinished: Option<String> = None;
    for physical_line in text.replace("\r\n", "\n").split(['\n', '\r']) {
        let line = physical_line.trim_start_matches([' ', '\t', '\x0c']);
        if unfinished.is_none() && (line.is_empty() || line.starts_with(['#', '!'])) {
            continue;
        }
        let backslashes = line.bytes().rev().take_while(|b| *b == b'\\').count();
        let continues = backslashes % 2 == 1;
        let kept = if continues { line.get(..line.len() - 1).unwrap_or_default() } else { line };
        let mut whole = unfinished.take().unwrap_or_default();
        whole.push_str(kept);
        if continues {
            unfinished = Some(whole);
        } else if !whole.is_empty() {
            lines.push(whole);
        }
    }
    lines.extend(unfinished.filter(|line| !line.is_empty()));
    lines
}

/// Splits a line into key and value. The key ends at the first unescaped `=`, `:` or white space. One separator and the
/// white space around it are dropped.
fn split(line: &str) -> Result<(String, String), ConfigError> {
    let mut escaped = false;
    let end = line
        .char_indices()
        .find(|(_, c)| {
            let stop = !escaped && matches!(c, '=' | ':' | ' ' | '\t' | '\x0c');
            escaped = *c == '\\' && !escaped;
            stop
        })
        .map_or(line.len(), |(at, _)| at);
    let (key, rest) = line.split_at(end);
    let blank = [' ', '\t', '\x0c'];
    let rest = rest.trim_start_matches(blank);
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(blank);
    Ok((unescape(key)?, unescape(value)?))
}

fn unescape(text: &str) -> Result<String, ConfigError> {
    if !text.contains('\\') {
        return Ok(text.to_owned());
    }
    // Collect UTF-16 code units, because a surrogate pair is written as two separate `\u` escapes.
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            push(&mut units, c);
            continue;
        }
        match chars.next() {
            Some('t') => push(&mut units, '\t'),
            Some('n') => push(&mut units, '\n'),
            Some('r') => push(&mut units, '\r'),
            Some('f') => push(&mut units, '\x0c'),
            Some('u') => {
                let digits: String = chars.by_ref().take(4).collect();
                let hex = digits.len() == 4 && digits.bytes().all(|b| b.is_ascii_hexdigit());
                let unit = u16::from_str_radix(&digits, 16).ok().filter(|_| hex).ok_or(ConfigError::Escape)?;
                units.push(unit);
            }
            Some(other) => push(&mut units, other),
            None => {}
        }
    }
    Ok(String::from_utf16_lossy(&units))
}

fn push(units: &mut Vec<u16>, c: char) {
    units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
}

/// Parses a `key=value` override from the command line (`--override`).
///
/// # Errors
/// [`ConfigError::Override`] if the `=` or the key is missing.
pub fn parse_override(text: &str) -> Result<(String, String), ConfigError> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok((key.trim().to_owned(), value.to_owned())),
        _ => Err(ConfigError::Override(text.to_owned())),
    }
}
