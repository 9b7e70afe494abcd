//! A timer that one thread waits for, and that others set and stop without waking it (Linux's `timerfd`).

use std::time::Duration;

#[cfg(target_os = "linux")]
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};

#[cfg(target_os = "linux")]
#[derive(Debug)]
pub(crate) struct Timer(std::os::fd::OwnedFd);

#[cfg(not(target_os = "linux"))]
#[derive(Debug)]
pub(crate) enum Timer {}

#[cfg(target_os = "linux")]
impl Timer {
    /// Returns `None` if the system has no such timer, or refuses one.
    pub(crate) fn new() -> Option<Self> {
        if super::is_portable() {
            return None;
        }
        timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC).ok().map(Self)
    }

    /// Has the timer expire after `time`, and forgets an earlier expiry. Zero stops it.
    pub(crate) fn set(&self, time: Duration) {
        let it_value = Timespec { tv_sec: time.as_secs().cast_signed(), tv_nsec: time.subsec_nanos().into() };
        let once = Itimerspec { it_interval: Timespec::default(), it_value };
        // This fails only for an invalid descriptor or time.
        let _ = timerfd_settime(&self.0, TimerfdTimerFlags::empty(), &once);
    }

    /// Waits until the timer has expired, or a signal arrives.
    pub(crate) fn wait(&self) {
        let _ = rustix::io::read(&self.0, &mut [0_u8; 8]);
    }
}

#[cfg(not(target_os = "linux"))]
impl Timer {
    pub(crate) fn new() -> Option<Self> {
        None
    }

    pub(crate) fn set(&self, _: Duration) {
        match *self {}
    }

    pub(crate) fn wait(&self) {
        match *self {}
    }
}

impl Timer {
    pub(crate) fn stop(&self) {
        self.set(Duration::ZERO);
    }
}
