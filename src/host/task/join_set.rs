//! Sets of tasks.

use tokio::task::{AbortHandle, JoinError};

use super::BoxFuture;
use crate::system;

/// A set of tasks that are joined in the order in which they end. Like Tokio's `JoinSet`, except that its tasks inherit
/// the caller's [`System`](system::System). Dropping the set aborts the tasks.
#[derive(Debug)]
#[allow(clippy::disallowed_types, reason = "this wrapper replaces the disallowed type")]
pub struct JoinSet<T>(tokio::task::JoinSet<T>);

impl<T> Default for JoinSet<T> {
    fn default() -> Self {
        Self(Default::default())
    }
}

impl<T: 'static> JoinSet<T> {
    /// Returns an empty set.
    pub fn new() -> Self {
        Self::default()
    }

    /// Starts a task.
    pub fn spawn<F>(&mut self, future: F) -> AbortHandle
    where
        F: Future<Output = T> + Send + 'static,
        T: Send,
    {
        let future: BoxFuture<'static, T> = Box::pin(future);
        #[cfg(feature = "simulation")]
        let future = crate::simulation::scheduled(future);
        self.0.spawn(system::inherit(future))
    }

    /// Returns the number of tasks that have not been joined yet.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns true if all tasks have been joined.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Waits for the next result; `None` if the set is empty. Cancel-safe.
    pub async fn join_next(&mut self) -> Option<Result<T, JoinError>> {
        self.0.join_next().await
    }

    /// Returns the next result if a task has ended.
    pub fn try_join_next(&mut self) -> Option<Result<T, JoinError>> {
        self.0.try_join_next()
    }

    /// Waits for all tasks, and returns their results in the order in which they ended. Panics if a task panicked.
    pub async fn join_all(self) -> Vec<T> {
        self.0.join_all().await
    }

    /// Aborts all tasks and waits until they have ended.
    pub async fn shutdown(&mut self) {
        self.0.shutdown().await;
    }
}
