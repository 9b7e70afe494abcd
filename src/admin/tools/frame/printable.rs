//! Escapes text that clients choose, such as group ids, so that it cannot control a terminal or forge a line of output.

use std::fmt::Write as _;

/// Returns `text` with its control characters written as escapes, such as `\n` and `\x1b`.
pub fn printable(text: &str) -> String {
    escape(text.as_bytes(), &[])
}

/// Like [`printable`], but keeps line breaks and tabs, and also escapes bytes that are not UTF-8.
pub(crate) fn printable_lines(bytes: &[u8]) -> String {
    escape(bytes, &['\n', '\t'])
}

/// Returns JSON with the same meaning, in which [`printable_lines`] finds nothing to escape.
pub(crate) fn printable_json(json: &str) -> String {
    let mut out = String::with_capacity(json.len());
    for c in json.chars() {
        if is_control(c) && !c.is_ascii_whitespace() {
            out += &format!("\\u{:04x}", u32::from(c));
        } else {
            out.push(c);
        }
    }
    out
}

fn escape(bytes: &[u8], kept: &[char]) -> String {
    let mut out = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match u8::try_from(c) {
                _ if !is_control(c) || kept.contains(&c) => out.push(c),
                Ok(byte) if byte.is_ascii() => out.extend(byte.escape_ascii().map(char::from)),
                _ => out.extend(c.escape_unicode()),
            }
        }
        // Ignore the result: writing to a string cannot fail.
        let _ = write!(out, "{}", chunk.invalid().escape_ascii());
    }
    out
}

/// Includes Unicode's line and paragraph separators, and the characters that reorder the text after them.
fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns true if an address or URL has the form `USER:PASSWORD@HOST`, so that no message may quote it.
pub fn has_login(text: &str) -> bool {
    text.rsplit_once('@').is_some_and(|(login, _)| login.contains(':'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_control_characters_and_invalid_bytes_are_escaped() {
        assert_eq!(printable(r#"CN=a\, "b" 'ü' 東京"#), r#"CN=a\, "b" 'ü' 東京"#);
        assert_eq!(printable("\0\r\n\t\x7f\u{85}\u{2028}"), r"\x00\r\n\t\x7f\u{85}\u{2028}");
        assert_eq!(printable_lines(b"a\n\tb\r\x9b\xc3\xbc"), "a\n\tb\\r\\x9bü");
    }
}
