//! The licences of everything that is linked into the program.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context, Result};
use checks::shell;
use serde_json::Value;

pub(super) const FILE: &str = "THIRD-PARTY-LICENSES.txt";

/// How the names of files with licences begin.
const NAMES: [&str; 6] = ["COPYING", "COPYRIGHT", "LICENCE", "LICENSE", "NOTICE", "UNLICENSE"];
/// How deep they lie in a crate. Crates that bundle a C library have its licence in a subfolder.
const DEPTH: usize = 3;
/// Debian's copy of the licence of musl, the C library.
const MUSL: &str = "/usr/share/doc/musl/copyright";

/// Returns a list of the crates, followed by each distinct text of a licence with the crates that have it.
pub fn text(triple: &str, features: &str) -> Result<String> {
    let tree = ["tree", "--locked", "--edges", "normal,no-proc-macro", "--prefix", "none", "--target", triple];
    let tree = shell::output(shell::cargo(&[&tree[..], &["--features", features]].concat())?)?;
    let linked: BTreeSet<&str> = tree.lines().map(|line| line.trim_end_matches(" (*)")).collect();
    let metadata =
        ["metadata", "--locked", "--format-version", "1", "--filter-platform", triple, "--features", features];
    let metadata: Value = serde_json::from_str(&shell::output(shell::cargo(&metadata)?)?)?;

    let mut out = "The program contains these libraries.\n\nRust's standard library: MIT OR Apache-2.0\n".to_owned();
    let mut texts = BTreeMap::new();
    if triple.ends_with("musl") {
        out.push_str("musl: MIT\n");
        let musl = std::fs::read_to_string(MUSL).with_context(|| format!("cannot read {MUSL}: install musl-tools"))?;
        texts.insert(musl, BTreeSet::from(["musl".to_owned()]));
    }
    for package in metadata["packages"].as_array().context("no packages")? {
        let field = |name: &str| package[name].as_str().unwrap_or_default();
        let name = format!("{} v{}", field("name"), field("version"));
        // `cargo tree` adds the path to the crates of this workspace, so they do not match.
        if linked.contains(name.as_str()) {
            writeln!(out, "{}", format!("{name}: {} {}", field("license"), field("repository")).trim_end())?;
            for text in files(Path::new(field("manifest_path")).parent().context("no folder")?, DEPTH)? {
                texts.entry(text).or_default().insert(name.clone());
            }
        }
    }
    for (text, users) in texts {
        write!(out, "\n{}\n{}\n\n{}\n", "=".repeat(80), Vec::from_iter(users).join(", "), text.trim_end())?;
    }
    Ok(out)
}

/// Returns the texts of the licence files in a folder.
fn files(folder: &Path, depth: usize) -> Result<Vec<String>> {
    let mut texts = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_uppercase();
        if entry.path().is_dir() {
            texts.extend(if depth > 1 { files(&entry.path(), depth - 1)? } else { Vec::new() });
        } else if NAMES.iter().any(|start| name.starts_with(start)) {
            texts.push(String::from_utf8_lossy(&std::fs::read(entry.path())?).into_owned());
        }
    }
    Ok(texts)
}
