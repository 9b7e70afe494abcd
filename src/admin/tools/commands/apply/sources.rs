//! Finds and reads the files that the arguments of `ottla apply` name.

use std::path::{Path, PathBuf};

use sorting::Order as _;

use super::file::File;
use crate::frame::error::ToolError;
use crate::frame::input;

/// The limit for all files together.
const MAX_BYTES: u64 = 16 << 20;

/// The deepest nesting of folders. It ends the walk if a symbolic link leads back to its own folder.
const MAX_DEPTH: usize = 16;

const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];

/// Reads files and folders as one file.
pub fn read(arguments: &[PathBuf]) -> Result<File, ToolError> {
    let mut paths = Vec::new();
    for argument in arguments {
        if argument == Path::new("-") || !argument.is_dir() {
            paths.push(argument.clone());
            continue;
        }
        let before = paths.len();
        walk(argument, 0, &mut paths)?;
        if paths.len() == before {
            return Err(ToolError::file(argument, "the folder has no file that ends in .yaml, .yml or .json"));
        }
    }
    let mut file = File::default();
    let mut size = 0;
    for path in paths {
        let text = input::text_within(&path, MAX_BYTES)?;
        size += text.len() as u64;
        if size > MAX_BYTES {
            return Err(ToolError::file(&path, format!("the files together are larger than {} MiB", MAX_BYTES >> 20)));
        }
        file.add(&path, &text).map_err(|error| ToolError::file(&path, error))?;
    }
    Ok(file)
}

/// Adds the files of a folder and its subfolders, sorted by name. Hidden files and folders are left out, because a
/// Kubernetes volume has a second copy of each file in `..data`.
fn walk(folder: &Path, depth: usize, paths: &mut Vec<PathBuf>) -> Result<(), ToolError> {
    if depth > MAX_DEPTH {
        return Err(ToolError::file(folder, "the folders are nested too deeply"));
    }
    let mut entries = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(|error| ToolError::file(folder, error))? {
        let entry = entry.map_err(|error| ToolError::file(folder, error))?;
        if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            entries.push(entry.path());
        }
    }
    entries.order();
    for path in entries {
        // Fail on a broken link. It may stand for a folder, and `--prune` would take the topics in that folder for
        // unwanted.
        let metadata = std::fs::metadata(&path).map_err(|error| ToolError::file(&path, error))?;
        let extension = path.extension().unwrap_or_default();
        if metadata.is_dir() {
            walk(&path, depth + 1, paths)?;
        } else if EXTENSIONS.iter().any(|known| extension.eq_ignore_ascii_case(known)) {
            paths.push(path);
        }
    }
    Ok(())
}
