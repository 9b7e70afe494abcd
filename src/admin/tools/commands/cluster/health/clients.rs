//! Turns the warnings about groups into problems.

use sorting::Order as _;

use crate::queries::notices::GroupWarning;
use crate::queries::problem::{Kind, Problem, Severity, problem};

/// Replaces the one line that sums up the abandoned groups with a line for each group, as scripts expect.
pub(super) fn spell_out(problems: &mut Vec<Problem>, warnings: &[GroupWarning]) {
    if let Some(at) = problems.iter().position(|problem| problem.kind == Kind::IdleGroups) {
        problems.splice(at..=at, warnings.iter().filter(|it| it.is_abandoned).map(GroupWarning::to_problem));
    }
}

/// Returns the lines of `ottla cluster health`. If many groups are abandoned, one line sums them up.
pub(super) fn group_problems(warnings: &[GroupWarning]) -> Vec<Problem> {
    /// Up to this many abandoned groups get a line each.
    const FEW: usize = 3;
    let mut abandoned = Vec::from_iter(warnings.iter().filter(|it| it.is_abandoned).map(|it| &it.group));
    abandoned.order();
    abandoned.dedup();
    let are_many = abandoned.len() > FEW;
    let listed = warnings.iter().filter(|warning| !(are_many && warning.is_abandoned));
    let mut problems = Vec::from_iter(listed.map(GroupWarning::to_problem));
    if are_many {
        let subject = format!("{} idle groups", abandoned.len());
        let message = format!("have lost records, or are about to: {}", crate::frame::report::first_few(abandoned));
        let advice =
            "`ottla cluster health --json` lists them; remove those that nobody uses with `ottla group delete`";
        problems.push(Problem { kind: Kind::IdleGroups, ..problem(Severity::Risk, subject, &message, advice) });
    }
    problems
}
