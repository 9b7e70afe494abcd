//! Compares the files of a log directory before and after a power cut. If the clean shutdown file survives the cut, the
//! logs and checkpoints must be unchanged.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

/// The clean shutdown file. If it exists, the broker skips recovery at startup and trusts the files as they are.
const MARKER: &str = ".kafka_cleanshutdown";
/// The metadata log's directory. It is not compared, because the node recovers that log from the Raft journal.
const METADATA: &str = "__cluster_metadata-0";

/// Length and checksum of each file, by its path in the directory.
#[derive(Debug, PartialEq, Eq)]
pub struct Image(BTreeMap<PathBuf, (usize, u32)>);

impl Image {
    /// Reads the checkpoints and the partitions' files in a log directory. Skips deleted partitions and deleted files.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn of(dir: &Path) -> Result<Self> {
        let mut files = BTreeMap::new();
        for entry in std::fs::read_dir(dir)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            match path.is_dir() {
                true if name != METADATA && !name.ends_with("-delete") => {
                    for file in std::fs::read_dir(&path)? {
                        add_file(dir, &file?.path(), &mut files)?;
                    }
                }
                false if name.ends_with("-checkpoint") => add_file(dir, &path, &mut files)?,
                _ => {}
            }
        }
        Ok(Self(files))
    }

    /// Compares the files that are left after a power cut with this image.
    ///
    /// # Errors
    /// Files have changed; the error names one file per extension.
    pub fn verify_unchanged(&self, dir: &Path) -> Result<()> {
        let Self(now) = Self::of(dir)?;
        let changed = self.0.iter().filter(|(path, before)| now.get(*path) != Some(*before));
        // To keep the message short, report one file per extension (or per name, for files without an extension).
        let (mut count, mut examples) = (0, BTreeMap::new());
        for (path, before) in changed {
            count += 1;
            let change = match now.get(path) {
                Some(after) => format!("{} had {} bytes and has {}", path.display(), before.0, after.0),
                None => format!("{} is gone", path.display()),
            };
            examples.entry(path.extension().or(path.file_name())).or_insert(change);
        }
        ensure!(
            examples.is_empty(),
            "there is a clean shutdown file, but {count} files have changed: {}",
            examples.into_values().collect::<Vec<_>>().join(", ")
        );
        Ok(())
    }
}

/// Returns true if a log directory has the clean shutdown file.
pub fn is_clean(dir: &Path) -> bool {
    dir.join(MARKER).exists()
}

fn add_file(dir: &Path, path: &Path, files: &mut BTreeMap<PathBuf, (usize, u32)>) -> Result<()> {
    let is_temporary = path.extension().is_some_and(|end| end == "deleted" || end == "tmp");
    if !is_temporary {
        let bytes = std::fs::read(path)?;
        files.insert(path.strip_prefix(dir)?.to_owned(), (bytes.len(), crc32c::crc32c(&bytes)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_and_missing_files_are_detected_and_deleted_segments_are_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let partition = dir.path().join("raw-0");
        std::fs::create_dir(&partition).unwrap();
        for name in ["leader-epoch-checkpoint", "0.log", "0.log.deleted"] {
            std::fs::write(partition.join(name), name).unwrap();
        }
        let image = Image::of(dir.path()).unwrap();
        std::fs::remove_file(partition.join("0.log.deleted")).unwrap();
        image.verify_unchanged(dir.path()).unwrap();
        std::fs::write(partition.join("leader-epoch-checkpoint"), "").unwrap();
        std::fs::remove_file(partition.join("0.log")).unwrap();
        let change = image.verify_unchanged(dir.path()).unwrap_err().to_string();
        assert!(change.contains("2 files") && change.contains("0.log is gone") && change.contains("has 0"), "{change}");
    }
}
