//! Spreads blocking work on many items over several threads.

use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use parking_lot::Mutex;

use crate::system;

/// Calls `work` on every item, and returns the results in the order of the items. Uses up to `threads` threads,
/// including the calling thread. Threads take items one by one, so a slow item does not delay the others. If `work`
/// panics, this call panics too, after all threads have finished.
pub fn parallel<I, T, F>(name: &str, threads: NonZeroUsize, items: Vec<I>, work: F) -> Vec<T>
where
    I: Send,
    T: Send,
    F: Fn(I) -> T + Sync,
{
    let mut slots = Vec::with_capacity(items.len());
    for item in items {
        slots.push(Mutex::new(Slot { item: Some(item), result: None }));
    }
    for_each_index(name, threads, slots.len(), &|at| {
        let mut slot = slots[at].lock();
        slot.result = slot.item.take().map(&work);
    });
    let mut results = Vec::with_capacity(slots.len());
    for slot in slots {
        results.push(slot.into_inner().result.expect("each index was visited"));
    }
    results
}

struct Slot<I, T> {
    item: Option<I>,
    result: Option<T>,
}

/// Calls `work` once with each number below `count`.
fn for_each_index(name: &str, threads: NonZeroUsize, count: usize, work: &(dyn Fn(usize) + Sync)) {
    if_simulated!(process => process.shuffled(count).into_iter().for_each(work));
    let helpers = threads.get().min(count).saturating_sub(1);
    let next = AtomicUsize::new(0);
    let drain = || {
        loop {
            let at = next.fetch_add(1, Relaxed);
            if at >= count {
                return;
            }
            work(at);
        }
    };
    std::thread::scope(|scope| {
        // Ignore a thread that cannot be started: the others do its work.
        let start = |_| {
            let thread = std::thread::Builder::new().name(name.to_owned());
            thread.spawn_scoped(scope, system::inherit_call(drain)).ok()
        };
        let started: Vec<_> = (0..helpers).filter_map(start).collect();
        drain();
        for thread in started {
            if let Err(panic) = thread.join() {
                std::panic::resume_unwind(panic);
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parallel_results_keep_the_order_of_the_items() {
        let four = NonZeroUsize::new(4).unwrap();
        let squares = parallel("test", four, (0..1000u64).collect(), |n| n * n);
        assert_eq!(squares, (0..1000u64).map(|n| n * n).collect::<Vec<_>>());
        assert!(parallel("test", four, Vec::<u8>::new(), |n| n).is_empty());
        assert!(std::panic::catch_unwind(|| parallel("test", four, vec![1, 2], |n| assert_eq!(n, 1))).is_err());
    }
}
