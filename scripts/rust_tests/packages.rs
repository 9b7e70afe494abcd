//! Finds the packages that the names of tests start with.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use checks::shell;
use serde_json::Value;

/// Returns the names of the workspace's packages, by the names of their folders.
pub fn by_folder() -> Result<BTreeMap<String, String>> {
    let metadata = shell::output(shell::cargo(&["metadata", "--format-version", "1", "--no-deps"])?)?;
    let metadata: Value = serde_json::from_str(&metadata).context("cargo metadata did not print JSON")?;
    let mut packages = BTreeMap::new();
    for package in metadata["packages"].as_array().context("no packages")? {
        let manifest = package["manifest_path"].as_str().context("no manifest_path")?;
        let folder = manifest.rsplit('/').nth(1).context("no folder")?;
        packages.insert(folder.to_owned(), package["name"].as_str().context("no name")?.to_owned());
    }
    Ok(packages)
}

/// Returns the packages that `names` start with; `None` if the tests may be in any package.
pub fn named_in(names: &[String], by_folder: &BTreeMap<String, String>) -> Option<BTreeSet<String>> {
    if names.is_empty() {
        return None;
    }
    let mut packages = BTreeSet::new();
    for name in names {
        let name = name.strip_prefix("portable::").unwrap_or(name);
        let folder = name.split("::").next()?;
        packages.insert(by_folder.get(folder)?.clone());
    }
    Some(packages)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_crates_are_built_unless_a_name_has_none() {
        let by_folder = by_folder().unwrap();
        let built = |names: &str| {
            let names = Vec::from_iter(names.split_whitespace().map(str::to_owned));
            named_in(&names, &by_folder).map(|packages| Vec::from_iter(packages).join(" "))
        };
        assert_eq!(built("storage::log").as_deref(), Some("storage"));
        assert_eq!(built("storage cli::run portable::net::tests").as_deref(), Some("net ottla storage"));
        assert_eq!(built("storage::log tests::crashes"), None);
        assert_eq!(built(""), None);
    }
}
