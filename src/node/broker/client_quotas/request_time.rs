//! Measures the time spent on a request, for `request_percentage`.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;
use std::time::Duration;

use requests::FileSlice;
use wire::{Context, EncodedResponse, ServeResult};

use super::{QuotaManagers, is_of_broker};

/// The time spent on a request so far. The time is charged to the client on drop.
pub struct RequestTimer {
    managers: Arc<QuotaManagers>,
    context: Context,
    spent: Duration,
}

impl RequestTimer {
    /// Starts to measure a request. Returns `None` if no client has a `request_percentage` quota, or if this is a
    /// request that only brokers send.
    pub fn start(managers: &Arc<QuotaManagers>, context: &Context) -> Option<Self> {
        let is_measured = managers.request.is_enabled() && !is_of_broker(context);
        is_measured.then(|| {
            context.session().is_follower.store(false, Relaxed);
            Self { managers: managers.clone(), context: context.clone(), spent: Duration::ZERO }
        })
    }

    /// Calls `poll`. If there is a timer, adds the duration of the call to it.
    pub fn poll<T>(timer: &mut Option<Self>, poll: impl FnOnce() -> Poll<T>) -> Poll<T> {
        let Some(timer) = timer else { return poll() };
        let started = host::clock::monotonic();
        let polled = poll();
        timer.spent += host::clock::monotonic().duration_since(started);
        polled
    }

    /// Charges the time. If the response is delayed, hands the timer to the response's future, so that polling
    /// that future is measured too. Requests from followers and requests without a response are not charged.
    pub fn finish(timer: Option<Self>, outcome: ServeResult<FileSlice>) -> ServeResult<FileSlice> {
        let Some(mut timer) = timer else { return outcome };
        let has_response = match &outcome {
            Ok(EncodedResponse::Nothing) => false,
            Ok(EncodedResponse::Throttled(chunks, _)) => !chunks.is_empty(),
            _ => true,
        };
        if !has_response || timer.context.session().is_follower.load(Relaxed) {
            timer.spent = Duration::ZERO;
            return outcome;
        }
        timer.charge();
        match outcome {
            Ok(EncodedResponse::Later(mut later)) => Ok(EncodedResponse::Later(Box::pin(async move {
                let mut timer = Some(timer);
                std::future::poll_fn(|cx| Self::poll(&mut timer, || later.as_mut().poll(cx))).await
            }))),
            outcome => outcome,
        }
    }

    fn charge(&mut self) {
        let spent = std::mem::take(&mut self.spent);
        if !spent.is_zero() {
            self.managers.request.record(&self.context, spent.as_secs_f64() * 100.0);
        }
    }
}

impl Drop for RequestTimer {
    fn drop(&mut self) {
        self.charge();
    }
}
