//! The async runtime for openraft. It uses the `host` crate for tasks, timers and random numbers. It also disables
//! openraft's own message timeouts.
//!
//! With those timeouts, openraft would wait only one heartbeat interval for a response, even to a very large message.
//! Instead, [`super::Peers`] chooses a timeout for each message, based on its size and the link that carries it.

use std::time::Duration;

use host::{random, task};
use openraft::{AsyncRuntime, OptionalSend, TokioRuntime};
use rand_core::RngCore;

use super::instant::Instant;

/// Timeouts shorter than this are assumed to be openraft's message timeouts, and are disabled.
const MIN_OTHER_TIMEOUT: Duration = Duration::from_secs(1);
/// The duration that stands in for a disabled timeout. It is longer than any timeout that [`super::Peers`] sets.
const NEVER: Duration = Duration::from_secs(24 * 60 * 60);

/// The interval of openraft's ticks. It can be long, because the ticks have almost no work: openraft's own elections
/// and heartbeats are turned off, and a leader never removes itself.
const TICK: Duration = Duration::from_secs(2);

/// openraft's runtime.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Runtime;

impl AsyncRuntime for Runtime {
    type JoinError = task::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = task::JoinHandle<T>;
    type Sleep = task::Sleep;
    type Instant = Instant;
    type TimeoutError = task::Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = task::Timeout<T>;
    type ThreadLocalRng = NodeRng;
    // Reuse Tokio's channels, which work without a Tokio runtime.
    type OneshotSender<T: OptionalSend> = <TokioRuntime as AsyncRuntime>::OneshotSender<T>;
    type OneshotReceiver<T: OptionalSend> = <TokioRuntime as AsyncRuntime>::OneshotReceiver<T>;
    type OneshotReceiverError = <TokioRuntime as AsyncRuntime>::OneshotReceiverError;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        task::spawn(future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        task::sleep(duration)
    }

    /// Ignores the deadline and sleeps for about `TICK`. openraft calls this only to wait between its ticks.
    fn sleep_until(_: Self::Instant) -> Self::Sleep {
        task::sleep_about(TICK)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        task::timeout(if duration < MIN_OTHER_TIMEOUT { NEVER } else { duration }, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F> {
        task::timeout(deadline - <Instant as openraft::Instant>::now(), future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        join_error.is_panic()
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        NodeRng
    }

    fn oneshot<T: OptionalSend>() -> (Self::OneshotSender<T>, Self::OneshotReceiver<T>) {
        TokioRuntime::oneshot()
    }
}

/// The node's random numbers, for openraft.
pub(crate) struct NodeRng;

impl RngCore for NodeRng {
    fn next_u32(&mut self) -> u32 {
        u32::from_le_bytes(random::bytes())
    }

    fn next_u64(&mut self) -> u64 {
        u64::from_le_bytes(random::bytes())
    }

    fn fill_bytes(&mut self, out: &mut [u8]) {
        random::fill(out);
    }

    fn try_fill_bytes(&mut self, out: &mut [u8]) -> Result<(), rand_core::Error> {
        random::fill(out);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use host::clock;
    use host::system::System;
    use model::Timestamp;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn openraft_uses_the_clock_and_the_random_numbers_of_its_node() {
        let start = Timestamp(1_900_000_000_000);
        let read = || (clock::now(), Runtime::thread_rng().next_u64());
        let task =
            || System::simulated(7, start).run(async move { Runtime::spawn(async move { read() }).await.unwrap() });
        let (first, again) = (task().await, task().await);
        assert_eq!((first.0, first), (start, again));
        assert_ne!(first.1, Runtime::thread_rng().next_u64());
    }
}
