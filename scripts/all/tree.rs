//! The identity of the files in a checkout.

use std::path::Path;

use anyhow::Result;
use checks::shell;

/// Returns the hash of the tree that a commit of all files would have: changed and new ones count, ignored ones do
/// not. The checkout's own index is left alone.
pub fn of(checkout: &Path) -> Result<String> {
    let scratch = tempfile::tempdir()?;
    let git = |args: &[&str]| {
        let mut git = shell::program("git", args)?;
        git.current_dir(checkout).env("GIT_INDEX_FILE", scratch.path().join("index"));
        shell::output(git)
    };
    git(&["read-tree", "HEAD"])?;
    git(&["add", "--all"])?;
    Ok(git(&["write-tree"])?.trim().to_owned())
}
