//! Keeps segment files open between uses, within the process's limit on open files. So a broker can have more
//! partitions than file descriptors.
//!
//! This cache may use a third of the limit. Fetch responses also keep files open, until they are sent. All open files
//! together may use half of the limit, so the cache shrinks to make room for the responses.
//!
//! The other half is for sockets, and for files that are open only briefly. If sockets take more than that, the cache
//! shrinks further. Clients' connections never get the last descriptors: see [`Reserved`](host::limits::Reserved).

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use host::fs::File;
use host::sync::Mutex;
use host::system::PerProcess;

/// If a file fails to open, up to this many cached files are closed, with a retry after each.
const RETRIES: usize = 32;

/// The limit on open files when the first log was used. A node has raised it by then.
static LIMIT: PerProcess<usize> = PerProcess::new(|| usize::try_from(host::limits::open_files()).unwrap_or(usize::MAX));
/// The cache entries with an open file, in the order in which they will be evicted. The queue may also have entries
/// whose file was closed, or that were dropped.
static QUEUE: PerProcess<Mutex<VecDeque<Weak<Slot>>>> = PerProcess::new(Mutex::default);

/// Returns true if a read should be copied to memory, so that it does not hold its file.
pub fn are_files_scarce() -> bool {
    let limit = **LIMIT.get();
    File::open_count() > limit / 2 || File::has_reached_reserve(limit)
}

/// A file that is opened on demand, and that the cache may close at any time. Callers that still hold the file can go
/// on using it.
#[derive(Debug, Default)]
pub(super) struct CachedFile(Arc<Slot>);

#[derive(Debug, Default)]
struct Slot {
    state: Mutex<State>,
    /// True if the file was used since it was last considered for eviction.
    was_used: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    file: Option<Arc<File>>,
    is_queued: bool,
}

impl CachedFile {
    /// Returns the file if it is open.
    pub(super) fn get(&self) -> Option<Arc<File>> {
        self.0.state.lock().file.clone()
    }

    /// Returns the file, and keeps it open. That may close the file of another segment.
    pub(super) fn get_or_open(&self, open: impl Fn() -> io::Result<Arc<File>>) -> io::Result<Arc<File>> {
        let mut state = self.0.state.lock();
        if let Some(file) = &state.file {
            self.0.was_used.store(true, Relaxed);
            return Ok(file.clone());
        }
        while are_files_scarce() && close_one() {}
        let mut retries = 0..RETRIES;
        let file = loop {
            match open() {
                // Sockets may have taken more than their half.
                Err(error) if error.kind() != io::ErrorKind::NotFound && retries.next().is_some() && close_one() => {}
                opened => break state.file.insert(opened?).clone(),
            }
        };
        if !std::mem::replace(&mut state.is_queued, true) {
            drop(state);
            let evicted = enqueue(&mut QUEUE.get().lock(), &self.0, (**LIMIT.get() / 3).max(1));
            // Close it only now that the queue is unlocked.
            drop(evicted);
        }
        Ok(file)
    }

    pub(super) fn close(&self) {
        self.0.state.lock().file = None;
    }
}

/// Takes a slot out of the queue, and closes its file. Returns false if there is none to take.
fn close_one() -> bool {
    let queue = QUEUE.get();
    let mut queue = queue.lock();
    let before = queue.len();
    let (evicted, after) = (evict(&mut queue), queue.len());
    drop(queue);
    drop(evicted);
    after < before
}

/// Adds a cache entry to the queue. If the queue is full, evicts an entry that was not used lately, and returns that
/// entry's file for the caller to close.
fn enqueue(queue: &mut VecDeque<Weak<Slot>>, new: &Arc<Slot>, capacity: usize) -> Option<Arc<File>> {
    // Purge dropped slots only when the queue would grow, to amortize the cost.
    if queue.len() == queue.capacity() {
        queue.retain(|slot| slot.strong_count() > 0);
        queue.reserve(queue.len());
    }
    let evicted = if queue.len() < capacity { None } else { evict(queue) };
    queue.push_back(Arc::downgrade(new));
    evicted
}

fn evict(queue: &mut VecDeque<Weak<Slot>>) -> Option<Arc<File>> {
    /// The search passes over slots that were used recently. After this many, it evicts even such a slot.
    const PASSED_OVER: usize = 16;
    for passed in 0..2 * PASSED_OVER {
        let slot = queue.pop_front()?.upgrade()?;
        // Do not wait for a slot's lock: its holder may be waiting for a disk.
        if (passed >= PASSED_OVER || !slot.was_used.swap(false, Relaxed))
            && let Some(mut state) = slot.state.try_lock()
        {
            return std::mem::take(&mut *state).file;
        }
        queue.push_back(Arc::downgrade(&slot));
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_in_use_stays_open_while_others_come_and_go() {
        let mut queue = VecDeque::new();
        let mut open = || {
            let state = State { file: Some(Arc::new(File::open_read("/dev/null").unwrap())), is_queued: true };
            let slot = Arc::new(Slot { state: state.into(), was_used: false.into() });
            enqueue(&mut queue, &slot, 3);
            CachedFile(slot)
        };
        let (busy, mut others) = (open(), Vec::new());
        for _ in 0..10 {
            busy.get_or_open(|| panic!("the file should still be open")).unwrap();
            others.push(open());
        }
        let is_open: Vec<bool> = others.iter().map(|file| file.get().is_some()).collect();
        assert_eq!(is_open, [[false; 8].as_slice(), &[true; 2]].concat());
    }
}
