//! Lets a *step*, one poll of a task, wait inside a call, as a thread does for a disk or a lock. Each step runs on its
//! own stack, which is suspended while the step waits. The step keeps its locks meanwhile, and the other tasks
//! continue.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::mem::ManuallyDrop;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};

/// As much as a thread of the runtime has. Only the pages that are touched take memory.
const STACK_BYTES: usize = 2 << 20;

/// What a step waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    Milliseconds(u64),
    /// A lock that another waiting step holds.
    Lock,
    /// The same lock as before: the step has done nothing since.
    SameLock,
}

/// The result of [`begin`] and [`Waiting::resume`].
pub(super) enum Progress<T> {
    Done(T),
    Waits(Wait, Waiting),
}

/// A step that is set aside. If it is dropped, its stack is leaked with all that it holds.
#[derive(Debug)]
pub(super) struct Waiting(u64);

type Step<T> = Coroutine<(), Wait, T>;

thread_local! {
    /// Suspends the running step; `None` between steps.
    static YIELDER: Cell<Option<NonNull<Yielder<(), Wait>>>> = const { Cell::new(None) };
    static FREE_STACKS: RefCell<Vec<DefaultStack>> = const { RefCell::new(Vec::new()) };
    /// The steps that wait. They are kept here because they cannot move to another thread, as a task may.
    static WAITING: RefCell<BTreeMap<u64, ManuallyDrop<Box<dyn Any>>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Calls `step`, until it returns or waits. It must not panic.
pub(super) fn begin<T: 'static>(step: impl FnOnce() -> T + 'static) -> Progress<T> {
    let stack = FREE_STACKS.with_borrow_mut(Vec::pop);
    let stack = stack.unwrap_or_else(|| DefaultStack::new(STACK_BYTES).expect("there is memory for a stack"));
    run(Step::with_stack(stack, |yielder, ()| {
        YIELDER.set(Some(NonNull::from(yielder)));
        step()
    }))
}

impl Waiting {
    /// Goes on with the step, whose result is a `T`.
    pub(super) fn resume<T: 'static>(self) -> Progress<T> {
        let step = WAITING.with_borrow_mut(|waiting| waiting.remove(&self.0)).expect("a world stays on its thread");
        run(*ManuallyDrop::into_inner(step).downcast().expect("a task resumes its own step"))
    }
}

fn run<T: 'static>(mut step: Step<T>) -> Progress<T> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let outer = YIELDER.take();
    let result = step.resume(());
    YIELDER.set(outer);
    match result {
        CoroutineResult::Return(output) => {
            FREE_STACKS.with_borrow_mut(|free| free.push(step.into_stack()));
            Progress::Done(output)
        }
        CoroutineResult::Yield(wait) => {
            let key = NEXT.fetch_add(1, Relaxed);
            WAITING.with_borrow_mut(|waiting| waiting.insert(key, ManuallyDrop::new(Box::new(step))));
            Progress::Waits(wait, Waiting(key))
        }
    }
}

/// Suspends the running step. Returns false at once if there is none, as in a destructor or an inspection.
pub(super) fn wait(wait: Wait) -> bool {
    let Some(yielder) = YIELDER.get() else { return false };
    // The thread-local state of the waiting step must not apply to the steps that run meanwhile.
    crate::fs::outside_only_cached(|| {
        crate::task::outside_cpu_bound(|| {
            #[allow(unsafe_code, reason = "no safe type can carry the yielder through the calls of a node")]
            // SAFETY: the yielder lives as long as its step. `YIELDER` is set only by the step that is running, and
            // `run` replaces it whenever that step returns or is suspended.
            unsafe { yielder.as_ref() }.suspend(wait);
        });
    });
    YIELDER.set(Some(yielder));
    true
}

/// Returns true while the calling code runs in a step.
pub(crate) fn is_in_step() -> bool {
    YIELDER.get().is_some()
}

/// Returns true if a step on this thread waits, and so may hold a lock.
pub(crate) fn is_any_waiting() -> bool {
    WAITING.try_with(|waiting| !waiting.borrow().is_empty()).unwrap_or(false)
}

/// Lets the running step wait for a time.
pub(crate) fn wait_ms(ms: u64) {
    if ms > 0 {
        wait(Wait::Milliseconds(ms));
    }
}

/// Suspends the running step (one poll of a task) until `try_lock` succeeds.
///
/// # Panics
/// No step is running, so nothing could ever release the lock.
pub(crate) fn wait_for_lock<G>(try_lock: impl Fn() -> Option<G>) -> G {
    let mut reason = Wait::Lock;
    loop {
        if let Some(guard) = try_lock() {
            return guard;
        }
        assert!(wait(reason), "a lock is held across a call to a disk, and is needed outside of any step");
        reason = Wait::SameLock;
    }
}
