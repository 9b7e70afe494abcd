//! The handle of one task.

use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::task::JoinError;

use super::erased;

/// Awaits the result of a task, like Tokio's `JoinHandle`. Dropping the handle lets the task run on.
#[derive(Debug)]
pub struct JoinHandle<T> {
    task: tokio::task::JoinHandle<erased::Output>,
    result: PhantomData<fn() -> T>,
}

impl<T> JoinHandle<T> {
    /// The result of `task` must be a `T`.
    pub(super) fn new(task: tokio::task::JoinHandle<erased::Output>) -> Self {
        Self { task, result: PhantomData }
    }

    /// Cancels the task at its next await point.
    pub fn abort(&self) {
        self.task.abort();
    }

    /// Returns true if the task has ended.
    pub fn is_finished(&self) -> bool {
        self.task.is_finished()
    }
}

impl<T: 'static> Future for JoinHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let joined = ready!(Pin::new(&mut self.task).poll(cx));
        Poll::Ready(joined.map(erased::restore))
    }
}
