//! Helpers for client-supplied strings.

/// Truncates a string to at most `max` bytes, at a character boundary.
pub fn cut(text: &str, max: usize) -> &str {
    text.get(..text.floor_char_boundary(max)).unwrap_or(text)
}

/// Removes leading and trailing characters up to U+0020, as Java's `String.trim` does. Rust's `str::trim` also removes
/// other Unicode spaces. It would treat `alice` followed by a no-break space as `alice`, although Kafka sees two
/// different users.
pub fn java_trim(text: &str) -> &str {
    text.trim_matches(|c: char| c <= ' ')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_truncated_at_character_boundaries() {
        assert_eq!((cut("aé", 2), cut("aé", 3), cut("", 2)), ("a", "aé", ""));
    }
}
