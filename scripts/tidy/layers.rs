//! Keeps the broker, the replica manager and the tools free of a centre that everything knows.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;

use super::sources::{files, shipped_crate};

/// The crates whose top-level modules must not import each other in a circle.
const LAYERED: [&str; 2] = ["broker", "replicas"];
/// The floors of `tools`, the lowest first. A floor must not import a higher one.
const FLOORS: [&str; 3] = ["frame", "queries", "commands"];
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

/// Returns the imports in `tools` that lead to a higher floor, and the circles among the modules of a floor.
pub fn floors() -> Result<Vec<String>> {
    Ok(floor_violations(&files(|path| shipped_crate(path) == Some("tools"))?))
}

fn floor_violations(files: &[(String, String)]) -> Vec<String> {
    let mut sources = Vec::new();
    for (path, text) in files {
        let Some((_, file)) = super::sources::crate_and_file(path) else { continue };
        let module = Vec::from_iter(file.trim_end_matches(".rs").split('/'));
        // The files at the top, such as `lib.rs` and `queries.rs`, export names from all floors.
        if let Some(place) = place(&module) {
            sources.push((path, text, module, place));
        }
    }
    let mut imports: Imports = sources.iter().map(|(.., (_, name))| (name.clone(), BTreeSet::new())).collect();
    let mut violations = Vec::new();
    for (path, text, module, (floor, name)) in &sources {
        let code = Vec::from_iter(code(text)).join("\n");
        for named in named_paths(&code, module) {
            match place(&named).filter(|(_, target)| imports.contains_key(target)) {
                None => violations.push(format!("{path}: name the module that defines `{}`", named.join("::"))),
                Some((other, target)) if other > *floor => {
                    violations.push(format!("{path}: `{target}` is on a higher floor"));
                }
                Some((_, target)) if target == *name => {}
                Some((_, target)) => imports.entry(name.clone()).or_default().extend([target]),
            }
        }
    }
    let in_circle = Vec::from_iter(imports.keys().map(String::as_str).filter(|it| reaches_itself(&imports, it)));
    if !in_circle.is_empty() {
        violations.push(format!("in `tools`, these modules import each other: {}", in_circle.join(", ")));
    }
    violations
}

/// Returns the floor of a path in `tools`, and the module of that floor, such as `queries::group`.
fn place(path: &[&str]) -> Option<(usize, String)> {
    let [floor, module, ..] = path else { return None };
    Some((FLOORS.iter().position(|it| it == floor)?, format!("{floor}::{module}")))
}

/// Returns what the code of `module` names through `crate::` or `super::`, as paths from the root of the crate.
fn named_paths<'a>(code: &'a str, module: &[&'a str]) -> Vec<Vec<&'a str>> {
    let mut paths = Vec::new();
    for (at, _) in code.match_indices("crate::").chain(code.match_indices("super::")) {
        if !code[..at].ends_with(|it| is_in_name(it) || it == ':') {
            read_paths(&code[at..], module.to_vec(), &mut paths);
        }
    }
    paths
}

/// Reads one path that may end in a list, such as `a::{b, c::{d, e}}`. Adds each of its entries to `paths`, starting
/// from `path`. Returns the text that follows.
fn read_paths<'a>(text: &'a str, mut path: Vec<&'a str>, paths: &mut Vec<Vec<&'a str>>) -> &'a str {
    if let Some(mut rest) = text.strip_prefix('{') {
        loop {
            rest = rest.trim_start_matches([',', ' ', '\n']);
            if rest.is_empty() || rest.starts_with('}') {
                return rest.get(1..).unwrap_or_default();
            }
            // Skip an alias, as in `b as other`.
            rest = read_paths(rest, path.clone(), paths).trim_start_matches(|it| it != ',' && it != '}');
        }
    }
    let (name, rest) = text.split_at(text.find(|it| !is_in_name(it)).unwrap_or(text.len()));
    match name {
        "crate" => path.clear(),
        "super" => path.truncate(path.len().saturating_sub(1)),
        "self" => {}
        name => path.push(name),
    }
    if let Some(rest) = rest.strip_prefix("::") {
        return read_paths(rest, path, paths);
    }
    paths.push(path);
    rest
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

    #[test]
    fn a_floor_of_the_tools_imports_neither_a_higher_floor_nor_itself_in_a_circle() {
        let violations = |one: &str| {
            let files = [
                ("queries.rs", "pub use crate::commands::c::run;"),
                ("frame/f.rs", ""),
                ("queries/a/one.rs", one),
                ("queries/b.rs", "use super::a::A;"),
                ("commands/c.rs", "use crate::{frame::f, queries::{a, b}};"),
            ];
            let files = files.map(|(path, text)| (format!("src/admin/tools/{path}"), text.to_owned()));
            floor_violations(&files).join("\n")
        };
        assert_eq!(violations("use crate::frame::f::{self, F};\nuse super::two;\n// crate::commands::c"), "");
        for upward in ["crate::commands::c::run()", "use crate::{\n    frame::f::{F as G},\n    commands::c,\n};"] {
            assert_eq!(violations(upward), "src/admin/tools/queries/a/one.rs: `commands::c` is on a higher floor");
        }
        for circle in ["use crate::queries::{a, b::B};", "use super::super::b;"] {
            assert!(violations(circle).ends_with("import each other: queries::a, queries::b"), "{circle}");
        }
        for export in ["crate::queries::run()", "use crate::queries;", "use crate::Tool;"] {
            assert!(violations(export).contains("name the module that defines"), "{export}");
        }
    }
}
