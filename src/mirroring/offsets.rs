//! Which offset of a group is copied.

/// Returns the offset to commit here, for one that is committed at the source. `end` is the end of the copy. `own` is
/// the offset here of a group that has had members here: those must not read again what they have read.
pub fn offset_to_commit(at_source: i64, end: i64, own: Option<i64>) -> Option<i64> {
    Some(at_source.min(end)).filter(|offset| *offset >= 0 && own.is_none_or(|own| own < *offset))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_stays_within_the_copy_and_sets_no_member_back() {
        let cases = [(5, None), (12, None), (-1, None), (5, Some(7)), (8, Some(7))];
        assert_eq!(
            cases.map(|(at_source, own)| offset_to_commit(at_source, 9, own)),
            [Some(5), Some(9), None, None, Some(8)]
        );
    }
}
