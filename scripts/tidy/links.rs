//! Checks that the links in Markdown files, and the pages that the program names, lead to a file and to a heading in it.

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
    let readme = paths::checkout()?.join("README.md");
    for (path, text) in super::sources::files(|path| path.starts_with("src/") && path.ends_with(".rs"))? {
        for link in named_pages(&text) {
            if !leads_somewhere(&readme, &link) {
                dead.push(format!("{path}: {link}"));
            }
        }
    }
    Ok(dead)
}

/// Returns a link for each page that a Rust file names, as in `see \"A lost disk\" in docs/operations.md`.
fn named_pages(source: &str) -> Vec<String> {
    let joined = String::from_iter(source.split("\\\n").map(str::trim_start));
    let mut links = Vec::new();
    for (start, _) in joined.match_indices(" docs/") {
        let (before, after) = joined.split_at(start);
        let word = after[1..].split_whitespace().next().unwrap_or_default();
        let Some((page, _)) = word.split_once(".md") else { continue };
        let quoted = before.strip_suffix("\\\" in").and_then(|rest| rest.rsplit("\\\"").next());
        let anchor = quoted.and_then(|heading| anchor_of(&format!("# {heading}"))).unwrap_or_default();
        links.push(format!("{page}.md#{anchor}"));
    }
    links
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

#[cfg(test)]
mod tests {
    #[test]
    fn a_message_names_a_page_and_perhaps_a_heading() {
        let source = "\"see \\\"A lost disk\\\" in \\\n    docs/operations.md\", \"see docs/dns.md; the docs/ folder\"";
        assert_eq!(super::named_pages(source), ["docs/operations.md#a-lost-disk", "docs/dns.md#"]);
    }
}
