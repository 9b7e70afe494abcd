//! Sends the steps of a plan in batches, and shows the progress if stderr is a terminal.

use std::io::{IsTerminal as _, stderr};

use client::cluster::Cluster;
use model::ErrorCode;

use super::outcome::Outcome;
use super::step::{self, Step};
use crate::frame::error::ToolError;
use crate::frame::report::{self, bar};

/// The most metadata records that one batch of steps may write. A single step that writes more is sent alone. A
/// controller refuses a request that writes more than 10,000 records, and this limit stays well below that.
const RECORDS_PER_REQUEST: usize = 1_000;

/// Sends the steps from index `first` on, in batches. A real run stops after the first batch that has a failure. A dry
/// run continues in order to find all mistakes, and stops only at a transient failure. `on_progress` is called with all
/// outcomes whenever they change.
pub async fn send(
    cluster: &mut Cluster,
    outcomes: &mut [Outcome],
    first: usize,
    is_dry_run: bool,
    on_progress: impl Fn(&[Outcome]),
) {
    let mut start = first;
    while start < outcomes.len() {
        let end = start + batch_length(&outcomes[start..]);
        if !is_dry_run {
            for outcome in &mut outcomes[start..end] {
                outcome.is_sent = true;
                outcome.error = Some(ToolError::Connection("no response has come".to_owned()));
            }
            on_progress(outcomes);
        }
        show_progress(start - first, outcomes.len() - first, is_dry_run);
        let steps = Vec::from_iter(outcomes[start..end].iter().map(|outcome| &outcome.step));
        let results = send_batch(cluster, &steps, is_dry_run).await;
        let must_stop = results.iter().any(|result| result.as_ref().is_err_and(|it| !is_dry_run || it.is_transient()));
        for (outcome, result) in outcomes[start..end].iter_mut().zip(results) {
            outcome.error = result.err();
        }
        if must_stop {
            break;
        }
        start = end;
    }
    on_progress(outcomes);
    if stderr().is_terminal() {
        report::progress("");
    }
}

async fn send_batch(cluster: &mut Cluster, steps: &[&Step], is_dry_run: bool) -> Vec<Result<(), ToolError>> {
    let results = step::send(cluster, steps, is_dry_run).await;
    // The controller refuses a whole request if it creates too many partitions. This tool cannot always foresee that,
    // because it does not know the cluster's default number of partitions. So if all steps were refused, send them
    // again one by one.
    let is_refused =
        |result: &Result<(), ToolError>| result.as_ref().is_err_and(|it| it.is(ErrorCode::PolicyViolation));
    if steps.len() == 1 || !results.iter().all(is_refused) {
        return results;
    }
    let mut results = Vec::new();
    for step in steps {
        results.extend(step::send(cluster, &[step], is_dry_run).await);
    }
    results
}

/// Returns how many of the steps go into the next request; at least one.
fn batch_length(outcomes: &[Outcome]) -> usize {
    let mut records = 0;
    for (index, next) in outcomes.iter().enumerate() {
        records += next.step.records();
        let fits = records <= RECORDS_PER_REQUEST && outcomes[..index].iter().all(|it| it.step.goes_with(&next.step));
        if index > 0 && !fits {
            return index;
        }
    }
    outcomes.len()
}

fn show_progress(done: usize, total: usize, is_dry_run: bool) {
    if stderr().is_terminal() {
        let verb = if is_dry_run { "checked" } else { "made" };
        let all = report::counted(total, "change");
        report::progress(&format!("{}, {done} of {all} {verb}", bar((done * 100 / total) as i64)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_has_steps_of_one_kind_within_the_limit_of_records() {
        let create = |name: &str, partitions| Step::CreateTopic {
            name: name.to_owned(),
            partitions: Some(partitions),
            replication_factor: None,
            configs: Vec::new(),
        };
        let length =
            |steps: Vec<Step>| batch_length(&Vec::from_iter(steps.into_iter().map(|it| Outcome::new(it, None))));
        assert_eq!(length((0..500).map(|n| create(&n.to_string(), 9)).collect()), 100);
        assert_eq!(length(vec![create("a", 5_000), create("b", 1)]), 1);
        assert_eq!(length(vec![create("a", 1), create("b", 1), Step::DeleteTopic("c".to_owned())]), 2);
        assert_eq!(length(vec![create("a.b", 1), create("c", 1), create("a_b", 1)]), 2);
    }
}
