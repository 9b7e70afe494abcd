//! Stores objects as files in a folder. Unlike the local store of `object_store`, this module does its I/O through the
//! `host` crate, and syncs what it writes. The sync is needed because the local segment may be deleted once the upload
//! has succeeded.

mod stride;

use std::io::{self, ErrorKind as Io};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use host::clock::monotonic;
use host::fs::{self, File};
use model::NodeId;
use tokio::sync::Semaphore;

use crate::backend::{Backend, Parts, time_for};
use crate::{ErrorKind, StoreError};
use stride::Stride;

/// The maximum number of concurrent calls, and so of threads that a hanging file system can block.
const MAX_CALLS: usize = 32;

#[derive(Clone)]
pub(crate) struct Folder {
    root: PathBuf,
    timeout: Duration,
    calls: Arc<Semaphore>,
    writes: Arc<Stride>,
    reads: Arc<Stride>,
}

/// A file that is not complete yet. It is removed if its upload is abandoned.
struct Unfinished {
    file: File,
    path: PathBuf,
    len: u64,
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        // Ignore an error. If the upload has succeeded, the file has been renamed and there is nothing to remove. If it
        // has failed, the deletion of the remote segment tries again to remove the file.
        let _ = fs::remove_file(&self.path);
    }
}

fn unfinished_name(key: &str) -> String {
    format!("{key}.part")
}

fn or_gone(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == Io::NotFound { Ok(()) } else { Err(error) })
}

impl Folder {
    pub(crate) fn new(root: PathBuf, timeout: Duration) -> Self {
        let (writes, reads) = (Arc::new(Stride::new()), Arc::new(Stride::new()));
        Self { root, timeout, calls: Arc::new(Semaphore::new(MAX_CALLS)), writes, reads }
    }

    /// Runs a blocking call that transfers about `bytes`. After a timeout, the call may still take effect.
    async fn run<T: Send + 'static>(
        &self,
        bytes: u64,
        call: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        let folder = self.clone();
        let checked = move || {
            // If the folder itself is missing, neither store new objects nor report old ones as missing.
            if !fs::exists(&folder.root) {
                return Err(StoreError::new(ErrorKind::Unavailable, format!("{} is missing", folder.root.display())));
            }
            call(&folder).map_err(|error| match error.kind() {
                Io::NotFound => StoreError::new(ErrorKind::Missing, error),
                Io::PermissionDenied => StoreError::new(ErrorKind::Denied, error),
                _ => StoreError::new(ErrorKind::Unavailable, error),
            })
        };
        let in_turn = async {
            let permit = self.calls.clone().acquire_owned().await;
            host::task::blocking(move || (checked(), permit).0).await?
        };
        let time = time_for(self.timeout, bytes);
        let late = |_| StoreError::new(ErrorKind::Timeout, format!("{} hangs for {time:?}", self.root.display()));
        host::task::timeout(time, in_turn).await.map_err(late)?
    }

    /// Reads a range of a file, cut at its end.
    async fn read(&self, path: PathBuf, range: Range<u64>) -> Result<Vec<u8>, StoreError> {
        let (start, wanted) = (monotonic(), range.end - range.start);
        let read = move |_: &Self| {
            let file = File::open_read(&path)?;
            let mut bytes = vec![0; range.end.min(file.len()?).saturating_sub(range.start) as usize];
            file.read_exact_at(&mut bytes, range.start)?;
            Ok(bytes)
        };
        let read = self.run(wanted, read).await;
        let moved = read.as_ref().map_or(0, Vec::len) as u64;
        self.reads.note(moved, monotonic().duration_since(start), self.timeout);
        read
    }

    /// Appends one piece and syncs it, so that no single call has to sync the whole object.
    async fn append(&self, mut unfinished: Unfinished, piece: Bytes) -> Result<Unfinished, StoreError> {
        let (start, bytes) = (monotonic(), piece.len() as u64);
        let append = move |_: &Self| {
            unfinished.file.write_all_at(&piece, unfinished.len)?;
            unfinished.len += bytes;
            unfinished.file.sync_data()?;
            Ok(unfinished)
        };
        let appended = self.run(bytes, append).await;
        self.writes.note(bytes, monotonic().duration_since(start), self.timeout);
        appended
    }

    /// Writes the parts to the file `name`, and then renames that file to `key`.
    async fn write(&self, key: &str, name: String, parts: &mut dyn Parts) -> Result<(), StoreError> {
        let path = self.root.join(key);
        let mut unfinished = self.run(0, move |folder| folder.create(&name)).await?;
        loop {
            let (mut part, is_last) = parts.next().await?;
            while !part.is_empty() {
                let piece = part.split_to(part.len().min(self.writes.bytes() as usize));
                unfinished = self.append(unfinished, piece).await?;
            }
            if is_last {
                break;
            }
        }
        self.run(0, move |folder| {
            fs::rename(&unfinished.path, &path)?;
            drop(unfinished);
            folder.parents(&path).try_for_each(fs::sync_dir)
        })
        .await
    }

    /// Returns the directories that hold a file, from its parent to the root.
    fn parents<'a>(&'a self, path: &'a Path) -> impl Iterator<Item = &'a Path> {
        path.ancestors().skip(1).take_while(|dir| dir.starts_with(&self.root))
    }

    fn create(&self, name: &str) -> io::Result<Unfinished> {
        let path = self.root.join(name);
        // Remove any file that an earlier attempt left when it timed out.
        or_gone(fs::remove_file(&path))?;
        let create = || fs::create_dir_all(path.parent().unwrap_or(&self.root)).and_then(|()| File::create_new(&path));
        // Deleting another segment may remove the directory while it is empty.
        let file = create().or_else(|error| if error.kind() == Io::NotFound { create() } else { Err(error) })?;
        Ok(Unfinished { file, path, len: 0 })
    }
}

#[async_trait]
impl Backend for Folder {
    async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Bytes, StoreError> {
        let (range, mut bytes) = (range.unwrap_or(0..u64::MAX), Vec::new());
        loop {
            let from = range.start + bytes.len() as u64;
            let upto = range.end.min(from + self.reads.bytes());
            let piece = self.read(self.root.join(key), from..upto).await?;
            let is_last = upto == range.end || (piece.len() as u64) < upto - from;
            match bytes.is_empty() {
                true => bytes = piece,
                false => bytes.extend(piece),
            }
            if is_last {
                return Ok(bytes.into());
            }
        }
    }

    async fn put(&self, key: &str, parts: &mut dyn Parts) -> Result<(), StoreError> {
        self.write(key, unfinished_name(key), parts).await
    }

    async fn put_shared(&self, key: &str, mut content: Bytes, broker: NodeId) -> Result<(), StoreError> {
        // With a common name, one broker could rename the file that another has only just created, and is still empty.
        self.write(key, unfinished_name(&format!("{key}.{broker}")), &mut content).await
    }

    async fn delete(&self, keys: Vec<String>) -> Result<(), StoreError> {
        self.run(0, move |folder| {
            // An upload may still be renaming its `.part` file to the final name. So remove the `.part` file first:
            // either the rename then fails, or it has already happened and we remove the final file next.
            for name in keys.iter().flat_map(|key| [unfinished_name(key), key.clone()]) {
                or_gone(fs::remove_file(folder.root.join(name)))?;
            }
            let Some(path) = keys.first().map(|key| folder.root.join(key)) else { return Ok(()) };
            for dir in folder.parents(&path) {
                if dir == folder.root || or_gone(fs::remove_empty_dir(dir)).is_err() {
                    return or_gone(fs::sync_dir(dir));
                }
            }
            Ok(())
        })
        .await
    }
}
