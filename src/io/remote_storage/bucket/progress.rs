//! Tracks how a request's body is being sent, so that an upload times out only if it stops making progress.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use hyper::body::{Body, Frame, SizeHint};
use object_store::client::{HttpError, HttpRequestBody};

/// A request's body is handed to hyper in pieces of this size. hyper buffers 16 pieces, and takes more only when the
/// socket has accepted those. So each piece that it takes is a sign of progress.
const PIECE: usize = 16 << 10;

/// When the connection last took a piece of a request's body.
#[derive(Clone)]
pub(super) struct Progress(Arc<Mutex<Instant>>);

/// A body that reports its [`Progress`].
pub(super) struct WatchedBody {
    body: HttpRequestBody,
    /// What is left of the last frame of `body`.
    rest: Bytes,
    progress: Progress,
}

impl Progress {
    pub fn new() -> Self {
        Self(Arc::new(Mutex::new(monotonic())))
    }

    pub fn watch(&self, body: HttpRequestBody) -> WatchedBody {
        WatchedBody { body, rest: Bytes::new(), progress: self.clone() }
    }

    /// Waits for the response. Returns `None` if the request's body has stopped making progress for too long. The limit
    /// is `patience` plus the time spent sending so far, because on a slow link the last bytes take a while to leave
    /// the network buffers.
    pub async fn unless_stalled<T>(&self, patience: Duration, response: impl Future<Output = T>) -> Option<T> {
        let (start, mut response) = (monotonic(), pin!(response));
        loop {
            let moved = *self.0.lock();
            let deadline = moved.plus(patience.saturating_add(moved.duration_since(start)));
            match host::task::timeout_at(deadline, &mut response).await {
                Ok(response) => return Some(response),
                Err(_) if *self.0.lock() == moved => return None,
                Err(_) => {}
            }
        }
    }
}

impl Body for WatchedBody {
    type Data = Bytes;
    type Error = HttpError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, HttpError>>> {
        if self.rest.is_empty() {
            let Some(frame) = ready!(Pin::new(&mut self.body).poll_frame(context)) else { return Poll::Ready(None) };
            self.rest = frame?.into_data().unwrap_or_default();
        }
        *self.progress.0.lock() = monotonic();
        let len = self.rest.len().min(PIECE);
        Poll::Ready(Some(Ok(Frame::data(self.rest.split_to(len)))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.rest.len() as u64 + self.body.size_hint().lower())
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_upload_is_given_up_only_when_it_stands_still() {
        for (pieces_until_stall, expected) in [(100, Some(20 * PIECE)), (10, None)] {
            let progress = Progress::new();
            let mut body = progress.watch(vec![0; 20 * PIECE].into());
            let link = async {
                let mut sent = 0;
                for _ in 0..pieces_until_stall {
                    host::task::sleep(Duration::from_secs(9)).await;
                    let Some(frame) = body.frame().await else { return sent };
                    sent += frame.unwrap().into_data().unwrap().len();
                }
                std::future::pending().await
            };
            assert_eq!(progress.unless_stalled(Duration::from_secs(10), link).await, expected);
        }
    }
}
