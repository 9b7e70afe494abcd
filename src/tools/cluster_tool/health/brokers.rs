//! Problems of brokers and their disks.

use kafka_protocol::messages::DescribeLogDirsResponse;

use super::problem::{Problem, problem};
use crate::error::ToolError;

/// Returns the problem to report for a fenced broker.
pub fn fenced(id: i32) -> Problem {
    let advice = format!("start it, or run `ottla cluster unregister {id}` if it was shut down for good");
    problem(format!("broker {id}"), "is fenced: it is down, or still loading its logs", advice)
}

/// Returns the problems of a broker's log directories. A disk is reported if it is more than `max_usage` percent full.
pub fn log_dirs(id: i32, response: &Result<DescribeLogDirsResponse, ToolError>, max_usage: u8) -> Vec<Problem> {
    let subject = format!("broker {id}");
    let response = match response {
        Ok(response) => response,
        Err(error) => {
            return vec![problem(subject, format!("does not respond: {error}"), "check its log and its connection")];
        }
    };
    let mut problems = Vec::new();
    for dir in &response.results {
        let path = &*dir.log_dir;
        if dir.error_code != 0 {
            let message = format!("the log directory {path} is offline");
            problems.push(problem(&subject, message, "replace or repair the disk, then restart the broker"));
        } else if let Some(usage) = usage(dir.total_bytes, dir.usable_bytes).filter(|usage| *usage > max_usage.into()) {
            let message = format!("the disk of {path} is {usage} % full");
            problems.push(problem(&subject, message, "move partitions away, or reduce their retention"));
        }
    }
    problems
}

/// Returns the disk usage in percent, if the broker reports it.
fn usage(total: i64, usable: i64) -> Option<i64> {
    (total > 0 && usable >= 0).then(|| 100 - (i128::from(usable) * 100 / i128::from(total)) as i64)
}

#[cfg(test)]
mod tests {
    use super::usage;

    #[test]
    fn usage_is_a_percentage_if_sizes_are_reported() {
        assert_eq!(usage(1_000, 40), Some(96));
        assert_eq!(usage(i64::MAX, i64::MAX), Some(0));
        assert_eq!(usage(-1, -1), None);
    }
}
