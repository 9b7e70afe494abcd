//! Writes the generated sections of `docs/compatibility.md` (`--page`).

use anyhow::{Context, Result};
use chrono::DateTime;

use crate::kit::paths;
use crate::kit::stopwatch::now_ms;

/// Path in the repository.
const PAGE: &str = "docs/compatibility.md";

/// Replaces the text between `<!-- SECTION: begin -->` and `<!-- SECTION: end -->`. The rest of the page is unchanged.
///
/// # Errors
/// The page or a marker is missing, or the file cannot be written.
pub fn replace(section: &str, markdown: &str) -> Result<()> {
    let path = paths::checkout()?.join(PAGE);
    let page = std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    let page = replaced(&page, section, markdown).with_context(|| format!("{PAGE} has no section {section}"))?;
    std::fs::write(&path, page).with_context(|| format!("cannot write {}", path.display()))
}

fn replaced(page: &str, section: &str, markdown: &str) -> Option<String> {
    let (begin, end) = (format!("<!-- {section}: begin -->"), format!("<!-- {section}: end -->"));
    let (before, rest) = page.split_once(&begin)?;
    let (_, after) = rest.split_once(&end)?;
    Some(format!("{before}{begin}\n\n{}\n\n{end}{after}", markdown.trim()))
}

/// Returns the current date (UTC) as `YYYY-MM-DD`.
pub fn today() -> String {
    DateTime::from_timestamp_millis(now_ms().cast_signed()).unwrap_or_default().date_naive().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_text_between_the_markers_is_replaced() {
        let page = "# Page\n<!-- a: begin -->\nold\n<!-- a: end -->\nkept\n<!-- b: begin -->\nold\n<!-- b: end -->\n";
        let expected = page.replacen("\nold\n", "\n\nnew\n\n", 1);
        assert_eq!(replaced(page, "a", "new\n").as_deref(), Some(expected.as_str()));
        assert_eq!(
            replaced(&expected, "a", "new").as_deref(),
            Some(expected.as_str()),
            "a second replacement should change nothing"
        );
        assert_eq!(replaced(page, "c", "new"), None);
        assert_eq!(replaced("<!-- a: end --> <!-- a: begin -->", "a", "new"), None);
    }
}
