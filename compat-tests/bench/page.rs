//! Writes the results into the manual. The reference page is generated whole, and the page on performance takes its
//! figures and plots from there.

mod machine;
mod performance;
mod plot;
mod reference;

use std::path::Path;

use anyhow::Result;

use super::sheet::Sheet;

/// Updates the pages and the plots in `docs`. `method` says what was run, and what has disturbed it. Returns the titles
/// of the rows of `performance.md` that have no figure.
///
/// # Errors
/// A page cannot be read or written, or the machine cannot be described.
pub fn write(docs: &Path, sheet: &Sheet, method: &str) -> Result<Vec<String>> {
    let machine = machine::describe()?;
    let reference_path = docs.join("reference/bench.md");
    let reference = reference::page(&std::fs::read_to_string(&reference_path)?, sheet, &machine, method);
    std::fs::write(reference_path, &reference)?;
    let performance_path = docs.join("performance.md");
    let filled =
        performance::fill(&std::fs::read_to_string(&performance_path)?, &reference, &reference::machines(&reference));
    std::fs::write(performance_path, filled.text)?;
    for plot in filled.plots {
        plot::plot(&docs.join(plot.file), &format!("{} (shorter is better)", plot.caption), &plot.ratios)?;
    }
    Ok(filled.missing)
}

/// Keeps at least two significant digits.
fn rounded(value: f64) -> String {
    let decimals = [9.95, 0.995, 0.0995].iter().position(|limit| value >= *limit).unwrap_or(3);
    format!("{value:.decimals$}")
}
