//! Looks for a plan with fewer faults and clients that ends in the same kind of violation.

use crate::plan::Plan;

/// Leaves out ever smaller groups of parts, as long as the plan still `fails`. Plays at most `tries` plans.
pub fn shrink(mut plan: Plan, mut tries: usize, mut fails: impl FnMut(&Plan) -> bool) -> Plan {
    let mut size = plan.parts().count();
    while size > 1 {
        size = size.div_ceil(2);
        let numbers: Vec<usize> = plan.parts().map(|(number, _)| number).collect();
        // The last faults come first: those after the violation cannot matter.
        for group in numbers.rchunks(size).take(tries) {
            tries -= 1;
            let mut smaller = plan.clone();
            smaller.without.extend(group);
            if fails(&smaller) {
                plan = smaller;
            }
        }
    }
    plan
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers(plan: &Plan) -> Vec<usize> {
        plan.parts().map(|(number, _)| number).collect()
    }

    #[test]
    fn only_the_parts_that_matter_are_left() {
        let plan = shrink(Plan::draw(1), 1_000, |plan| [1, 6].iter().all(|it| numbers(plan).contains(it)));
        assert_eq!(numbers(&plan), [1, 6]);
    }

    #[test]
    fn no_more_plans_are_played_than_allowed() {
        let mut played = 0;
        shrink(Plan::draw(1), 5, |_| {
            played += 1;
            false
        });
        assert_eq!(played, 5);
    }
}
