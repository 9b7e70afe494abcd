//! A timer that one thread waits for, and that other threads set and stop. On Linux, setting or stopping the timer does
//! not wake the waiting thread (`timerfd`).

use std::time::Duration;

use parking_lot::{Condvar, Mutex};
#[cfg(target_os = "linux")]
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};

use crate::clock::{Instant, monotonic};

#[derive(Debug)]
pub(crate) enum Timer {
    #[cfg(target_os = "linux")]
    Linux(std::os::fd::OwnedFd),
    Portable {
        due: Mutex<Option<Instant>>,
        became_sooner: Condvar,
    },
}

impl Timer {
    pub(crate) fn new() -> Self {
        #[cfg(target_os = "linux")]
        if !super::is_portable()
            && let Ok(timer) = timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC)
        {
            return Self::Linux(timer);
        }
        Self::portable()
    }

    fn portable() -> Self {
        Self::Portable { due: Mutex::new(None), became_sooner: Condvar::new() }
    }

    /// Sets the timer to expire after `time`, and discards any earlier expiry.
    pub(crate) fn set(&self, time: Duration) {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux(timer) => set_time(timer, time.max(Duration::from_nanos(1))),
            Self::Portable { due, became_sooner } => {
                let new = monotonic().plus(time);
                if due.lock().replace(new).is_none_or(|old| new < old) {
                    became_sooner.notify_one();
                }
            }
        }
    }

    pub(crate) fn stop(&self) {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux(timer) => set_time(timer, Duration::ZERO),
            Self::Portable { due, .. } => *due.lock() = None,
        }
    }

    /// Waits until the timer has expired, or a signal arrives.
    pub(crate) fn wait(&self) {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux(timer) => _ = rustix::io::read(timer, &mut [0_u8; 8]),
            Self::Portable { due, became_sooner } => {
                let mut due = due.lock();
                while due.is_none_or(|at| at > monotonic()) {
                    match *due {
                        Some(at) => _ = became_sooner.wait_for(&mut due, at.duration_since(monotonic())),
                        None => became_sooner.wait(&mut due),
                    }
                }
                *due = None;
            }
        }
    }
}

/// Zero stops the timer.
#[cfg(target_os = "linux")]
fn set_time(timer: &std::os::fd::OwnedFd, time: Duration) {
    let it_value = Timespec { tv_sec: time.as_secs().cast_signed(), tv_nsec: time.subsec_nanos().into() };
    let once = Itimerspec { it_interval: Timespec::default(), it_value };
    // This fails only for an invalid descriptor or time.
    let _ = timerfd_settime(timer, TimerfdTimerFlags::empty(), &once);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_time_that_is_set_counts() {
        for timer in [Timer::new(), Timer::portable()] {
            timer.set(Duration::ZERO);
            timer.set(Duration::from_secs(3600));
            let start = monotonic();
            std::thread::scope(|scope| {
                scope.spawn(|| timer.set(Duration::from_millis(20)));
                timer.wait();
            });
            assert!((20..3_600_000).contains(&start.elapsed_ms()));
        }
    }
}
