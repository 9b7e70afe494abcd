//! Reads and writes the archives of `ottla metadata`, as files or as the standard streams.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead as _, IsTerminal as _, Write as _};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use quorum::recovery::{Archive, Outcome};

use crate::serve;

/// The file name that stands for the standard input or the standard output.
const STREAM: &str = "-";

/// Where a command writes its archive.
#[derive(Debug, clap::Args)]
pub struct Output {
    /// The file to write, which must not exist, or `-` for the standard output. It holds secrets, so only its owner may
    /// read it.
    #[arg(long, short, value_name = "FILE")]
    output: PathBuf,
}

impl Output {
    /// Writes the archive, and prints the notes.
    pub fn write(&self, outcome: &Outcome) -> Result<()> {
        let bytes = outcome.archive.to_bytes()?;
        if self.output == Path::new(STREAM) {
            write_stdout(&bytes)?;
            for note in &outcome.notes {
                // The archive is complete, so a note that cannot be printed must not fail the command.
                let _ = writeln!(io::stderr(), "{note}");
            }
        } else {
            write_new_file(&self.output, &bytes)?;
            for note in &outcome.notes {
                serve::print_ready(note);
            }
        }
        Ok(())
    }
}

/// Refuses the two kinds of standard output that are known to expose the archive's secrets.
fn write_stdout(bytes: &[u8]) -> Result<()> {
    let mut stdout = io::stdout().lock();
    ensure!(
        !stdout.is_terminal(),
        "the output holds secrets, and is binary: redirect it to a file, without a terminal"
    );
    // Docker and Kubernetes store whatever the first process of a container prints, even if the caller redirects it.
    let is_first_in_container = std::process::id() == 1;
    ensure!(
        !is_first_in_container,
        "the output holds secrets, and would be stored in the container's log: write it to a file, or run this \
         command in a running container with `kubectl exec` or `docker exec`"
    );
    stdout.write_all(bytes).and_then(|()| stdout.flush()).context("the standard output cannot be written")
}

/// Never replaces a file: an older one may be the last good copy.
fn write_new_file(path: &Path, bytes: &[u8]) -> Result<()> {
    let path = host::fs::absolute(path)?;
    ensure!(!host::fs::exists(&path), "{} exists: choose another name", path.display());
    let failed = || format!("{} cannot be written", path.display());
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path).with_context(failed)?;
    if let Err(error) = file.write_all(bytes).and_then(|()| file.sync_all()) {
        host::fs::remove_file(&path)?;
        return Err(error).with_context(failed);
    }
    host::fs::sync_dir(path.parent().unwrap_or(&path))?;
    Ok(())
}

/// Reads an archive. Its checksum is at its end, so a truncated file or stream is refused.
pub fn read(file: &Path) -> Result<Archive> {
    if file != Path::new(STREAM) {
        let name = || file.display().to_string();
        return Archive::read(&mut File::open(file).with_context(name)?).with_context(name);
    }
    let mut stdin = io::stdin().lock();
    let is_empty = stdin.fill_buf().context("the standard input cannot be read")?.is_empty();
    ensure!(!is_empty, "the standard input is empty; `kubectl exec` and `docker exec` pass it on only with -i");
    Archive::read(&mut stdin).context("the standard input")
}
