//! The wall time and the CPU time of a whole run.

use std::fmt;

use checks::Stopwatch;

/// The clock ticks of `/proc` in a second (`USER_HZ`).
const TICKS: u64 = 100;

/// Prints the times up to now. On Linux they include the build of `cargo x` itself, because cargo becomes this program.
/// Other systems get only the wall time since [`Usage::start`].
pub struct Usage(Stopwatch);

impl Usage {
    pub fn start() -> Self {
        Self(Stopwatch::start())
    }
}

impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let read = |path| std::fs::read_to_string(path).unwrap_or_default();
        match seconds(&read("/proc/self/stat"), &read("/proc/uptime")) {
            Some((wall, cpu)) => write!(f, "the run took {}, and {} of CPU time", minutes(wall), minutes(cpu)),
            None => write!(f, "the run took {}", minutes(self.0.elapsed().as_secs())),
        }
    }
}

/// Returns the age of a process, and its CPU time with that of the children that it has waited for.
fn seconds(stat: &str, uptime: &str) -> Option<(u64, u64)> {
    // The name is field 2, and may contain spaces.
    let after_name: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let field = |number: usize| after_name.get(number - 3)?.parse::<u64>().ok();
    let (cpu, started) = (field(14)? + field(15)? + field(16)? + field(17)?, field(22)?);
    let now: u64 = uptime.split_once('.')?.0.parse().ok()?;
    Some((now.saturating_sub(started / TICKS), cpu / TICKS))
}

fn minutes(seconds: u64) -> String {
    format!("{} min {} s", seconds / 60, seconds % 60)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_times_include_those_of_children() {
        let stat = "7 (a) b) R 1 7 7 0 -1 4194304 90 0 0 0 100 200 3000 40000 20 0 1 0 50000 2560000 200";
        assert_eq!(super::seconds(stat, "620.55 900.00\n"), Some((120, 433)));
        assert_eq!(super::seconds("", ""), None);
    }
}
