//! One run of a program on a machine.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use std::{fmt, io};

use parking_lot::Mutex;

use super::world::Core;
use super::{Files, Machine};
use crate::process::Usage;
use crate::task::BoxFuture;
use crate::{clock, system, task};

pub(crate) struct Process {
    pub(crate) machine: Machine,
    pub(super) id: u64,
    /// True for [`Machine::inspect`], which no fault affects.
    pub(super) is_inspector: bool,
    is_alive: AtomicBool,
    pub(super) open_files: AtomicUsize,
    /// The values of [`PerProcess`](system::PerProcess) statics, by their address.
    statics: Mutex<BTreeMap<usize, Arc<dyn Any + Send + Sync>>>,
}

/// Returns the simulated process that the calling code belongs to.
pub(crate) fn process() -> Option<Arc<Process>> {
    system::current(|system| system.process.clone())
}

/// Records a panic in the simulation that the caller runs in. If the caller's process has already crashed, and the task
/// is only finishing its last poll, the panic is ignored.
pub(crate) fn note_panic(message: &str) {
    if let Some(process) = process().filter(|process| process.is_alive()) {
        let core = process.core();
        core.panics.lock().push(format!("{} at {} ms: {message}", process.machine.name(), core.now()));
    }
}

impl Process {
    pub(super) fn new(machine: Machine, is_inspector: bool) -> Arc<Self> {
        let id = machine.core().next_process.fetch_add(1, Relaxed);
        let (is_alive, open_files, statics) = (AtomicBool::new(true), AtomicUsize::new(0), Mutex::default());
        Arc::new(Self { machine, id, is_inspector, is_alive, open_files, statics })
    }

    pub(super) fn core(&self) -> &Core {
        self.machine.core()
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.is_alive.load(Relaxed)
    }

    /// Fails once the process is dead. A dead process still runs its destructors, and its tasks finish their current
    /// polls. This check keeps that code from having any effect.
    pub(super) fn check_alive(&self) -> io::Result<()> {
        if self.is_alive() { Ok(()) } else { Err(io::Error::other("the simulated process is dead")) }
    }

    pub(super) fn die(&self) {
        self.is_alive.store(false, Relaxed);
        self.core().scheduler.lock().reap(self.id);
    }

    pub(crate) fn files(self: Arc<Self>) -> Files {
        Files(self)
    }

    pub(crate) fn open_files(&self) -> usize {
        self.open_files.load(Relaxed)
    }

    /// Returns this process's value of the static at an address.
    pub(crate) fn value_of<T: Send + Sync + 'static>(&self, address: usize, make: fn() -> T) -> Arc<T> {
        let known = self.statics.lock().get(&address).cloned();
        known.and_then(|value| value.downcast().ok()).unwrap_or_else(|| {
            let value = Arc::new(make());
            self.statics.lock().insert(address, value.clone());
            value
        })
    }

    /// Returns a task that simulates a blocking call: it makes the call after a random delay.
    pub(crate) fn blocking<T: 'static>(&self, call: Box<dyn FnOnce() -> T + Send>) -> BoxFuture<'static, T> {
        let delay = self.machine.timing().blocking;
        let ms = self.core().dice.lock().delay(delay);
        Box::pin(async move {
            if ms > 0 {
                task::sleep(Duration::from_millis(ms)).await;
            }
            call()
        })
    }

    /// Returns the numbers below `count` in a drawn order.
    pub(crate) fn shuffled(&self, count: usize) -> Vec<usize> {
        let mut numbers: Vec<usize> = (0..count).collect();
        self.core().dice.lock().shuffle(&mut numbers);
        numbers
    }

    pub(crate) fn usage(&self) -> Usage {
        Usage {
            cpu: Duration::ZERO,
            resident_bytes: None,
            virtual_bytes: None,
            open_files: Some(self.open_files() as u64),
            max_open_files: self.machine.max_open_files(),
            started: clock::now().plus_ms(-clock::uptime().0),
            disk_read_bytes: None,
            disk_write_bytes: None,
        }
    }
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a process on {}", self.machine.name())
    }
}
