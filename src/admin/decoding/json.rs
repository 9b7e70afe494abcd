//! Works on JSON as text. The text is not parsed into values, because that would round long numbers, sort keys and drop
//! duplicates.

use std::borrow::Cow;

use serde::de::IgnoredAny;

use crate::output::{DecodeError, Output, Written, utf8};

/// Returns the text if it is JSON. If `is_whole` is false, the text may also be just the start of a JSON value.
pub fn checked(bytes: &[u8], is_whole: bool) -> Option<&str> {
    let text = utf8(bytes, is_whole)?;
    // Ignoring a value needs no recursion, however deep the value is.
    match serde_json::from_str::<IgnoredAny>(text) {
        Ok(_) => Some(text),
        Err(error) => (!is_whole && error.is_eof()).then_some(text),
    }
}

/// Writes JSON on one line.
pub fn compact(bytes: &[u8], is_whole: bool, out: &mut Output) -> Written {
    let text = checked(bytes, is_whole).ok_or(DecodeError::Mismatch("it is not JSON"))?;
    tokens(text).try_for_each(|token| out.raw(token))?;
    if is_whole { Ok(()) } else { Err(DecodeError::Truncated) }
}

/// Formats JSON, or the start of JSON, with one line for each item. Returns `None` if the result exceeds `max_bytes`,
/// which can easily happen because the total indentation grows with the square of the depth.
pub fn indented(text: &str, max_bytes: usize) -> Option<String> {
    let (mut out, mut depth, mut previous) = (String::new(), 0usize, "");
    for token in tokens(text) {
        let (has_opened, closes) = (matches!(previous, "{" | "["), matches!(token, "}" | "]"));
        depth = (depth + usize::from(has_opened)).saturating_sub(usize::from(closes));
        if has_opened != closes || previous == "," {
            out.push('\n');
            out.extend(std::iter::repeat_n("  ", depth));
        } else if previous == ":" {
            out.push(' ');
        }
        out.push_str(token);
        if out.len() > max_bytes {
            return None;
        }
        previous = token;
    }
    Some(out)
}

/// Returns JSON, or a part of it, without the white space between its tokens.
pub fn without_spaces(text: &str) -> String {
    tokens(text).collect()
}

/// Returns JSON with the escapes in its strings replaced by their characters, such as `é` for `\u00e9`. The result is
/// for a search, and may not be valid JSON. Returns `None` if the bytes are not JSON, or have no escapes.
pub fn unescaped(bytes: &[u8]) -> Option<String> {
    if !bytes.contains(&b'\\') {
        return None;
    }
    let mut out = String::new();
    for token in tokens(checked(bytes, true)?) {
        match unquoted(token) {
            Some(text) => out.extend(["\"", &text, "\""]),
            None => out.push_str(token),
        }
    }
    Some(out)
}

/// Returns the text of a JSON string.
pub fn unquoted(string: &str) -> Option<Cow<'_, str>> {
    if string.contains('\\') {
        return serde_json::from_str(string).ok().map(Cow::Owned);
    }
    string.strip_prefix('"')?.strip_suffix('"').map(Cow::Borrowed)
}

/// Returns the text of a member of a valid JSON object.
pub fn member(object: &str, name: &str) -> Option<String> {
    let (quoted, mut depth) = (format!("\"{name}\""), 0);
    let mut tokens = tokens(object).map(|token| {
        let outer = depth;
        depth += i32::from(matches!(token, "{" | "[")) - i32::from(matches!(token, "}" | "]"));
        (outer, token)
    });
    let mut previous = "";
    tokens.find(|(depth, token)| std::mem::replace(&mut previous, token) == quoted && (*depth, *token) == (1, ":"))?;
    Some(tokens.take_while(|token| !matches!(token, (1, "," | "}"))).map(|(_, token)| token).collect())
}

/// Splits JSON into punctuation, strings, numbers and words.
pub fn tokens(mut text: &str) -> impl Iterator<Item = &str> {
    let is_punctuation = |byte: u8| b"{}[],:".contains(&byte);
    std::iter::from_fn(move || {
        text = text.trim_ascii_start();
        let length = match text.bytes().next()? {
            b'"' => {
                let mut is_escaped = false;
                let end = text.bytes().skip(1).position(|byte| {
                    let ends = byte == b'"' && !is_escaped;
                    is_escaped = byte == b'\\' && !is_escaped;
                    ends
                });
                end.map(|end| end + 2)
            }
            first if is_punctuation(first) => Some(1),
            _ => text.bytes().position(|byte| is_punctuation(byte) || byte.is_ascii_whitespace()),
        };
        let token;
        (token, text) = text.split_at(length.unwrap_or(text.len()));
        Some(token)
    })
}
