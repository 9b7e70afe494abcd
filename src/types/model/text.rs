//! Helpers for client-supplied strings.

use crate::PartitionIndex;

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

/// Returns Java's `String.hashCode`.
pub(crate) fn java_hash(text: &str) -> i32 {
    let add = |hash: i32, unit: u16| hash.wrapping_mul(31).wrapping_add(i32::from(unit));
    if text.is_ascii() { text.bytes().map(u16::from).fold(0, add) } else { text.encode_utf16().fold(0, add) }
}

/// Maps a group id or transactional id to one of `count` partitions (`GroupCoordinatorService.partitionFor`).
pub fn coordinator_partition(id: &str, count: usize) -> PartitionIndex {
    let count = i32::try_from(count).unwrap_or(i32::MAX).max(1);
    // The absolute value of `i32::MIN` overflows, so use 0 for it, as Kafka's `Utils.abs` does.
    PartitionIndex(java_hash(id).checked_abs().unwrap_or(0) % count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_truncated_at_character_boundaries() {
        assert_eq!((cut("aé", 2), cut("aé", 3), cut("", 2)), ("a", "aé", ""));
    }

    #[test]
    fn partitions_are_chosen_by_javas_hash() {
        // The expected partitions are derived from Java's `String.hashCode`.
        assert_eq!(coordinator_partition("", 50), PartitionIndex(0));
        assert_eq!(coordinator_partition("a", 50), PartitionIndex(97 % 50));
        assert_eq!(coordinator_partition("group", 50), PartitionIndex(98_629_247 % 50));
        assert_eq!(
            coordinator_partition("my-consumer", 50),
            PartitionIndex(23),
            "a negative hash should be made positive"
        );
        assert_eq!(coordinator_partition("c-range", 4), PartitionIndex(1));
        assert_eq!(
            coordinator_partition("polygenelubricants", 50),
            PartitionIndex(0),
            "a hash of i32::MIN should map to partition 0"
        );
    }
}
