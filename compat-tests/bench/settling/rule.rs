//! Decides whether a broker has settled, from what it has used in each window of a constant load.

use std::fmt;
use std::ops::AddAssign;
use std::time::Duration;

use crate::bench::sheet::median;

/// The number of latest windows that are compared with as many before them.
const COMPARED: usize = 3;
/// A smaller fall of the cost counts as noise.
const LEAST_FALL: f64 = 0.03;
/// The share of the CPU that the JIT compilers of a settled JVM may take. They never stop altogether.
const MOST_COMPILING: f64 = 0.05;
/// The share of one core that they may take in any case. This decides for a load that needs little CPU.
const MOST_COMPILING_OF_CORE: f64 = 0.01;

/// What the processes of a contender have used for some work.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    pub wall: Duration,
    pub cpu: Duration,
    /// The part of `cpu` that JIT compilers have used.
    pub compiling: Duration,
    /// In any unit that stays the same during a warm-up, such as records or GiB.
    pub work: f64,
}

/// Returns true if the CPU for a unit of work has stopped falling, and the JIT compilers have come to rest.
///
/// The cost alone would not do: it is also level while a cold JVM takes all the CPU that it can get.
pub fn has_settled(windows: &[Usage]) -> bool {
    let Some(first) = windows.len().checked_sub(2 * COMPARED) else { return false };
    let (earlier, latest) = windows[first..].split_at(COMPARED);
    if earlier.iter().chain(latest).any(|window| window.work <= 0.0) {
        return false;
    }
    let is_falling = median_of(latest, Usage::cost) < median_of(earlier, Usage::cost) * (1.0 - LEAST_FALL);
    let is_compiling = median_of(latest, Usage::compiling_share) > MOST_COMPILING
        && median_of(latest, Usage::compiling_share_of_core) > MOST_COMPILING_OF_CORE;
    !is_falling && !is_compiling
}

fn median_of(windows: &[Usage], figure: fn(&Usage) -> f64) -> f64 {
    let figures: Vec<f64> = windows.iter().map(figure).collect();
    median(&figures).unwrap_or_default()
}

impl Usage {
    /// Returns the CPU seconds for a unit of work.
    pub fn cost(&self) -> f64 {
        self.cpu.as_secs_f64() / self.work
    }

    /// Returns the units of work in a second.
    pub fn rate(&self) -> f64 {
        self.work / self.wall.as_secs_f64()
    }

    pub fn compiling_share(&self) -> f64 {
        if self.cpu.is_zero() { 0.0 } else { self.compiling.div_duration_f64(self.cpu) }
    }

    fn compiling_share_of_core(&self) -> f64 {
        self.compiling.div_duration_f64(self.wall)
    }
}

impl AddAssign for Usage {
    fn add_assign(&mut self, other: Self) {
        self.wall += other.wall;
        self.cpu += other.cpu;
        self.compiling += other.compiling;
        self.work += other.work;
    }
}

impl fmt::Display for Usage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let percent = self.compiling_share() * 100.0;
        write!(out, "{:.3} CPU s for each of {:.2} units of work, {percent:.0} % compiling", self.cost(), self.work)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a second with these milliseconds.
    fn window(cpu: u64, compiling: u64) -> Usage {
        Usage {
            wall: Duration::from_secs(1),
            cpu: Duration::from_millis(cpu),
            compiling: Duration::from_millis(compiling),
            work: 1.0,
        }
    }

    fn without_compiler(costs: &[u64]) -> Vec<Usage> {
        costs.iter().map(|cpu| window(*cpu, 0)).collect()
    }

    /// Returns the number of windows after which the warm-up ends.
    fn settles_after(windows: &[Usage]) -> Option<usize> {
        (0..=windows.len()).find(|count| has_settled(&windows[..*count]))
    }

    #[test]
    fn a_level_cost_settles_after_six_windows() {
        assert_eq!(settles_after(&without_compiler(&[180, 184, 177, 181, 176, 179, 180])), Some(6));
    }

    #[test]
    fn a_falling_cost_settles_once_it_is_level() {
        let costs = [1500, 1200, 900, 700, 550, 450, 400, 402, 398, 401, 399, 400];
        assert_eq!(settles_after(&without_compiler(&costs)), Some(11));
    }

    #[test]
    fn a_slow_fall_does_not_settle() {
        let costs: Vec<u64> = (0..20).map(|number| 1000 - 15 * number).collect();
        assert_eq!(settles_after(&without_compiler(&costs)), None);
    }

    #[test]
    fn one_disturbed_window_does_not_hide_a_fall() {
        assert!(!has_settled(&without_compiler(&[900, 800, 700, 600, 2000, 500])));
    }

    #[test]
    fn a_level_cost_does_not_settle_while_the_compilers_are_busy() {
        assert!(!has_settled(&[window(1500, 600); 10]));
        assert!(!has_settled(&[window(380, 30); 10]));
        assert!(has_settled(&[window(400, 16); 10]));
    }

    #[test]
    fn a_light_load_settles_once_the_compilers_take_little_of_a_core() {
        assert!(!has_settled(&[window(50, 15); 10]));
        assert!(has_settled(&[window(50, 8); 10]));
    }

    #[test]
    fn the_cost_is_counted_for_a_unit_of_work() {
        let ever_faster: Vec<Usage> = (1..10).map(|work| Usage { work: f64::from(work), ..window(2000, 0) }).collect();
        assert_eq!(settles_after(&ever_faster), None);
    }

    #[test]
    fn a_broker_that_does_no_work_does_not_settle() {
        assert!(!has_settled(&[Usage { work: 0.0, ..window(100, 0) }; 10]));
    }
}
