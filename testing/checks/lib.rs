//! What `cargo x` and the test suites of `compat-tests` share: their [`options`], the programs that checks need
//! ([`Need`]), the jars of Apache [`kafka`], and the [`Report`] that runs checks and counts them.

#![allow(missing_docs, reason = "test code with descriptive names")]
#![allow(clippy::print_stdout, reason = "reports are for the person at the terminal")]

pub mod cache;
pub mod journal;
pub mod kafka;
pub mod need;
pub mod options;
pub mod paths;
mod report;
pub mod shell;
pub mod stopwatch;
mod system_part;
mod tally;
mod time_limit;

pub use need::Need;
pub use report::{Check, Report, Skipped};
pub use stopwatch::Stopwatch;
pub use system_part::SystemPart;
pub use tally::Tally;
pub use time_limit::TimeLimit;

/// Returns the items that `patterns` select, or all if there are none. A pattern selects the item with that name, or
/// else all whose names contain it.
///
/// # Errors
/// A pattern selects nothing.
pub fn select<T>(items: Vec<T>, patterns: &[String], name: impl Fn(&T) -> &str) -> anyhow::Result<Vec<T>> {
    let mut is_selected = vec![patterns.is_empty(); items.len()];
    for pattern in patterns {
        anyhow::ensure!(items.iter().any(|item| name(item).contains(pattern)), "no check has `{pattern}` in its name");
        let is_name = items.iter().any(|item| name(item) == pattern);
        for (item, is_selected) in items.iter().zip(&mut is_selected) {
            *is_selected |= if is_name { name(item) == pattern } else { name(item).contains(pattern) };
        }
    }
    Ok(items.into_iter().zip(is_selected).filter_map(|(item, is_selected)| is_selected.then_some(item)).collect())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_whole_name_selects_one_check_and_a_part_selects_several() {
        let select = |pattern: &str| super::select(vec!["a group", "a group-848"], &[pattern.to_owned()], |it| it).ok();
        assert_eq!(select("a group"), Some(vec!["a group"]));
        assert_eq!(select("group"), Some(vec!["a group", "a group-848"]));
        assert_eq!(select("other"), None);
    }
}
