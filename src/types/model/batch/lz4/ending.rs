//! Checks how an lz4 block ends. The format demands that the last match is followed by at least 5 literals. The C
//! library that consumers use relies on that, and refuses other blocks. lz4_flex reads them.
//!
//! A block is a list of sequences. A sequence has a token with two lengths, then literals, the offset of a match, and
//! the rest of a long match's length. The last sequence has no match.

const MIN_LAST_LITERALS: usize = 5;
const MIN_MATCH: usize = 4;

/// Returns true if too few literals follow the last match of `block`, which lz4_flex has decompressed to `out`.
pub(super) fn is_too_short(block: &[u8], out: &[u8]) -> bool {
    // Walking through all sequences would add much to the cost of each block. The last bytes nearly always show that
    // the walk is not needed.
    let is_suspect = (0..MIN_LAST_LITERALS).any(|literals| may_end_with(literals, block, out));
    is_suspect && literals_after_last_match(block).is_some_and(|literals| literals < MIN_LAST_LITERALS)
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

/// Returns the number of literals after the last match, or `None` if the block has no match.
fn literals_after_last_match(mut rest: &[u8]) -> Option<usize> {
    let mut has_match = false;
    loop {
        let token = *rest.split_off_first()?;
        let literals = read_length(token >> 4, &mut rest)?;
        if rest.len() == literals {
            return if has_match { Some(literals) } else { None };
        }
        // Skip the literals, the two bytes of the match's offset, and the match's length.
        rest = rest.get(literals + 2..)?;
        read_length(token & 15, &mut rest)?;
        has_match = true;
    }
}

/// Reads a length that begins with four `bits` of a token. If all four are set, the following bytes are added to the
/// length, up to and including the first byte below 255.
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

    /// Returns whether a block is refused that has three literals, a match, and then `literals` more.
    fn is_refused(match_len: usize, literals: usize) -> bool {
        let mut block = vec![0x30 | (match_len - MIN_MATCH).min(15) as u8, 1, 2, 3, 2, 0];
        if let Some(more) = match_len.checked_sub(MIN_MATCH + 15) {
            block.extend(vec![255; more / 255]);
            block.push((more % 255) as u8);
        }
        block.push((literals as u8) << 4);
        block.extend(vec![0; literals]);
        let mut out = vec![0; 3 + match_len + literals];
        assert_eq!(lz4_flex::block::decompress_into(&block, &mut out).unwrap(), out.len());
        is_too_short(&block, &out)
    }

    #[test]
    fn five_literals_must_follow_the_last_match() {
        for match_len in [4, 6, 18, 19, 200, 274, 1000] {
            for literals in 0..14 {
                assert_eq!(is_refused(match_len, literals), literals < 5, "{match_len} {literals}");
            }
        }
    }

    #[test]
    fn what_an_encoder_writes_is_accepted() {
        let text = Vec::from_iter((0..400u32).map(|n| (n * n / 50 % 3) as u8));
        for length in 0..text.len() {
            let out = &text[..length];
            assert!(!is_too_short(&lz4_flex::block::compress(out), out), "{length} bytes");
        }
    }
}
