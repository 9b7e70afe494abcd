//! A simulated computer, and the faults that can happen to it.

use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use model::Timestamp;
use parking_lot::{Mutex, MutexGuard};

use super::dice::{Delay, Dice};
use super::disk::{Disk, DiskFaults};
use super::dns::DnsFaults;
use super::file_system::{FileSystem, Image};
use super::network::ip_of;
use super::world::Core;
use super::{OPEN_FILES, Process};
use crate::system::System;
use crate::task::{self, JoinHandle};

/// The wall clock of every machine when its world is created: 2027-01-15.
const CREATION: Timestamp = Timestamp(1_800_000_000_000);

/// How long things take on a machine.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Timing {
    /// From sending bytes to their arrival. A connection keeps its bytes in order.
    pub network: Delay,
    /// From [`task::blocking`] or [`task::background`] to the start of the call.
    pub blocking: Delay,
    /// The minimum delay between two polls of a task. It simulates a thread that the operating system has preempted.
    pub task: Delay,
    /// The probability that a socket accepts only a part of a write. That part then arrives separately.
    pub split_writes: f64,
    /// The most bytes that this machine may have sent on a connection, and that the peer has not read.
    pub window_bytes: usize,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            network: Delay::up_to(2),
            blocking: Delay::up_to(1),
            task: Delay::NONE,
            split_writes: 0.02,
            window_bytes: 200 << 10,
        }
    }
}

/// A sudden end of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// See [`Machine::kill`].
    Kill,
    /// See [`Machine::power_off`].
    PowerOff,
}

/// A simulated computer with an address, one or two disks, a wall clock, and at most one process. Clones refer to the
/// same machine. A test may use a machine while the simulation is stopped, and any simulated task may use it too.
#[derive(Clone)]
pub struct Machine(Arc<Parts>);

struct Parts {
    core: Arc<Core>,
    index: usize,
    name: String,
    steps: AtomicU64,
    disk: Mutex<Disk>,
    second_disk: OnceLock<(PathBuf, Mutex<Disk>)>,
    is_second_disk_mounted: AtomicBool,
    mount: OnceLock<(PathBuf, Machine)>,
    max_open_files: AtomicU64,
    state: Mutex<State>,
}

struct State {
    running: Option<(Arc<Process>, System)>,
    wall_clock_shift_ms: i64,
    timing: Timing,
    dns_faults: DnsFaults,
    /// The source of random seeds for [`Machine::inspect`]. It is separate from the other random numbers, so that
    /// looking at a machine does not change the course of the simulation.
    inspections: Dice,
}

impl Machine {
    pub(super) fn new(core: Arc<Core>, name: &str) -> Self {
        let index = core.network.lock().add_host(name);
        let inspections = Dice::new(core.dice.lock().seed());
        let disk = Mutex::new(Disk::new(core.dice.lock().seed()));
        let state = Mutex::new(State {
            running: None,
            wall_clock_shift_ms: 0,
            timing: Timing::default(),
            dns_faults: DnsFaults::default(),
            inspections,
        });
        let (name, steps, mount) = (name.to_owned(), AtomicU64::new(0), OnceLock::new());
        let (second_disk, max_open_files) = (OnceLock::new(), AtomicU64::new(OPEN_FILES));
        let is_second_disk_mounted = AtomicBool::new(true);
        Self(Arc::new(Parts {
            core,
            index,
            name,
            steps,
            disk,
            second_disk,
            is_second_disk_mounted,
            mount,
            max_open_files,
            state,
        }))
    }

    /// Returns the host name.
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Returns the address: 10.0.0.1 for the first machine of a world, and so on.
    pub fn ip(&self) -> IpAddr {
        ip_of(self.index())
    }

    /// Returns the time since the world was created.
    pub fn elapsed(&self) -> Duration {
        Duration::from_millis(self.core().now())
    }

    /// Returns the number of steps that this machine's processes have taken. Their state changes only in a step.
    pub fn steps(&self) -> u64 {
        self.0.steps.load(Relaxed)
    }

