//! Keeps the broker and the replica manager free of a centre that everything knows.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;

use super::sources::{files, shipped_crate};

/// The crates whose top-level modules must not import each other in a circle.
const LAYERED: [&str; 2] = ["broker", "replicas"];
/// The files of `broker` that may have an `impl` for `Node`, by the start of their paths.
const IMPLEMENT_NODE: [&str; 3] = ["src/node/broker/node.rs", "src/node/broker/apis.rs", "src/node/broker/handlers/"];
/// The other files that may name it: they create it, and pass requests to it.
const HOLD_NODE: [&str; 2] = ["src/node/broker/server/broker.rs", "src/node/broker/server/service.rs"];

/// For each top-level module, those that it names.
type Imports = BTreeMap<String, BTreeSet<String>>;

/// Returns the top-level modules (a file with its folder) that import themselves through others.
pub fn circles() -> Result<Vec<String>> {
    let mut violations = Vec::new();
    for name in LAYERED {
        let imports = imports(files(|path| shipped_crate(path) == Some(name))?);
        let in_circle: Vec<&str> =
            imports.keys().map(String::as_str).filter(|it| reaches_itself(&imports, it)).collect();
        if !in_circle.is_empty() {
            violations.push(format!("in `{name}`, these modules import each other: {}", in_circle.join(", ")));
        }
    }
    Ok(violations)
}

/// Returns the components of the broker that name `Node`.
pub fn uses_of_node() -> Result<Vec<String>> {
    let is_checked = |path: &str| !IMPLEMENT_NODE.iter().any(|start| path.starts_with(start));
    let mut violations = Vec::new();
    for (path, text) in files(|path| shipped_crate(path) == Some("broker") && is_checked(path))? {
        let names_node = |line: &&str| line.split(|it| !is_in_name(it)).any(|word| word == "Node");
        let is_forbidden = |line: &&str| line.starts_with("impl") || !HOLD_NODE.contains(&path.as_str());
        if let Some(line) = code(&text).filter(names_node).find(is_forbidden) {
            violations.push(format!("{path}: take the components that are needed, not the node: {}", line.trim()));
        }
    }
    Ok(violations)
}

fn imports(files: Vec<(String, String)>) -> Imports {
    let mut imports = Imports::new();
    for (path, text) in &files {
        let Some((_, file)) = super::sources::crate_and_file(path) else { continue };
        let module = file.split(['/', '.']).next().unwrap_or_default();
        let mut roots = vec!["crate::"];
        if !file.contains('/') {
            roots.push("super::");
        }
        let paths = code(text).flat_map(|line| roots.iter().flat_map(move |root| line.split(root).skip(1)));
        // A name that `lib.rs` exports, or a list of names, counts as an import of `lib`, which imports everything.
        let named = paths.filter_map(|path| path.split(|it| !is_in_name(it)).next());
        let named = named.map(|name| if name.starts_with(char::is_lowercase) { name } else { "lib" });
        imports.entry(module.to_owned()).or_default().extend(named.filter(|name| *name != module).map(str::to_owned));
    }
    let others = imports.keys().filter(|module| *module != "lib").cloned().collect();
    imports.insert("lib".to_owned(), others);
    imports
}

fn reaches_itself(imports: &Imports, start: &str) -> bool {
    let (mut seen, mut to_visit) = (BTreeSet::new(), vec![start]);
    while let Some(module) = to_visit.pop() {
        to_visit.extend(imports.get(module).into_iter().flatten().map(String::as_str).filter(|it| seen.insert(*it)));
    }
    seen.contains(start)
}

/// Returns the lines of a file without comments and its module of tests.
fn code(text: &str) -> impl Iterator<Item = &str> {
    text.lines().take_while(|line| *line != "mod tests {").filter(|line| !line.trim_start().starts_with("//"))
}

fn is_in_name(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_circle_is_found_across_folders_and_through_exports() {
        let has_circle = |b: &str| {
            let files = [("src/node/x/a/one.rs", "use crate::b::B;\nuse crate::a::A;"), ("src/node/x/b.rs", b)];
            reaches_itself(&imports(files.map(|(path, text)| (path.to_owned(), text.to_owned())).into()), "a")
        };
        assert!(!has_circle("// crate::a::A"));
        assert!(
            ["use crate::a::A;", "use super::a;", "use crate::A;", "use crate::{a, c};"].into_iter().all(has_circle)
        );
    }
}
