//! Fills the figures of the reference page into `docs/performance.md`, whose prose is written by hand.
//!
//! - A row `| words <!-- title --> | ... |` gets the unit, Ottla's figure, Kafka's and the ratio of the row with that
//!   title, as far as it has cells for them.
//! - A line that ends with `<!-- machine -->` gets the description of the builds and machines.
//! - An image is a plot of the ratios in the table above it.

const TITLE_START: &str = " <!-- ";
const TITLE_END: &str = " --> |";
const MACHINE: &str = " <!-- machine -->";
const NOT_SETTLED: &str = "not settled";

#[derive(Debug, Default)]
pub struct Filled {
    pub text: String,
    pub plots: Vec<Plot>,
    /// The titles that the reference page lacks. Their rows are emptied, so that no outdated figure stays.
    pub missing: Vec<String>,
}

#[derive(Debug, PartialEq)]
pub struct Plot {
    pub file: String,
    pub caption: String,
    pub ratios: Vec<(String, f64)>,
}

pub fn fill(page: &str, reference: &str, machine: &str) -> Filled {
    let mut filled = Filled::default();
    let mut ratios = Vec::new();
    for line in page.lines() {
        if line.starts_with("|---") {
            ratios.clear();
        }
        if let Some((caption, file)) = image(line)
            && !ratios.is_empty()
        {
            filled.plots.push(Plot { file: file.to_owned(), caption: caption.to_owned(), ratios: ratios.clone() });
        }
        if line.ends_with(MACHINE) {
            filled.text += &format!("{machine}{MACHINE}\n");
            continue;
        }
        let Some((words, title, count)) = marked_row(line) else {
            filled.text += &format!("{line}\n");
            continue;
        };
        let mut cells = match figures(reference, title) {
            Some(cells) => cells,
            None => {
                filled.missing.push(title.to_owned());
                ["-", "not measured", "-", "-"].map(str::to_owned).to_vec()
            }
        };
        if let Some(Ok(ratio)) = cells.last().map(|cell| cell.parse()) {
            ratios.push((words.to_owned(), ratio));
        }
        cells.truncate(count);
        filled.text += &format!("| {words}{TITLE_START}{title}{TITLE_END} {} |\n", cells.join(" | "));
    }
    filled
}

/// Returns the caption and the file.
fn image(line: &str) -> Option<(&str, &str)> {
    line.strip_prefix("![")?.strip_suffix(')')?.split_once("](")
}

/// Returns the words, the title, and the number of cells after them.
fn marked_row(line: &str) -> Option<(&str, &str, usize)> {
    let (words, rest) = line.strip_prefix("| ")?.split_once(TITLE_START)?;
    let (title, cells) = rest.split_once(TITLE_END)?;
    Some((words, title, cells.matches('|').count()))
}

/// Returns the unit, the two figures and the ratio. The ratio says if a broker had not settled, and then has no bar.
fn figures(reference: &str, title: &str) -> Option<Vec<String>> {
    let start = format!("| {title} | ");
    let row = reference.lines().find_map(|line| line.strip_prefix(&start))?;
    let mut cells: Vec<String> = row.split(" | ").map(str::to_owned).collect();
    let warm_up = cells.pop()?;
    if warm_up.contains(NOT_SETTLED) {
        *cells.last_mut()? += &format!(", {NOT_SETTLED}");
    }
    Some(cells)
}

#[cfg(test)]
mod tests {
    use super::*;

    const REFERENCE: &str = "| produce | MB/s | 2.0 (1.0–3.0) | 8.0 (7.0–9.0) | 0.25 | 30 s, 90 s |
| consume | MB/s | 4.0 | 8.0 | 0.50 | 30 s, not settled in 180 s |
| segment | B | 550 | - | - | - |
";

    #[test]
    fn marked_rows_get_their_figures_and_no_old_one_stays() {
        let page = "old <!-- machine -->
| writing <!-- produce --> | a | b | c | d |
| reading <!-- consume --> | a | b | c | d |
| a segment <!-- segment --> | a | b |
| gone <!-- deleted --> | a | b | c | d |
| by hand | 1 |
";
        let expected = "new <!-- machine -->
| writing <!-- produce --> | MB/s | 2.0 (1.0–3.0) | 8.0 (7.0–9.0) | 0.25 |
| reading <!-- consume --> | MB/s | 4.0 | 8.0 | 0.50, not settled |
| a segment <!-- segment --> | B | 550 |
| gone <!-- deleted --> | - | not measured | - | - |
| by hand | 1 |
";
        let filled = fill(page, REFERENCE, "new");
        assert_eq!(filled.text, expected);
        assert_eq!(filled.missing, ["deleted"]);
    }

    #[test]
    fn a_plot_has_the_settled_ratios_of_the_table_above_it() {
        let page = "|---|\n| elsewhere <!-- produce --> | a |\n\n\
                    |---|\n| writing <!-- produce --> | a |\n| reading <!-- consume --> | a |\n\n![Rates](rates.svg)\n";
        let ratios = vec![("writing".to_owned(), 0.25)];
        let expected = Plot { file: "rates.svg".to_owned(), caption: "Rates".to_owned(), ratios };
        assert_eq!(fill(page, REFERENCE, "").plots, [expected]);
    }
}