    /// Powers the machine on, kills its process if it has one, and starts a new one. When `main` ends or panics, the
    /// process exits with all its tasks.
    pub fn start(&self, main: impl Future<Output = ()> + Send + 'static) {
        self.kill();
        self.power_on();
        self.note("start", 0, &[]);
        let seed = self.core().dice.lock().seed();
        let (process, system) = self.new_process(seed, false);
        self.0.state.lock().running = Some((process.clone(), system));
        self.spawn(async move {
            // `catch_future_panic` reports a panic to the world.
            let _ = task::catch_future_panic(main).await;
            if process.is_alive() {
                process.machine.kill();
            }
        });
    }

    /// Adds a task to the process. Returns `None` if the machine has no process. If the process dies, the handle never
    /// gets a result.
    pub fn spawn<T: Send + 'static>(&self, future: impl Future<Output = T> + Send + 'static) -> Option<JoinHandle<T>> {
        let (_, system) = self.running()?;
        let _runtime = self.core().runtime.enter();
        Some(system.call(|| task::spawn(future)))
    }

    /// Calls `look` at once with this machine's files and clock, even if it is off. No fault affects the call.
    pub fn inspect<T>(&self, look: impl FnOnce() -> T) -> T {
        let seed = self.0.state.lock().inspections.seed();
        let (_, system) = self.new_process(seed, true);
        let _runtime = self.core().runtime.enter();
        system.call(look)
    }

    /// Returns true if the machine has a process, paused or not.
    pub fn is_running(&self) -> bool {
        self.0.state.lock().running.is_some()
    }

    /// Ends the process, like SIGKILL. Its connections are closed, new ones are refused, and all that it wrote stays.
    pub fn kill(&self) {
        if self.end_process("kill") {
            self.core().network.lock().close_all(self.index());
        }
    }

    /// Stops the process, like SIGSTOP. The machine goes on accepting connections and bytes for it.
    pub fn pause(&self) {
        if let Some((process, _)) = self.running() {
            self.core().scheduler.lock().pause(process.id);
        }
    }

    /// Lets a paused process go on. Its timers have run in the meantime.
    pub fn resume(&self) {
        if let Some((process, _)) = self.running() {
            self.core().scheduler.lock().resume(process.id);
        }
    }

    /// Returns true if the machine has a paused process.
    pub fn is_paused(&self) -> bool {
        self.running().is_some_and(|(process, _)| self.core().scheduler.lock().is_paused(process.id))
    }

    /// Returns true while a task of the process is inside a blocking call, so its work on the disk may be half done.
    pub fn is_in_call(&self) -> bool {
        self.running().is_some_and(|(process, _)| self.core().scheduler.lock().is_in_call(process.id))
    }

    /// Cuts the power. Peers are told nothing, and what was not synced may be lost or torn.
    pub fn power_off(&self) {
        self.end_process("power off");
        self.core().network.lock().power_off(self.index());
        self.disks().for_each(|mut disk| disk.lose_power());
    }

    /// Boots the machine without a process: it refuses new connections, and resets old ones when bytes arrive on them.
    pub fn power_on(&self) {
        self.core().network.lock().power_on(self.index());
    }

    /// Lets the process make `changes` more changes to the disk, syncs included, and crashes it at the following
    /// change. The task that attempts that change still finishes its current poll, but can no longer affect the disk or
    /// the network. If the process ends earlier, the crash is cancelled.
    pub fn crash_in(&self, changes: u64, crash: Crash) {
        self.disk().crash_in = Some((changes, crash));
    }

    /// Returns true if the crash of [`Machine::crash_in`] is still to come.
    pub fn awaits_crash(&self) -> bool {
        self.disk().crash_in.is_some()
    }

    /// Takes back [`Machine::crash_in`].
    pub fn cancel_crash(&self) {
        self.disk().crash_in = None;
    }

    /// Returns the files that a crash at this moment could leave on the first disk. The machine runs on.
    pub fn image_after(&self, crash: Crash) -> Image {
        let seed = self.0.state.lock().inspections.seed();
        let disk = self.disk();
        match crash {
            Crash::Kill => disk.files.image(),
            Crash::PowerOff => disk.files.image_after_cut(seed, disk.faults.surviving_names()),
        }
    }

    /// Kills the process, and replaces the files on the first disk with those in `image`. A file that was opened
    /// earlier in [`Machine::inspect`] must not be used again.
    pub fn restore(&self, image: &Image) {
        self.kill();
        self.disk().files = FileSystem::from_image(image, self.wall_clock());
    }

    /// Kills the process, and replaces all disks with empty ones.
    pub fn wipe_disk(&self) {
        self.wipe_second_disk();
        self.disk().wipe();
    }

    /// Kills the process, and replaces the disk of [`Machine::add_disk`] with an empty one.
    pub fn wipe_second_disk(&self) {
        self.kill();
        if let Some((path, disk)) = self.0.second_disk.get() {
            disk.lock().wipe();
            disk.lock().make_mount_point(path);
        }
    }

    /// Puts the paths from `path` down on a second disk, which has its own journal and its own free space.
    ///
    /// # Panics
    /// The machine has two disks already.
    pub fn add_disk(&self, path: impl Into<PathBuf>) {
        let (path, mut disk) = (path.into(), Disk::new(self.core().dice.lock().seed()));
        disk.make_mount_point(&path);
        self.0.second_disk.set((path, Mutex::new(disk))).expect("a machine has at most two disks");
    }

    /// Kills the process, and mounts or unmounts the disk of [`Machine::add_disk`]. While that disk is unmounted, its
    /// paths lead to the first disk.
    pub fn set_second_disk_mounted(&self, is_mounted: bool) {
        self.kill();
        self.0.is_second_disk_mounted.store(is_mounted, Relaxed);
    }

    /// Sets the limit on open files. Sockets do not count.
    pub fn limit_open_files(&self, count: u64) {
        self.0.max_open_files.store(count, Relaxed);
    }

    /// Makes `path` and the paths below it lead to the disk of `server`, with that disk's faults. Network cuts do not
    /// affect these paths.
    ///
    /// # Panics
    /// The machine has a mount already.
    pub fn mount(&self, path: impl Into<PathBuf>, server: &Self) {
        self.0.mount.set((path.into(), server.clone())).expect("a machine has one mount");
    }

    /// Replaces the faults of all disks.
    pub fn set_disk_faults(&self, faults: DiskFaults) {
        self.disks().for_each(|mut disk| disk.faults = faults.clone());
    }

    /// Makes every read that includes the byte at `position` of a file fail with EIO, until that byte is written again.
    /// Inspections can still read it. Returns a function that ends the fault, even if the file has been renamed.
    pub fn spoil(&self, path: &Path, position: u64) -> std::io::Result<Box<dyn FnOnce() + Send>> {
        let mut disk = self.disk_with(path);
        let inode = disk.files.find_file(path)?;
        disk.files.inode(inode).unreadable.push(position);
        let machine = self.clone();
        let path = path.to_owned();
        Ok(Box::new(move || machine.disk_with(&path).files.inode(inode).unreadable.retain(|at| *at != position)))
    }

    /// Returns true if a file has a byte that [`Machine::spoil`] has made unreadable.
    pub fn is_spoiled(&self, path: &Path) -> bool {
        let mut disk = self.disk_with(path);
        disk.files.find_file(path).is_ok_and(|inode| !disk.files.inode(inode).unreadable.is_empty())
    }

    /// Ends [`DiskFaults::capacity`], and keeps the other faults.
    pub fn lift_disk_capacity(&self) {
        self.disks().for_each(|mut disk| disk.faults.capacity = None);
    }

    /// Returns the total length of the files from `path` down, on the disk that has it.
    pub fn disk_used(&self, path: impl AsRef<Path>) -> u64 {
        self.disk_with(path.as_ref()).files.used(path.as_ref())
    }

    /// Cuts the network in one direction: everything that this machine sends to `other` is held back. `other` can still
    /// send on existing connections, but neither machine can open a new connection to the other.
    pub fn cut_to(&self, other: &Self) {
        self.core().network.lock().cut(self.index(), other.index());
    }

    /// Ends a cut. What was held back arrives late, as TCP retransmits it.
    pub fn heal_to(&self, other: &Self) {
        self.core().network.lock().heal(self.index(), other.index());
    }

    /// Holds back everything that this machine sends to one port of `other`, as a wrong rule of a firewall does.
    pub fn cut_to_port(&self, other: &Self, port: u16) {
        self.core().network.lock().cut_port(self.index(), other.index(), port);
    }

    /// Ends [`Machine::cut_to_port`].
    pub fn heal_to_port(&self, other: &Self, port: u16) {
        self.core().network.lock().heal_port(self.index(), other.index(), port);
    }

    /// Holds back what this machine sends on its existing connections to a port of `other`, like a router that has lost
    /// track of these connections. New connections work.
    pub fn hold_connections(&self, other: &Self, port: u16, time: Duration) {
        self.core().network.lock().hold(self.index(), other.index(), (other.index(), port), time.as_millis() as u64);
    }

    /// As [`Machine::hold_connections`], for the connections that `other` has opened to a port of this machine.
    pub fn hold_responses(&self, other: &Self, port: u16, time: Duration) {
        self.core().network.lock().hold(self.index(), other.index(), (self.index(), port), time.as_millis() as u64);
    }

    /// Resets all connections between two machines at both ends, and loses the bytes on their way.
    pub fn reset_connections(&self, other: &Self) {
        self.core().network.lock().reset_between(self.index(), other.index());
    }

    /// Changes the lookups that this machine begins from here on. The faults outlast the process.
    pub fn set_dns_faults(&self, faults: DnsFaults) {
        self.0.state.lock().dns_faults = faults;
    }

    pub(super) fn dns_faults(&self) -> DnsFaults {
        self.0.state.lock().dns_faults.clone()
    }

    /// Makes the wall clock jump. The shift outlasts the process.
    pub fn shift_wall_clock(&self, ms: i64) {
        self.0.state.lock().wall_clock_shift_ms += ms;
        if let Some((_, system)) = self.running() {
            let _runtime = self.core().runtime.enter();
            system.set_wall_clock(self.wall_clock());
        }
    }

    /// Changes how long things take from here on.
    pub fn set_timing(&self, timing: Timing) {
        self.0.state.lock().timing = timing;
        self.core().network.lock().set_timing(self.index(), timing);
    }

    pub(super) fn timing(&self) -> Timing {
        self.0.state.lock().timing
    }

    pub(super) fn core(&self) -> &Core {
        &self.0.core
    }

    pub(super) fn index(&self) -> usize {
        self.0.index
    }

    pub(super) fn disk(&self) -> MutexGuard<'_, Disk> {
        self.0.disk.lock()
    }

    fn disks(&self) -> impl Iterator<Item = MutexGuard<'_, Disk>> {
        [&self.0.disk].into_iter().chain(self.0.second_disk.get().map(|(_, disk)| disk)).map(Mutex::lock)
    }

    pub(super) fn disk_with(&self, path: &Path) -> MutexGuard<'_, Disk> {
        let second_disk = self.0.second_disk.get().filter(|_| self.0.is_second_disk_mounted.load(Relaxed));
        match (self.0.mount.get(), second_disk) {
            (Some((point, server)), _) if path.starts_with(point) => server.disk(),
            (_, Some((point, disk))) if path.starts_with(point) => disk.lock(),
            _ => self.disk(),
        }
    }

    pub(crate) fn max_open_files(&self) -> u64 {
        self.0.max_open_files.load(Relaxed)
    }

    pub(super) fn note_step(&self, task: u64) {
        self.0.steps.fetch_add(1, Relaxed);
        self.note("step", task, &[]);
    }

    /// Adds an event to the trace.
    pub(super) fn note(&self, what: &str, number: u64, bytes: &[u8]) {
        self.core().trace.lock().add(self.core().now(), self.name(), what, number, bytes);
    }

    fn running(&self) -> Option<(Arc<Process>, System)> {
        self.0.state.lock().running.clone()
    }

    fn wall_clock(&self) -> Timestamp {
        CREATION.plus_ms(self.core().now() as i64 + self.0.state.lock().wall_clock_shift_ms)
    }

    fn new_process(&self, seed: u64, is_inspector: bool) -> (Arc<Process>, System) {
        let process = Process::new(self.clone(), is_inspector);
        let _runtime = self.core().runtime.enter();
        (process.clone(), System::of_process(process, seed, self.wall_clock()))
    }

    /// Returns false if there was no process.
    fn end_process(&self, how: &str) -> bool {
        let Some((process, _)) = self.0.state.lock().running.take() else { return false };
        self.note(how, 0, &[]);
        process.die();
        self.disks().for_each(|mut disk| disk.forget_process());
        true
    }
}

impl fmt::Debug for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
