//! The two runtimes of a node. Clients can keep the threads of the *data plane* busy indefinitely. So the work that
//! keeps a node in its cluster runs on the *control plane*, which has its own threads, timers and poller.
//!
//! A task, socket or timer belongs to the plane on which it is created. The control plane must not use a connection
//! that was opened on the data plane.

use std::future::poll_fn;
use std::io;
use std::num::NonZeroUsize;
use std::pin::pin;
use std::sync::OnceLock;

use tokio::runtime::Handle;

use super::cpu_bound::max_computations;
use super::thread_limit::affordable_workers;
use super::watchdog::{Plane, Runtime};
use super::{MAX_WORKERS, Turns, processors};

/// The number of extra threads that can take over the tasks of a blocked worker. They are for the few blocking calls
/// that bypass the limit on concurrent calls per disk ([`Turns`]). On the control plane, they are also for long
/// computations.
const OTHERS: usize = 8;
const MAX_WAITING: usize = 1024;
/// The control plane has a second worker, so that a TLS handshake or a large message does not delay heartbeats.
const CONTROL_WORKERS: usize = 2;

/// Not set in tools, tests and simulations, which have one runtime for everything.
static HANDLES: OnceLock<Handles> = OnceLock::new();

struct Handles {
    data: Handle,
    control: Handle,
}

/// The runtimes of the node of this process.
#[derive(Debug)]
pub struct NodeRuntime {
    data: Runtime,
    _control: Runtime,
}

impl NodeRuntime {
    /// Starts both runtimes. The data plane, which serves clients, has one worker per processor. It has fewer if
    /// `max_workers` or the operating system's limit on threads requires that. It starts more threads on demand, up to
    /// a fixed maximum, so that the reads and writes of all `disks` disks can wait at once.
    pub fn new(disks: usize, max_workers: Option<NonZeroUsize>) -> io::Result<Self> {
        let wanted = processors().min(max_workers.map_or(usize::MAX, NonZeroUsize::get));
        if let Some(max) = NonZeroUsize::new(affordable_workers(wanted)?) {
            MAX_WORKERS.get_or_init(|| max);
        }
        let waiting = disks * 2 * Turns::per_disk() + max_computations() + OTHERS;
        let data = Runtime::new(Plane::Data, processors(), waiting.min(MAX_WAITING))?;
        let control = Runtime::new(Plane::Control, CONTROL_WORKERS, OTHERS)?;
        let handles = Handles { data: data.handle().clone(), control: control.handle().clone() };
        HANDLES.set(handles).map_err(|_| io::Error::other("this process has had a node already"))?;
        Ok(Self { data, _control: control })
    }

    /// Runs a future on the calling thread, as part of the runtime that serves clients. The calling thread is not a
    /// worker, so no other thread takes over if the future blocks.
    pub fn block_on<F: Future>(&self, future: F) -> F::Output {
        self.data.handle().block_on(future)
    }
}

/// Awaits a future so that the tasks, sockets and timers that it creates belong to the control plane. The future itself
/// is still polled by the caller's thread.
pub async fn on_control_plane<F: Future>(future: F) -> F::Output {
    within(HANDLES.get().map(|handles| &handles.control), future).await
}

/// As [`on_control_plane`], for the data plane.
pub async fn on_data_plane<F: Future>(future: F) -> F::Output {
    within(HANDLES.get().map(|handles| &handles.data), future).await
}

async fn within<F: Future>(runtime: Option<&Handle>, future: F) -> F::Output {
    let mut future = pin!(future);
    poll_fn(|cx| {
        let _entered = runtime.map(Handle::enter);
        future.as_mut().poll(cx)
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Barrier, mpsc};
    use std::time::Duration;

    use super::super::{cpu_bound, sleep, spawn};
    use super::*;

    /// Tests may share a process, so this one leaves [`HANDLES`] alone.
    #[test]
    fn the_control_plane_goes_on_while_clients_hold_every_worker_and_permit() {
        let data = Runtime::new(Plane::Data, 1, processors() + 2).unwrap();
        let control = Runtime::new(Plane::Control, 1, 2).unwrap();
        let permits = processors().div_ceil(2);
        let end = Arc::new(Barrier::new(permits + 2));
        let (begin, begun) = mpsc::channel();
        let (beat, beaten) = mpsc::channel();
        data.handle().block_on(async {
            for is_long in std::iter::repeat_n(true, permits).chain([false]) {
                let (begin, end) = (begin.clone(), end.clone());
                let work = async move { begin.send(()).map(|()| end.wait()).is_ok() };
                spawn(async move { if is_long { cpu_bound(work).await } else { work.await } });
                begun.recv().unwrap();
            }
            let heartbeat = async move {
                sleep(Duration::from_millis(1)).await;
                cpu_bound(async { beat.send(()) }).await
            };
            within(Some(control.handle()), async { drop(spawn(heartbeat)) }).await;
        });
        let has_beaten = beaten.recv_timeout(Duration::from_secs(60));
        end.wait();
        assert_eq!(has_beaten, Ok(()));
    }
}
