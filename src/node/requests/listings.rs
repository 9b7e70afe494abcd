//! Queues for *listings*: responses whose size grows with the cluster, however small their requests are.
//!
//! Building such a response takes a *turn*, which is one of a few permits. Even with a turn, the work does not start
//! while too much memory is held by responses that clients have not read yet. So a thousand such requests need no more
//! memory than ten. Other long requests take no turn, so they do not queue behind listings.

use std::pin::pin;
use std::time::Duration;

use host::clock::monotonic;
use host::task::{cpu_bound, sleep, timeout};
use tokio::sync::Semaphore;
use wire::{EncodedResponse, ServeResult, Work};

use crate::FileSlice;

/// How long a request may keep its turn (its permit to build a long response). A request that takes longer is probably
/// waiting for a coordinator or another node. So it releases the permit for the next request, and continues without it.
const MAX_TURN: Duration = Duration::from_secs(1);
/// How long a request waits at most for unread responses to free memory, before it builds its own long response anyway.
/// Clients that do not read at all are disconnected well within this time, and clients that read slowly must not block
/// other requests for ever.
const MAX_MEMORY_WAIT_MS: u64 = 10_000;
const MEMORY_CHECK: Duration = Duration::from_millis(5);

/// A queue of listings.
pub(crate) struct Listings {
    turns: Semaphore,
}

impl Default for Listings {
    fn default() -> Self {
        Self { turns: Semaphore::new((host::task::processors() / 2).clamp(2, 4)) }
    }
}

impl Listings {
    /// Waits for a turn, and then builds a response. Later requests on the same connection wait for that response.
    pub(crate) async fn run(
        &self,
        is_memory_exhausted: impl Fn() -> bool,
        work: Work<'_, FileSlice>,
    ) -> ServeResult<FileSlice> {
        let turn = self.turns.acquire().await;
        let since = monotonic();
        while is_memory_exhausted() && since.elapsed_ms() < MAX_MEMORY_WAIT_MS {
            sleep(MEMORY_CHECK).await;
        }
        let mut building = pin!(cpu_bound(async {
            let mut response = work.await?;
            while let EncodedResponse::Later(later) = response {
                response = later.await;
            }
            Ok(response)
        }));
        if let Ok(response) = timeout(MAX_TURN, &mut building).await {
            return response;
        }
        drop(turn);
        building.await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use host::task::JoinSet;

    use super::*;

    /// Returns how many listings were in progress at once, if each takes `time`.
    async fn most_at_once(listings: usize, time: Duration) -> usize {
        let queue = Arc::new(Listings::default());
        let running = Arc::new(AtomicUsize::new(0));
        let most = Arc::new(AtomicUsize::new(0));
        let mut clients = JoinSet::new();
        for _ in 0..listings {
            let (queue, running, most) = (queue.clone(), running.clone(), most.clone());
            clients.spawn(async move {
                let work = pin!(async move {
                    most.fetch_max(running.fetch_add(1, Relaxed) + 1, Relaxed);
                    Ok(EncodedResponse::Later(Box::pin(async move {
                        sleep(time).await;
                        running.fetch_sub(1, Relaxed);
                        EncodedResponse::Nothing
                    })))
                });
                assert!(matches!(queue.run(|| false, work).await, Ok(EncodedResponse::Nothing)));
            });
        }
        while let Some(client) = clients.join_next().await {
            client.unwrap();
        }
        most.load(Relaxed)
    }

    #[tokio::test(start_paused = true)]
    async fn a_few_are_built_at_a_time_and_stuck_ones_stop_no_other() {
        let few = most_at_once(60, MAX_TURN / 10).await;
        assert!(few <= 4, "{few}");
        assert_eq!(most_at_once(600, MAX_TURN / 10).await, few);
        assert_eq!(most_at_once(60, MAX_TURN * 100).await, 60);
    }

    #[tokio::test(start_paused = true)]
    async fn none_is_begun_while_the_memory_is_exhausted_unless_that_lasts() {
        for (exhausted_ms, expected_ms) in [(0, 0), (3_000, 3_000), (u64::MAX, MAX_MEMORY_WAIT_MS)] {
            let since = monotonic();
            let work = pin!(async { Ok(EncodedResponse::Nothing) });
            assert!(Listings::default().run(|| since.elapsed_ms() < exhausted_ms, work).await.is_ok());
            assert!((expected_ms..expected_ms + 20).contains(&since.elapsed_ms()));
        }
    }
}
