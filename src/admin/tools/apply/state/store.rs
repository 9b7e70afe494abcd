//! Reads the states of earlier runs, and records this one.

use std::path::Path;

use client::cluster::Cluster;
use model::ErrorCode;
use model::acl::AclOperation;

use super::history::{History, hash};
use super::start::{Sharing, Start};
use super::{State, filter, shared};
use crate::apply::file::File;
use crate::apply::outcome::{self, Outcome};
use crate::apply::step::Step;
use crate::error::ToolError;
use crate::report::note;

/// The states of a run with `--state`.
pub struct Store<'a> {
    path: &'a Path,
    start: Start,
    own: Option<State>,
    /// The history in the cluster; `None` without `--shared-state`, or if that history cannot be read.
    shared: Option<History>,
}

impl<'a> Store<'a> {
    pub async fn read(cluster: &mut Cluster, file: &File, path: &'a Path, is_shared: bool) -> Result<Self, ToolError> {
        let mut file = State::of(file);
        file.cluster_id = crate::cluster::read_id(cluster).await?;
        file.read_topic_ids(cluster).await?;
        let of_cluster = shared::read(cluster).await;
        let mut shared = None;
        let mut sharing = Sharing::Off;
        if is_shared {
            match &of_cluster {
                Ok(history) => shared = Some(history.clone()),
                Err(error) if error.is_transient() => return Err(error.clone()),
                Err(error) => warn_unshared(error),
            }
            let brokers = cluster.broker_ids().await?;
            sharing = if brokers.len() == 1 { Sharing::OneBroker } else { Sharing::SeveralBrokers };
        }
        let own = file.previous(path);
        let start = Start::new(file, own.clone(), of_cluster.unwrap_or_default(), sharing);
        Ok(Self { path, start, own, shared })
    }

    /// See [`filter::keep_only_edits`].
    pub async fn keep_only_edits(&mut self, cluster: &mut Cluster, file: &mut File) -> Result<Vec<String>, ToolError> {
        filter::keep_only_edits(cluster, file, &mut self.start).await
    }

    async fn write(self, cluster: &mut Cluster, applied: State) {
        let (mut state, history) = self.start.finish(applied.topic_ids);
        let is_shared = match self.shared {
            None => false,
            Some(before) if before == history => true,
            Some(_) => shared::write(cluster, &history, shared::MAX_PARTS).await.inspect_err(warn_unshared).is_ok(),
        };
        if !is_shared {
            state.history = Some(history);
        }
        if self.own.as_ref() != Some(&state) {
            state.write(self.path);
        }
    }
}

/// Records what a run has applied, even if the run has failed halfway. A failure to record does not fail the run.
pub async fn record(cluster: &mut Cluster, store: Option<Store<'_>>, file: &File, outcomes: &[Outcome]) {
    let is_complete = outcomes.iter().all(Outcome::is_done);
    if !is_complete && !outcomes.iter().any(Outcome::is_done) {
        return;
    }
    let mut applied = State::of(file);
    // Ignore a failure to read the topic ids. Without the id of a new topic, a later run merely concludes that the
    // topic's values did not come from a file.
    let _ = applied.read_topic_ids(cluster).await;
    for undone in outcomes.iter().filter(|outcome| !outcome.is_done()) {
        applied.entries.remove(&outcome::describe(&undone.step).1);
    }
    if let Some(store) = store {
        if is_complete && store.shared.is_some() {
            return store.write(cluster, applied).await;
        }
        // Record only the edited values. The other values may come from an outdated file.
        for (entry, values) in &mut applied.entries {
            values.retain(|key, _| store.start.is_edited(entry, key));
        }
        if is_complete {
            store.write(cluster, applied.clone()).await;
        }
    }
    match record_values(cluster, &applied, outcomes).await {
        // Do not warn about missing rights: the owner of a few topics need not have rights on the cluster.
        Err(error) if !error.is(ErrorCode::ClusterAuthorizationFailed) => warn_unshared(&error),
        _ => {}
    }
}

/// Adds the applied values to the history of applied files that is stored in the cluster. Does not record the file as
/// the newest one, because the nodes may apply a different file at their start.
async fn record_values(cluster: &mut Cluster, applied: &State, outcomes: &[Outcome]) -> Result<(), ToolError> {
    let before = shared::read(cluster).await?;
    let mut history = before.clone();
    history.set_all(applied);
    for done in outcomes.iter().filter(|outcome| outcome.is_done()) {
        let (_, entry, changes) = outcome::describe(&done.step);
        if matches!(done.step, Step::RemoveAcl(_)) {
            history.prune(applied.hash_of_key(&entry, ""), hash([""]));
        }
        for change in changes.iter().filter(|change| change.new.is_none()) {
            history.prune(applied.hash_of_key(&entry, &change.key), hash(change.old.as_deref()));
        }
    }
    history.limit();
    if history == before {
        return Ok(());
    }
    if !may_write(cluster).await? {
        return Ok(());
    }
    // Leave no config of Ottla's in a cluster of Apache Kafka.
    if before == History::default() && !crate::rule::is_enforced(cluster, "any").await? {
        return Ok(());
    }
    // Use at most half of the parts. The other half is left for the files of the nodes.
    shared::write(cluster, &history, shared::MAX_PARTS / 2).await
}

/// Returns false if this login is known to lack the right to write the history. The check comes first because a denied
/// write would appear in the audit log.
pub(super) async fn may_write(cluster: &mut Cluster) -> Result<bool, ToolError> {
    // Brokers report a login's rights only if the login has Describe. Without Describe, assume that it may write.
    let rights = crate::inventory::cluster_rights(cluster).await?;
    Ok(!rights.allow(AclOperation::Describe) || rights.allow(AclOperation::AlterConfigs))
}

/// Warns that the history cannot be stored in the cluster. This is not an error: storing it needs rights on the cluster
/// resource, and a login without those rights must still be able to apply a file.
fn warn_unshared(error: &ToolError) {
    note(format!("warning: the cluster cannot keep the state, so another node may repeat these edits: {error}"));
}
