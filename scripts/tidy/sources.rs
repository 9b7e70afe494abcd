//! Rules for source files, checked line by line.

use anyhow::Result;
use checks::{paths, shell};

use super::dependencies::PURE;

/// The maximum number of lines in a Rust file.
const LONGEST: usize = 700;

/// Markers of unfinished work, and machine-specific paths. Each string is split in two, so that the check does not find
/// it in this file.
const STRAY: &[&str] = &[
    concat!("TO", "DO"),
    concat!("FIX", "ME"),
    concat!("HA", "CK:"),
    concat!("db", "g!("),
    concat!("#[ig", "nore"),
    concat!("/wo", "rk/"),
    concat!("/tmp", "/kf"),
    concat!("/ro", "ot/"),
];

/// Parts of the standard library that the side-effect-free crates in [`PURE`] must not use.
const EFFECTS: &[&str] = &[
    "std::fs",
    "TcpStream",
    "TcpListener",
    "UdpSocket",
    "ToSocketAddrs",
    "std::thread",
    "std::process",
    "std::env",
    "SystemTime",
    "Instant::now",
    "thread_rng",
];

/// Parts of tokio and of the standard library that only the `host` crate may use. `host` gives each node its own clocks
/// and random number generator. The APIs listed here either bypass the node's clocks and generator, or start tasks and
/// threads that do not inherit them.
const HOST_ONLY: &[&str] = &[
    "tokio::runtime",
    "tokio::spawn",
    "tokio::task",
    "tokio::time",
    "std::thread",
    "SystemTime",
    "Instant::now",
    "getrandom",
];

const TEXTS: &[&str] = &["rs", "toml", "md", "yaml", "yml", "java", "sh", "py", "Dockerfile", "run"];

/// Returns the Rust files that are too long. Generated files may have any length.
pub fn long_files() -> Result<Vec<String>> {
    let mut files = files(|path| path.ends_with(".rs"))?;
    files.retain(|(_, text)| !text.starts_with(crate::schemas::MARK));
    let long = files.into_iter().map(|(path, text)| (path, text.lines().count())).filter(|(_, lines)| *lines > LONGEST);
    Ok(long
        .map(|(path, lines)| format!("{path} has {lines} lines, more than {LONGEST}: split it by subject"))
        .collect())
}

/// Returns all occurrences of [`STRAY`].
pub fn stray_words() -> Result<Vec<String>> {
    let is_text = |path: &str| path.rsplit(['.', '/']).next().is_some_and(|end| TEXTS.contains(&end));
    Ok(matches(files(is_text)?, STRAY))
}

/// Returns all uses of [`EFFECTS`] in pure crates, except in tests.
pub fn effects_in_pure_crates() -> Result<Vec<String>> {
    Ok(matches(files(|path| shipped_crate(path).is_some_and(|name| PURE.contains(&name)))?, EFFECTS))
}

/// Returns all uses of [`HOST_ONLY`] outside of the `host` crate, except in tests.
pub fn tasks_outside_of_host() -> Result<Vec<String>> {
    Ok(matches(files(|path| shipped_crate(path).is_some_and(|name| name != "host"))?, HOST_ONLY))
}

/// Returns every `select!` that does not start with `biased;`, except in tests. Without `biased;`, tokio polls the
/// branches in random order, so simulations would not be reproducible. With it, the branches are polled from the top: a
/// branch that can be ready on every poll must come last, or it would starve those below it.
pub fn unordered_selects() -> Result<Vec<String>> {
    let mut found = Vec::new();
    for (path, text) in files(|path| shipped_crate(path).is_some())? {
        for (number, (line, next)) in text.lines().zip(text.lines().skip(1)).enumerate() {
            if line.contains("select! {") && next.trim() != "biased;" {
                found.push(format!("{path}:{}: add `biased;`, and order the branches by priority", number + 1));
            }
        }
    }
    Ok(found)
}

/// Returns the crate that a source file belongs to; `None` for tests, examples and files outside of `src`.
pub fn shipped_crate(path: &str) -> Option<&str> {
    let (name, file) = crate_and_file(path)?;
    let is_test = file.split('/').any(|part| part.trim_end_matches(".rs").ends_with("tests") || part == "examples");
    (file.ends_with(".rs") && !is_test).then_some(name)
}

/// Splits a path below `src` into the folder of its crate, and the rest.
pub fn crate_and_file(path: &str) -> Option<(&str, &str)> {
    match path.strip_prefix("src/")?.split_once('/')? {
        program @ ("cli", _) => Some(program),
        (_layer, rest) => rest.split_once('/'),
    }
}

fn matches(files: Vec<(String, String)>, words: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    for (path, text) in files {
        for (number, line) in text.lines().enumerate() {
            for word in words.iter().filter(|word| line.contains(**word)) {
                found.push(format!("{path}:{}: `{word}`", number + 1));
            }
        }
    }
    found
}

/// Returns the path and text of those [`raw_files`] that are text.
pub fn files(wanted: impl Fn(&str) -> bool) -> Result<Vec<(String, String)>> {
    let as_text = |(path, bytes)| Some((path, String::from_utf8(bytes).ok()?));
    Ok(raw_files(wanted)?.into_iter().filter_map(as_text).collect())
}

/// Returns the path and bytes of all matching files that git tracks or would track.
pub fn raw_files(wanted: impl Fn(&str) -> bool) -> Result<Vec<(String, Vec<u8>)>> {
    let list =
        shell::output(shell::program("git", &["ls-files", "-z", "--cached", "--others", "--exclude-standard"])?)?;
    let mut files = Vec::new();
    for path in list.split('\0').filter(|path| !path.is_empty() && wanted(path)) {
        // Ignore read errors, to skip deleted files that git still lists.
        if let Ok(bytes) = std::fs::read(paths::checkout()?.join(path)) {
            files.push((path.to_owned(), bytes));
        }
    }
    Ok(files)
}
