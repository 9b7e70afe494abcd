//! Sets of tasks.

use std::future::poll_fn;
use std::marker::PhantomData;
use std::task::{Context, Poll};

use tokio::task::{AbortHandle, JoinError};

use super::{erased, on_callers_system};

/// A set of tasks that are joined in the order in which they end. Like Tokio's `JoinSet`, except that its tasks inherit
/// the caller's [`System`](crate::system::System). Dropping the set aborts the tasks.
#[derive(Debug)]
pub struct JoinSet<T> {
    tasks: Tasks,
    result: PhantomData<fn() -> T>,
}

#[allow(clippy::disallowed_types, reason = "this wrapper replaces the disallowed type")]
type Tasks = tokio::task::JoinSet<erased::Output>;

impl<T> Default for JoinSet<T> {
    fn default() -> Self {
        Self { tasks: Tasks::new(), result: PhantomData }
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
        spawn_in(&mut self.tasks, erased::task(future))
    }

    /// Returns the number of tasks that have not been joined yet.
    pub fn len(&self) -> usize {
        self.tasks.len()
    }

    /// Returns true if all tasks have been joined.
    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Waits for the next result; `None` if the set is empty. Cancel-safe.
    pub async fn join_next(&mut self) -> Option<Result<T, JoinError>> {
        let joined = poll_fn(|cx| poll_next(&mut self.tasks, cx)).await?;
        Some(joined.map(erased::restore))
    }

    /// Returns the next result if a task has ended.
    pub fn try_join_next(&mut self) -> Option<Result<T, JoinError>> {
        Some(self.tasks.try_join_next()?.map(erased::restore))
    }

    /// Waits for all tasks, and returns their results in the order in which they ended. Panics if a task panicked.
    pub async fn join_all(self) -> Vec<T> {
        self.tasks.join_all().await.into_iter().map(erased::restore).collect()
    }

    /// Aborts all tasks and waits until they have ended.
    pub async fn shutdown(&mut self) {
        self.tasks.shutdown().await;
    }
}

fn spawn_in(tasks: &mut Tasks, task: erased::Task) -> AbortHandle {
    tasks.spawn(on_callers_system(task))
}

fn poll_next(tasks: &mut Tasks, cx: &mut Context<'_>) -> Poll<Option<Result<erased::Output, JoinError>>> {
    tasks.poll_join_next(cx)
}
