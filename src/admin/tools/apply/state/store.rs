//! Reads the states of earlier runs, and writes that of this one.

use std::path::Path;

use client::cluster::Cluster;

use super::shared::Shared;
use super::{State, keep_only_edits};
use crate::apply::file::File;
use crate::error::ToolError;
use crate::report::note;

pub struct Store<'a> {
    path: &'a Path,
    file: State,
    own: Option<State>,
    shared: Option<Shared>,
}

impl<'a> Store<'a> {
    pub async fn read(cluster: &mut Cluster, file: &File, path: &'a Path, is_shared: bool) -> Result<Self, ToolError> {
        let mut file = State::of(file, crate::cluster::read_id(cluster).await?);
        file.read_topic_ids(cluster).await?;
        let mut shared = None;
        if is_shared {
            match Shared::read(cluster).await {
                Ok(read) => shared = Some(read),
                Err(error) if error.is_transient() => return Err(error),
                Err(error) => warn_unshared(&error),
            }
        }
        let mut own = file.previous(path);
        own.iter_mut().for_each(|own| own.forget_recreated(&file));
        Ok(Self { path, own, file, shared })
    }

    /// See [`keep_only_edits`].
    pub async fn keep_only_edits(&self, cluster: &mut Cluster, file: &mut File) -> Result<Vec<String>, ToolError> {
        let applied = self.shared.as_ref().map(|shared| shared.applied(&self.file, self.own.as_ref()));
        keep_only_edits(cluster, file, applied.as_ref().or(self.own.as_ref())).await
    }

    pub async fn write(mut self, cluster: &mut Cluster) {
        // The ids of new topics. If they cannot be read, the next run notes them.
        let _ = self.file.read_topic_ids(cluster).await;
        if let Some(before) = &self.shared {
            let after = before.after(&self.file, self.own.as_ref());
            if after != *before
                && let Err(error) = after.write(cluster).await
            {
                warn_unshared(&error);
            }
        }
        if self.own.as_ref() != Some(&self.file) {
            self.file.write(self.path);
        }
    }
}

/// A login that could apply a file without rights on the cluster must go on working.
fn warn_unshared(error: &ToolError) {
    note(format!("warning: the cluster cannot keep the state, so another node may repeat these edits: {error}"));
}
