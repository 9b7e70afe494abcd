//! Checks how an lz4 block ends. The format demands that the last match is followed by at least 5 literals, and starts at
//! least 12 bytes before the end. The C library that consumers use refuses many blocks that break the first rule, and
//! blocks that break the second rule and fill its buffer. lz4_flex reads them all.
//!
//! A block is a list of sequences. A sequence has a token with two lengths, then literals, the offset of a match, and
//! the rest of a long match's length. The last sequence has no match.

const MIN_LAST_LITERALS: usize = 5;
const MIN_MATCH: usize = 4;
const MIN_BYTES_FROM_LAST_MATCH: usize = 12;

/// Returns true if the last match of `block` is too near its end. lz4_flex has decompressed the block to `out`.
/// `block_max` is the block size of the frame, and so the size of a consumer's buffer.
pub(super) fn is_too_short(block: &[u8], out: &[u8], block_max: usize) -> bool {
    let unused = block_max.saturating_sub(out.len());
    // With at least this many last literals, even the shortest match keeps both rules.
    let enough_literals = MIN_LAST_LITERALS.max((MIN_BYTES_FROM_LAST_MATCH - MIN_MATCH).saturating_sub(unused));
    // Walking through all sequences would add much to the cost of each block. The last bytes nearly always show that
    // the walk is not needed.
    if !(0..enough_literals).any(|literals| may_end_with(literals, block, out)) {
        return false;
    }
    let Some((match_len, literals)) = last_match_and_literals(block) else { return false };
    literals < MIN_LAST_LITERALS || match_len + literals + unused < MIN_BYTES_FROM_LAST_MATCH
}

/// Returns false if it is certain that the block does not end with a match and then this number of literals.
fn may_end_with(literals: usize, block: &[u8], out: &[u8]) -> bool {
    let Some([before @ .., token]) = block.get(..block.len().saturating_sub(literals)) else { return false };
    if usize::from(token >> 4) != literals {
        return false;
    }
    let matched = out.get(..out.len().saturating_sub(literals)).unwrap_or_default();
    // Between the match's offset and the token, there is either nothing, or some bytes of 255 and one other byte.
    let full_bytes = before.iter().rev().skip(1).take_while(|byte| **byte == 255).count();
    (0..=full_bytes + 1).any(|length_bytes| {
        let Some([.., low, high]) = before.get(..before.len().saturating_sub(length_bytes)) else { return false };
        let offset = usize::from(u16::from_le_bytes([*low, *high]));
        let source = matched.get(..matched.len().saturating_sub(offset)).unwrap_or_default();
        offset > 0 && source.last_chunk::<MIN_MATCH>().is_some_and(|copied| matched.ends_with(copied))
    })
}

/// Returns the length of the last match and the number of literals after it, or `None` if the block has no match.
fn last_match_and_literals(mut rest: &[u8]) -> Option<(usize, usize)> {
    let mut match_len = None;
    loop {
        let token = *rest.split_off_first()?;
        let literals = read_length(token >> 4, &mut rest)?;
        if rest.len() == literals {
            return Some((match_len?, literals));
        }
        // Skip the literals, the two bytes of the match's offset, and the match's length.
        rest = rest.get(literals + 2..)?;
        match_len = Some(MIN_MATCH + read_length(token & 15, &mut rest)?);
    }
}

/// Reads a length that begins with four bits of a token. If those are all set, it goes on up to a byte below 255.
fn read_length(bits: u8, rest: &mut &[u8]) -> Option<usize> {
    let mut length = usize::from(bits);
    let mut goes_on = bits == 15;
    while goes_on {
        let byte = *rest.split_off_first()?;
        length += usize::from(byte);
        goes_on = byte == 255;
    }
    Some(length)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether a block is refused that has three literals, a match, and then `literals` more. The block leaves
    /// `unused` bytes of its frame's block size.
    fn is_refused(match_len: usize, literals: usize, unused: usize) -> bool {
        let mut block = vec![0x30 | (match_len - MIN_MATCH).min(15) as u8, 1, 2, 3, 2, 0];
        if let Some(more) = match_len.checked_sub(MIN_MATCH + 15) {
            block.extend(vec![255; more / 255]);
            block.push((more % 255) as u8);
        }
        block.push((literals as u8) << 4);
        block.extend(vec![0; literals]);
        let mut out = vec![0; 3 + match_len + literals];
        assert_eq!(lz4_flex::block::decompress_into(&block, &mut out).unwrap(), out.len());
        is_too_short(&block, &out, out.len() + unused)
    }

    #[test]
    fn five_literals_must_follow_the_last_match() {
        for match_len in [4, 6, 18, 19, 200, 274, 1000] {
            for literals in 0..14 {
                assert_eq!(is_refused(match_len, literals, 100), literals < 5, "{match_len} {literals}");
            }
        }
    }

    #[test]
    fn the_last_match_must_start_twelve_bytes_before_the_end_of_the_buffer() {
        for (match_len, literals, unused, expected) in
            [(4, 5, 0, true), (6, 5, 0, true), (4, 7, 0, true), (7, 5, 0, false), (4, 8, 0, false), (4, 5, 3, false)]
        {
            assert_eq!(is_refused(match_len, literals, unused), expected, "{match_len} {literals} {unused}");
        }
    }

    #[test]
    fn what_an_encoder_writes_is_accepted() {
        let text = Vec::from_iter((0..400u32).map(|n| (n * n / 50 % 3) as u8));
        for length in 0..text.len() {
            let out = &text[..length];
            assert!(!is_too_short(&lz4_flex::block::compress(out), out, 64 << 10), "{length} bytes");
        }
    }
}
