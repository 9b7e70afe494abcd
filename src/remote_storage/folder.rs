//! Objects as files in a folder. Unlike the folder of `object_store`, it goes through `host` and syncs what it writes:
//! the local segment is deleted on its word.

use std::io::{self, ErrorKind as Io};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use host::fs::{self, File};
use tokio::sync::Semaphore;

use crate::backend::{Backend, Parts, time_for};
use crate::{ErrorKind, StoreError};

/// The most threads that a file system which hangs can hold.
const MAX_CALLS: usize = 32;

#[derive(Clone)]
pub(crate) struct Folder {
    root: PathBuf,
    timeout: Duration,
    calls: Arc<Semaphore>,
}

/// A file that is not complete yet. It is removed if its upload is abandoned.
struct Unfinished {
    file: File,
    path: PathBuf,
    len: u64,
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        // After the rename there is nothing to remove, and deleting the segment tries again.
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
        Self { root, timeout, calls: Arc::new(Semaphore::new(MAX_CALLS)) }
    }

    /// Makes a call that moves about `bytes`. After a timeout, it may still have its effect.
    async fn run<T: Send + 'static>(
        &self,
        bytes: u64,
        call: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        let folder = self.clone();
        let checked = move || {
            // A folder that is gone must neither take new objects nor report old ones as gone.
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

    /// Returns the directories that hold a file, from its parent to the root.
    fn parents<'a>(&'a self, path: &'a Path) -> impl Iterator<Item = &'a Path> {
        path.ancestors().skip(1).take_while(|dir| dir.starts_with(&self.root))
    }

    fn create(&self, name: &str) -> io::Result<Unfinished> {
        let path = self.root.join(name);
        // An attempt that timed out may have left it.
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
        let path = self.root.join(key);
        self.run(range.as_ref().map_or(0, |it| it.end - it.start), move |_| {
            let file = File::open_read(&path)?;
            let len = file.len()?;
            let range = range.unwrap_or(0..len);
            let mut bytes = vec![0; range.end.min(len).saturating_sub(range.start) as usize];
            file.read_exact_at(&mut bytes, range.start)?;
            Ok(bytes.into())
        })
        .await
    }

    async fn put(&self, key: &str, parts: &mut dyn Parts) -> Result<(), StoreError> {
        let (name, path) = (unfinished_name(key), self.root.join(key));
        let mut unfinished = self.run(0, move |folder| folder.create(&name)).await?;
        loop {
            let (part, is_last) = parts.next().await?;
            let bytes = part.len() as u64;
            let append = move |_: &Self| {
                unfinished.file.write_all_at(&part, unfinished.len)?;
                unfinished.len += bytes;
                // Each part is synced, so that no call takes as long as the whole object does.
                unfinished.file.sync_data()?;
                Ok(unfinished)
            };
            unfinished = self.run(bytes, append).await?;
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

    async fn delete(&self, keys: Vec<String>) -> Result<(), StoreError> {
        self.run(0, move |folder| {
            // The unfinished file goes first, so that a rename that is still under way either fails or is undone.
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
