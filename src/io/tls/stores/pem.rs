//! Parses PEM text from files and configuration values. As in Apache Kafka, the base64 text may contain arbitrary
//! whitespace. Spaces can therefore replace the line breaks, so that a PEM block fits on one line of
//! `server.properties`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";

/// Returns the label and decoded content of each PEM block, or `None` if a block is malformed. Skips any text outside
/// the blocks.
pub(crate) fn blocks(text: &str) -> Option<Vec<(&str, Vec<u8>)>> {
    let mut blocks = Vec::new();
    let mut rest = text;
    while let Some((_, after)) = rest.split_once(BEGIN) {
        let (label, after) = after.split_once(DASHES)?;
        let (content, after) = after.split_once(&format!("-----END {label}{DASHES}"))?;
        let base64: String = content.split_whitespace().collect();
        blocks.push((label, BASE64.decode(base64).ok()?));
        rest = after;
    }
    Some(blocks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_may_have_text_around_them() {
        let text = "subject=a\n-----BEGIN A B-----\nAA\nE= -----END A B-----\n-----BEGIN C-----AA==-----END C-----x";
        assert_eq!(blocks(text), Some(vec![("A B", vec![0, 1]), ("C", vec![0])]));
        assert_eq!(blocks("no block"), Some(vec![]));
        assert_eq!(blocks("-----BEGIN A-----AA=="), None);
        assert_eq!(blocks("-----BEGIN A-----?-----END A-----"), None);
    }
}
