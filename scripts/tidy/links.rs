//! Checks that the relative links in Markdown files lead to a file, and to a heading in it.

use std::path::Path;

use anyhow::Result;
use checks::paths;

/// Returns the dead links.
pub fn dead() -> Result<Vec<String>> {
    let mut dead = Vec::new();
    for (path, text) in super::sources::files(|path| path.ends_with(".md"))? {
        let page = paths::checkout()?.join(&path);
        let links = prose(&text).flat_map(|line| line.split("](").skip(1)).filter_map(|rest| rest.split(')').next());
        dead.extend(links.filter(|link| !leads_somewhere(&page, link)).map(|link| format!("{path}: {link}")));
    }
    Ok(dead)
}

fn leads_somewhere(page: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    let has_anchor = |text: String| prose(&text).filter_map(anchor_of).any(|it| it == anchor);
    link.contains("://")
        || target.exists() && (anchor.is_empty() || std::fs::read_to_string(target).is_ok_and(has_anchor))
}

/// Returns the lines outside of fenced code.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    text.split("\n```").step_by(2).flat_map(str::lines)
}

/// Returns the anchor of a line that is a heading.
fn anchor_of(line: &str) -> Option<String> {
    let title = line.strip_prefix('#')?.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    Some(title.chars().filter(|c| c.is_alphanumeric() || ['-', '_'].contains(c)).collect())
}
