//! openraft's state machine: applies entries to the metadata state machine, and publishes the new images.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use host::sync::Mutex;
use openraft::storage::{RaftStateMachine, Snapshot};
use openraft::{AnyError, OptionalSend, RaftSnapshotBuilder, SnapshotMeta, StorageError, StorageIOError};

use super::Types;
use crate::files::disk;
use crate::files::entry::{Entry, LogId, Members};
use crate::files::position::ApplyResult;
use crate::files::voter_set::Node;
use crate::state::metadata_state_machine::{MetadataSnapshot, MetadataStateMachine, StateMachineError};
use crate::state::publisher::ImagePublisher;

type Failed = StorageError<u64>;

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

    #[expect(clippy::result_large_err, reason = "openraft defines the error")]
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T, StateMachineError> + Send + 'static,
    ) -> Result<T, Failed> {
        let this = self.clone();
        let done = disk::blocking(move || work(&this)).await.map_err(io::Error::other);
        done.map_err(StateMachineError::from)
            .and_then(|result| result)
            .map_err(|error| StorageIOError::write_state_machine(AnyError::new(&error)).into())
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

fn snapshot_of(snapshot: MetadataSnapshot) -> Snapshot<Types> {
    let meta = SnapshotMeta {
        last_log_id: snapshot.mark.id,
        last_membership: snapshot.mark.members.clone(),
        snapshot_id: snapshot.id().file_name(),
    };
    Snapshot { meta, snapshot: Box::new(snapshot) }
}

impl RaftSnapshotBuilder<Types> for StateMachineAdapter {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>, Failed> {
        let this = self.clone();
        self.blocking(move |_| Ok(snapshot_of(this.state_machine.lock().take_snapshot()))).await
    }
}

impl RaftStateMachine<Types> for StateMachineAdapter {
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Members), Failed> {
        let state_machine = self.state_machine.lock();
        Ok((state_machine.mark().id, state_machine.mark().members.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<ApplyResult>, Failed>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        self.blocking(move |this| this.apply_all(&entries)).await
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<MetadataSnapshot>, Failed> {
        // Never called, because this crate receives a snapshot's chunks itself and hands openraft the whole snapshot.
        // Return a snapshot of the current state just to satisfy the trait.
        let this = self.clone();
        self.blocking(move |_| Ok(Box::new(this.state_machine.lock().take_snapshot()))).await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u64, Node>,
        mut snapshot: Box<MetadataSnapshot>,
    ) -> Result<(), Failed> {
        snapshot.mark.id = meta.last_log_id;
        snapshot.mark.members = meta.last_membership.clone();
        self.blocking(move |this| this.install(*snapshot)).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>, Failed> {
        Ok(self.state_machine.lock().latest_snapshot().map(snapshot_of))
    }
}
