//! The async runtime for openraft. It uses the `host` crate for tasks, timers and random numbers.

use std::convert::Infallible;
use std::time::Duration;

use host::{random, task};
use openraft::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot, TokioRuntime, TokioWatch};
use rand_core::TryRng;

use super::instant::Instant;

/// openraft's runtime. Only openraft's helpers for tests create a value of this type; a node has its own threads.
#[derive(Debug)]
pub(crate) struct Runtime(TokioRuntime);

impl AsyncRuntime for Runtime {
    type JoinError = task::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = task::JoinHandle<T>;
    type Sleep = task::Sleep;
    type Instant = Instant;
    type TimeoutError = task::Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = task::Timeout<T>;
    type ThreadLocalRng = NodeRng;
    // Reuse Tokio's channels, which work without a Tokio runtime.
    type Mpsc = TokioMpsc;
    type Watch = TokioWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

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

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        task::sleep_until(deadline.0)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        task::timeout(duration, future)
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

    fn new(threads: usize) -> Self {
        Self(TokioRuntime::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }
}

/// The node's random numbers, for openraft.
pub(crate) struct NodeRng;

impl TryRng for NodeRng {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(u32::from_le_bytes(random::bytes()))
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(u64::from_le_bytes(random::bytes()))
    }

    fn try_fill_bytes(&mut self, out: &mut [u8]) -> Result<(), Infallible> {
        random::fill(out);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use host::clock;
    use host::system::System;
    use model::Timestamp;
    use rand_core::Rng;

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
