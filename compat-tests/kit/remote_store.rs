//! The stores that brokers tier their topics to (KIP-405). Servers listen on the loopback interface, and brokers get
//! static keys, so that nothing asks a cloud for credentials.

mod azurite;
pub mod plugin;
pub mod proxy;
mod seaweedfs;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

pub use azurite::Azurite;
pub use seaweedfs::SeaweedFs;

use super::Stopwatch;
use super::process::Process;
use crate::pause;

/// The name of the bucket or container.
const BUCKET: &str = "tier";
const START_TIMEOUT: Duration = Duration::from_secs(180);

/// Properties of a broker.
pub type Keys = Vec<(&'static str, String)>;

/// The size of each object, by its key.
pub type Objects = BTreeMap<String, u64>;

/// A store whose contents a check can list without a broker.
pub trait Store {
    /// Returns all objects, and whatever unfinished uploads have left.
    ///
    /// # Errors
    /// The store does not respond.
    fn objects(&self) -> Result<Objects>;
}

/// A store in a folder.
#[derive(Debug)]
pub struct Folder(pub PathBuf);

impl Store for Folder {
    fn objects(&self) -> Result<Objects> {
        let (mut objects, mut folders) = (Objects::new(), vec![self.0.clone()]);
        while let Some(folder) = folders.pop() {
            for entry in unless_deleted(std::fs::read_dir(folder))?.into_iter().flatten() {
                let path = entry?.path();
                match unless_deleted(path.metadata())? {
                    Some(file) if file.is_dir() => folders.push(path),
                    Some(file) => objects.extend([(path.strip_prefix(&self.0)?.display().to_string(), file.len())]),
                    None => {}
                }
            }
        }
        Ok(objects)
    }
}

/// A broker may delete files while they are listed.
fn unless_deleted<T>(result: std::io::Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        result => Ok(Some(result?)),
    }
}

/// Repeats `attempt` until it succeeds on a server that has just been started.
fn once_started(process: &Process, mut attempt: impl FnMut() -> Result<()>) -> Result<()> {
    loop {
        let result = attempt();
        if result.is_ok() || process.started().left_of(START_TIMEOUT).is_none() {
            return result.with_context(|| format!("the store did not start:\n{}", process.log_tail()));
        }
        process.ensure_running()?;
        pause::until(Stopwatch::start(), Duration::from_millis(100));
    }
}

fn log_in(dir: &Path) -> PathBuf {
    dir.join("server.log")
}
