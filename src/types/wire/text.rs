//! Decodes possibly invalid UTF-8 the way Java does.

use std::borrow::Cow;

/// Decodes bytes to text. Each malformed sequence becomes U+FFFD, as in Java's `new String(bytes, UTF_8)`. This differs
/// from `String::from_utf8_lossy`: half of a surrogate pair (three bytes, as in CESU-8) counts as one malformed
/// sequence in Java, but as three in Rust.
pub fn java(bytes: &[u8]) -> Cow<'_, str> {
    let (mut text, mut rest) = (String::new(), bytes);
    loop {
        let error = match std::str::from_utf8(rest) {
            Ok(valid) if text.is_empty() => return valid.into(),
            Ok(valid) => return (text + valid).into(),
            Err(error) => error,
        };
        let (good, bad) = rest.split_at(error.valid_up_to());
        text.push_str(std::str::from_utf8(good).unwrap_or_default());
        text.push(char::REPLACEMENT_CHARACTER);
        let length = match bad {
            [0xed, 0xa0..=0xbf, 0x80..=0xbf, ..] => 3,
            [0xed, 0xa0..=0xbf, ..] => 2,
            _ => error.error_len().unwrap_or(bad.len()),
        };
        rest = bad.get(length..).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_sequences_are_replaced_as_in_java() {
        // The expected strings were checked against Java 17.
        for (bytes, text) in [
            (&b"plain"[..], "plain"),
            (b"a\xffb", "a\u{fffd}b"),
            (b"\xed\xa0\x80b", "\u{fffd}b"),
            (b"\xed\xa0\x80\xed\xb0\x80", "\u{fffd}\u{fffd}"),
            (b"\xed\xa0b", "\u{fffd}b"),
            (b"\xed\xa0", "\u{fffd}"),
            (b"\xf0\x9f\x98", "\u{fffd}"),
            (b"\xf0\x9f\x98b", "\u{fffd}b"),
            (b"\xe0\x80\x80", "\u{fffd}\u{fffd}\u{fffd}"),
            (b"\xc3", "\u{fffd}"),
        ] {
            assert_eq!(java(bytes), text, "{bytes:x?}");
        }
    }
}
