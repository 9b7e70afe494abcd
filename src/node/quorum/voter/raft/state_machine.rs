//! openraft's state machine: applies entries to the metadata state machine, and publishes the new images.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::{Stream, TryStreamExt};
use host::sync::Mutex;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf};
use openraft::{OptionalSend, RaftSnapshotBuilder, SnapshotMeta};

use super::Types;
use crate::files::disk;
use crate::files::entry::{Entry, LogId, Members};
use crate::files::position::ApplyResult;
use crate::state::metadata_state_machine::{MetadataSnapshot, MetadataStateMachine, StateMachineError};
use crate::state::publisher::ImagePublisher;

pub(super) type Snapshot = SnapshotOf<Types, MetadataSnapshot>;

/// The metadata state machine as openraft sees it. Clones share the state.
#[derive(Clone)]
pub(crate) struct StateMachineAdapter {
    state_machine: Arc<Mutex<MetadataStateMachine>>,
    publisher: Arc<ImagePublisher>,
    /// Set when the voter restarts within the process. The state machine then belongs to a new openraft instance.
    retired: Arc<AtomicBool>,
}

impl StateMachineAdapter {
    pub(crate) fn new(
        state_machine: Arc<Mutex<MetadataStateMachine>>,
        publisher: Arc<ImagePublisher>,
        retired: Arc<AtomicBool>,
    ) -> Self {
        Self { state_machine, publisher, retired }
    }

    /// Fails if the voter has restarted, so that the old openraft instance applies nothing more. The caller must hold
    /// the state machine's lock.
    fn check(&self) -> Result<(), StateMachineError> {
        if self.retired.load(Ordering::Acquire) {
            Err(io::Error::other("this voter has restarted").into())
        } else {
            Ok(())
        }
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T, StateMachineError> + Send + 'static,
    ) -> io::Result<T> {
        let this = self.clone();
        disk::blocking(move || work(&this)).await.map_err(io::Error::other)?.map_err(io::Error::other)
    }

    fn apply_all(&self, entries: &[Entry]) -> Result<Vec<ApplyResult>, StateMachineError> {
        let mut state_machine = self.state_machine.lock();
        self.check()?;
        // If this node took over a metadata log from Apache Kafka, the end of that log may be uncommitted. Committing
        // the first entry after that log also commits the whole log.
        let confirmed = !entries.is_empty() && state_machine.confirm(host::clock::now())?;
        let results = entries.iter().map(|entry| state_machine.apply(entry)).collect::<Result<Vec<_>, _>>()?;
        let changed = confirmed || results.iter().any(|one| matches!(one, ApplyResult::Appended(_)));
        let applied = changed.then(|| state_machine.applied());
        drop(state_machine);
        if let Some(applied) = applied {
            self.publisher.publish(applied);
        }
        Ok(results)
    }

    fn install(&self, snapshot: MetadataSnapshot) -> Result<(), StateMachineError> {
        let mut state_machine = self.state_machine.lock();
        self.check()?;
        state_machine.install(snapshot, host::clock::now())?;
        let applied = state_machine.applied();
        drop(state_machine);
        self.publisher.publish(applied);
        Ok(())
    }
}

/// Adds openraft's description to a snapshot.
pub(super) fn snapshot_of(snapshot: MetadataSnapshot) -> Snapshot {
    let meta = SnapshotMeta { last_log_id: snapshot.mark.id, last_membership: snapshot.mark.members.clone() };
    Snapshot { meta, snapshot }
}

impl RaftSnapshotBuilder<Types> for StateMachineAdapter {
    type SnapshotData = MetadataSnapshot;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let this = self.clone();
        self.blocking(move |_| Ok(snapshot_of(this.state_machine.lock().take_snapshot()))).await
    }
}

impl RaftStateMachine<Types> for StateMachineAdapter {
    type SnapshotData = MetadataSnapshot;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Members)> {
        let state_machine = self.state_machine.lock();
        Ok((state_machine.mark().id, state_machine.mark().members.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let (entries, responders): (Vec<Entry>, Vec<_>) = entries.try_collect().await?;
        // Respond only once the image is published, so that whoever gets a response also sees its records.
        let results = self.blocking(move |this| this.apply_all(&entries)).await?;
        for (responder, result) in responders.into_iter().zip(results) {
            if let Some(responder) = responder {
                responder.send(result);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Types>,
        mut snapshot: MetadataSnapshot,
    ) -> io::Result<()> {
        snapshot.mark.id = meta.last_log_id;
        snapshot.mark.members = meta.last_membership.clone();
        self.blocking(move |this| this.install(snapshot)).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.state_machine.lock().latest_snapshot().map(snapshot_of))
    }
}
