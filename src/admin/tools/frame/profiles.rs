//! Finds the profiles: the client properties files that `--profile` selects.

use std::io::ErrorKind;
use std::path::PathBuf;

use clap_complete::{ArgValueCandidates, CompletionCandidate};
use sorting::Order as _;

use crate::frame::error::ToolError;

/// Returns the profile in the options that have selected a login.
pub fn of_origin(origin: &[String]) -> Option<&str> {
    match origin {
        [option, name, ..] if option == "--profile" => Some(name),
        _ => None,
    }
}

/// Reads an environment variable.
pub fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Returns the sorted names of the profiles.
///
/// # Errors
/// Their directory cannot be read.
pub fn names() -> Result<Vec<String>, ToolError> {
    let directory = profile_directory(&variable)?;
    let entries = match std::fs::read_dir(&directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(ToolError::file(&directory, error)),
    };
    let mut names = Vec::new();
    for entry in entries {
        let file_name = entry.map_err(|error| ToolError::file(&directory, error))?.file_name();
        if let Some(name) = file_name.to_str().and_then(|name| name.strip_suffix(".properties")) {
            names.push(name.to_owned());
        }
    }
    names.order();
    Ok(names)
}

/// Completes the names of profiles.
pub fn profiles() -> ArgValueCandidates {
    ArgValueCandidates::new(|| {
        let names = names().unwrap_or_default();
        names.into_iter().filter(|name| is_plain_word(name)).map(CompletionCandidate::new).collect()
    })
}

/// Returns true if a name does not look like an option, and has no characters that are special to a shell. Other names
/// are unsafe to offer: any client can choose a group's name, and Bash and PowerShell insert a completion into the
/// command line without quotes.
pub fn is_plain_word(name: &str) -> bool {
    name.starts_with(|c: char| c.is_alphanumeric() || "._".contains(c))
        && name.chars().all(|c| c.is_alphanumeric() || "._-:/@+=".contains(c))
}

/// Returns the value of an environment variable.
pub type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns the directory of the profiles.
///
/// # Errors
/// The environment names no home directory.
pub fn profile_directory(variables: Variables<'_>) -> Result<PathBuf, ToolError> {
    let path = |name: &str| variables(name).filter(|value| !value.trim().is_empty()).map(PathBuf::from);
    let directory = path("XDG_CONFIG_HOME").or_else(|| Some(path("HOME")?.join(".config")));
    Ok(directory.ok_or_else(|| ToolError::Usage("HOME is not set".to_owned()))?.join("ottla"))
}
