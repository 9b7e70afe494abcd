//! Escape sequences in arguments.

use bytes::Bytes;

/// Replaces `\n`, `\r`, `\t`, `\0`, `\\` and `\xHH`.
///
/// # Errors
/// The text contains an unknown escape sequence.
pub fn unescape(text: &str) -> Result<Bytes, String> {
    let mut out = Vec::new();
    let mut rest = text.as_bytes();
    while let Some((byte, after)) = rest.split_first() {
        rest = after;
        if *byte != b'\\' {
            out.push(*byte);
            continue;
        }
        let replacement = match rest {
            [b'n', ..] => (b'\n', 1),
            [b'r', ..] => (b'\r', 1),
            [b't', ..] => (b'\t', 1),
            [b'0', ..] => (0, 1),
            [b'\\', ..] => (b'\\', 1),
            [b'x', high, low, ..] => {
                let byte = hex::decode([*high, *low]).map_err(|_| "two hexadecimal digits must follow \\x")?;
                (byte[0], 3)
            }
            _ => return Err(format!("{text} has an unknown escape sequence")),
        };
        out.push(replacement.0);
        rest = rest.get(replacement.1..).unwrap_or_default();
    }
    Ok(out.into())
}

/// Quotes a word for a POSIX shell, if it needs quotes.
pub fn shell_word(word: &str) -> String {
    // The library would also quote `a:9092,b:9092` and `key=value`, which scripts read from our output as they are.
    let is_plain = !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_.,:/=@+".contains(c));
    if is_plain {
        return word.to_owned();
    }
    shlex::Quoter::new().allow_nul(true).quote(word).unwrap_or_default().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_escapes_are_replaced_and_invalid_ones_rejected() {
        assert_eq!(unescape(r"a\tb\\\x1f\n"), Ok(Bytes::from_static(b"a\tb\\\x1f\n")));
        assert!(unescape(r"\q").is_err());
        assert!(unescape(r"\x1").is_err());
        assert!(unescape("\\").is_err());
    }

    #[test]
    fn only_words_that_a_shell_would_change_are_quoted() {
        let quoted = ["--to=a:1,b:2", "", "a b", "$(a)", "it's"].map(shell_word);
        assert_eq!(quoted, ["--to=a:1,b:2", "''", "'a b'", "'$(a)'", r#""it's""#]);
    }
}
