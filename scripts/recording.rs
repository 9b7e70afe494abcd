//! The output of a command as an animated SVG. The lines appear with their original timing.

use std::fmt::Write as _;
use std::time::Duration;

/// The maximum line length, in characters. Longer lines are wrapped.
const COLUMNS: usize = 100;
/// The character width and line height, in pixels.
const CHARACTER: (usize, usize) = (8, 19);
const MARGIN: usize = 16;

/// The style sheet. Colours follow the reader's light or dark mode. If animations are off, all lines appear at once.
const STYLE: &str = "\
text{font:13px ui-monospace,SFMono-Regular,Menlo,Consolas,monospace;fill:#1f2328;white-space:pre}
rect{fill:#f6f8fa;stroke:#d1d9e0}.c{fill:#0969da}
@media(prefers-color-scheme:dark){text{fill:#d1d7e0}rect{fill:#151b23;stroke:#3d444d}.c{fill:#4493f8}}
@media(prefers-reduced-motion:no-preference){.l{opacity:0;animation:a .1s forwards}@keyframes a{to{opacity:1}}}";

/// A line of output. `after` is the time from the start of the command until the line was printed.
pub struct Line {
    pub after: Duration,
    pub text: String,
}

/// Returns the SVG of a command with its output.
pub fn svg(command: &str, lines: &[Line]) -> String {
    let rows: Vec<(Duration, String)> =
        lines.iter().flat_map(|line| wrap(&line.text).into_iter().map(|row| (line.after, row))).collect();
    let width = COLUMNS * CHARACTER.0 + 2 * MARGIN;
    let height = (rows.len() + 1) * CHARACTER.1 + 2 * MARGIN;
    let (frame_width, frame_height) = (width - 1, height - 1);
    let baseline = |row: usize| MARGIN + 13 + row * CHARACTER.1;
    let mut out = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\">\n<style>{STYLE}</style>\n\
         <rect x=\".5\" y=\".5\" width=\"{frame_width}\" height=\"{frame_height}\" rx=\"6\"/>\n\
         <text class=\"c\" x=\"{MARGIN}\" y=\"{}\">$ {}</text>\n",
        baseline(0),
        escape(command),
    );
    for (index, (after, text)) in rows.iter().enumerate() {
        // Ignore the result: writing to a string cannot fail.
        let _ = writeln!(
            out,
            "<text class=\"l\" style=\"animation-delay:{:.2}s\" x=\"{MARGIN}\" y=\"{}\">{}</text>",
            after.as_secs_f64() + 0.5,
            baseline(index + 1),
            escape(text),
        );
    }
    out.push_str("</svg>\n");
    out
}

/// Breaks a line between words. Continuations are indented.
fn wrap(line: &str) -> Vec<String> {
    let indent = &line[..line.len() - line.trim_start().len()];
    let mut rows = vec![indent.to_owned()];
    for word in line.split_whitespace() {
        let is_full = rows.last().is_some_and(|row| row.chars().count() + 1 + word.chars().count() > COLUMNS);
        if is_full {
            rows.push(format!("{indent}    "));
        }
        if let Some(row) = rows.last_mut() {
            if !row.trim().is_empty() {
                row.push(' ');
            }
            row.push_str(word);
        }
    }
    rows
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lines_are_wrapped_between_words() {
        let rows = wrap(&format!("  {} end", "word ".repeat(30)));
        assert_eq!(rows.len(), 2);
        assert!(rows.iter().all(|row| row.chars().count() <= COLUMNS));
        assert!(
            rows[0].starts_with("  word word") && rows[1].starts_with("      word") && rows[1].ends_with("word end")
        );
    }
}
