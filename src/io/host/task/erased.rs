//! Hides the types of futures, closures and their results from tokio, whose task code is compiled again for each type
//! that it sees. The generic functions of [`super`] only wrap their arguments, and call code that is compiled once.

use std::any::Any;
use std::pin::Pin;
use std::task::{Context, Poll};

use pin_project_lite::pin_project;

use super::BoxFuture;

/// The result of any task. A result of size zero needs no allocation.
pub(super) type Output = Box<dyn Any + Send>;

/// The future of any task.
pub(super) type Task = BoxFuture<'static, Output>;

/// Any blocking call.
pub(super) type Call = Box<dyn FnOnce() -> Output + Send>;

pub(super) fn task(future: impl Future<Output: Send + 'static> + Send + 'static) -> Task {
    Box::pin(BoxingOutput { future })
}

pub(super) fn call<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> Call {
    Box::new(move || Box::new(call()))
}

/// Returns the result of a [`task`] or a [`call`] whose result has the type `T`.
pub(super) fn restore<T: 'static>(output: Output) -> T {
    match output.downcast() {
        Ok(result) => *result,
        Err(_) => unreachable!("a handle has the result type of its task"),
    }
}

/// Passes `call` to `wrapper`, which must call it, and returns its result.
pub(super) fn call_within<T>(wrapper: impl FnOnce(&mut dyn FnMut()), call: impl FnOnce() -> T) -> T {
    let mut call = Some(call);
    let mut result = None;
    wrapper(&mut || {
        if let Some(call) = call.take() {
            result = Some(call());
        }
    });
    result.expect("the wrapper makes the call")
}

pin_project! {
    /// Boxes the output of a future. An `async` block could do the same, but would reserve memory for the future twice.
    struct BoxingOutput<F> {
        #[pin]
        future: F,
    }
}

impl<F: Future<Output: Send + 'static>> Future for BoxingOutput<F> {
    type Output = Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Output> {
        match self.project().future.poll(cx) {
            Poll::Ready(result) => Poll::Ready(Box::new(result)),
            Poll::Pending => Poll::Pending,
        }
    }
}
