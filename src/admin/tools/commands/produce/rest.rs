//! What is left to write after `ottla produce` has failed or was interrupted.

use client::producer::Delivery;
use serde::Serialize;

/// The input lines that were not written, or may not have been. All other lines were written. A range of lines is given
/// as its first and its last line number.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "UnwrittenLines"))]
pub struct Rest {
    /// This line and all later lines were not written.
    from_line: u64,
    /// The ranges of lines before `from_line` that were not written.
    unwritten: Vec<[u64; 2]>,
    /// The ranges of lines that were sent without a clear answer. They may or may not have been written.
    unconfirmed: Vec<[u64; 2]>,
}

impl Rest {
    pub fn of<E>(delivery: &Delivery<E>) -> Self {
        let mut unwritten = ranges(&delivery.unwritten);
        let from_line = match unwritten.pop_if(|[_, last]| *last == delivery.last_read) {
            Some([first, _]) => first,
            None => delivery.last_read + 1,
        };
        Self { from_line, unwritten, unconfirmed: ranges(&delivery.unconfirmed) }
    }

    /// Lists every line number, however many there are, because the command cannot be run again to find them out.
    pub fn text(&self) -> String {
        let mut text = String::new();
        for (label, ranges) in [("perhaps written", &self.unconfirmed), ("not written", &self.unwritten)] {
            let range =
                |[first, last]: &[u64; 2]| if first == last { first.to_string() } else { format!("{first}-{last}") };
            if !ranges.is_empty() {
                text += &format!("{label}: lines {}\n", Vec::from_iter(ranges.iter().map(range)).join(","));
            }
        }
        text + &format!("not written: everything from line {} on\n", self.from_line)
    }
}

fn ranges(lines: &[u64]) -> Vec<[u64; 2]> {
    lines.chunk_by(|a, b| a + 1 == *b).map(|run| [run[0], run[run.len() - 1]]).collect()
}
