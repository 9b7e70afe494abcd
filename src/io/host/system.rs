//! A node's source of time and random numbers: the operating system, or a simulated [`System`].
//!
//! In production, a node uses the operating system's clocks and random numbers. A simulation runs several nodes in
//! one process, each on a [`System`] of its own. Tasks and threads started through [`crate::task`] inherit their
//! parent's `System`, so [`crate::clock`] and [`crate::random`] need no `System` argument.

#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::cell::RefCell;
use std::mem;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use model::Timestamp;
use pin_project_lite::pin_project;

use crate::clock::Clocks;
use crate::random::Source;

/// The simulated clocks and random numbers of one node. Clones share them.
#[derive(Clone, Debug)]
pub struct System(Arc<Parts>);

/// The clocks and the random source of a real or simulated system.
#[derive(Debug)]
pub(crate) struct Parts {
    pub(crate) clocks: Clocks,
    pub(crate) random: Source,
    /// Set if sockets, files and the order of tasks are simulated too.
    #[cfg(feature = "simulation")]
    pub(crate) process: Option<Arc<crate::simulation::Process>>,
}

/// The operating system's clocks and random numbers, for everything that does not run on a simulated system.
static OPERATING_SYSTEM: Parts = Parts::new(Clocks::real(), Source::OperatingSystem);

impl Parts {
    const fn new(clocks: Clocks, random: Source) -> Self {
        Self {
            clocks,
            random,
            #[cfg(feature = "simulation")]
            process: None,
        }
    }
}

thread_local! {
    /// The simulated system of the task or function that is running on this thread.
    static CURRENT: RefCell<Option<System>> = const { RefCell::new(None) };
}

impl System {
    /// Returns a system whose random numbers are determined by `seed`. The first read of its wall clock returns
    /// `wall_clock`. From then on, that clock advances only when tokio's clock does.
    pub fn simulated(seed: u64, wall_clock: Timestamp) -> Self {
        Self(Arc::new(Parts::new(Clocks::simulated(wall_clock), Source::seeded(seed))))
    }

    /// Returns the system of a process that starts now.
    #[cfg(feature = "simulation")]
    pub(crate) fn of_process(process: Arc<crate::simulation::Process>, seed: u64, wall_clock: Timestamp) -> Self {
        let clocks = Clocks::simulated(wall_clock);
        // A simulated clock starts when it is first used.
        clocks.set_wall(wall_clock);
        Self(Arc::new(Parts { clocks, random: Source::seeded(seed), process: Some(process) }))
    }

    /// Calls a function on this system.
    #[cfg(feature = "simulation")]
    pub(crate) fn call<T>(&self, call: impl FnOnce() -> T) -> T {
        let mut system = Some(self.clone());
        let _entered = Entered::new(&mut system);
        call()
    }

    /// Sets the wall clock, as an administrator or NTP does.
    pub fn set_wall_clock(&self, time: Timestamp) {
        self.0.clocks.set_wall(time);
    }

    /// Runs a future, and everything that it starts, on this system. Use this for every call to a simulated node.
    /// Without it, the call uses the caller's clocks and random numbers.
    pub fn run<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        OnSystem { system: Some(self.clone()), future: Some(future) }
    }
}

/// A static that is created on first use, with a separate value for each simulated process. Use it for every static
/// that changes or that depends on the machine, so that simulated nodes cannot affect each other.
#[derive(Debug)]
pub struct PerProcess<T> {
    real: OnceLock<Arc<T>>,
    make: fn() -> T,
}

impl<T: Send + Sync + 'static> PerProcess<T> {
    /// Creates the static.
    pub const fn new(make: fn() -> T) -> Self {
        Self { real: OnceLock::new(), make }
    }

    /// Returns the value that belongs to the caller's process. Outside a simulation the `Arc` is borrowed, not cloned,
    /// so threads do not contend for its reference count.
    pub fn get(&'static self) -> Cow<'static, Arc<T>> {
        if_simulated!(process => Cow::Owned(process.value_of(std::ptr::from_ref(self).addr(), self.make)));
        Cow::Borrowed(self.real.get_or_init(|| Arc::new((self.make)())))
    }
}

/// Calls `read` with the system that the current task or function runs on.
pub(crate) fn current<T>(mut read: impl FnMut(&Parts) -> T) -> T {
    let simulated = CURRENT.try_with(|current| current.borrow().as_ref().map(|system| read(&system.0)));
    // Use the operating system if there is no simulated one, or if the thread is exiting and `CURRENT` is destroyed.
    simulated.ok().flatten().unwrap_or_else(|| read(&OPERATING_SYSTEM))
}

/// Binds `future` to the current system. The future runs on that system, no matter which thread polls it.
pub(crate) fn inherit<F: Future>(future: F) -> OnSystem<F> {
    OnSystem { system: caller(), future: Some(future) }
}

/// Binds `call` to the current system. The function runs on that system, no matter which thread calls it.
pub(crate) fn inherit_call<T>(call: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let mut system = caller();
    move || {
        let _entered = Entered::new(&mut system);
        call()
    }
}

fn caller() -> Option<System> {
    CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
}

pin_project! {
    /// A future with the system that it runs on.
    pub(crate) struct OnSystem<F> {
        system: Option<System>,
        // `None` only during `drop`.
        #[pin]
        future: Option<F>,
    }

    impl<F> PinnedDrop for OnSystem<F> {
        fn drop(this: Pin<&mut Self>) {
            let mut this = this.project();
            let _entered = Entered::new(this.system);
            this.future.set(None);
        }
    }
}

impl<F: Future> Future for OnSystem<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let _entered = Entered::new(this.system);
        this.future.as_pin_mut().map_or(Poll::Pending, |future| future.poll(cx))
    }
}

/// A guard that replaces this thread's current system. Dropping the guard restores the previous system, even during a
/// panic. The guard moves the `Arc` instead of cloning it, to avoid contention on the reference count.
struct Entered<'a>(&'a mut Option<System>);

impl<'a> Entered<'a> {
    fn new(system: &'a mut Option<System>) -> Self {
        let mut entered = Self(system);
        entered.exchange();
        entered
    }
}

impl Entered<'_> {
    fn exchange(&mut self) {
        // Ignore the error: `try_with` fails only during thread exit, when no more tasks run on the thread.
        let _ = CURRENT.try_with(|current| mem::swap(&mut *current.borrow_mut(), self.0));
    }
}

impl Drop for Entered<'_> {
    fn drop(&mut self) {
        self.exchange();
    }
}
