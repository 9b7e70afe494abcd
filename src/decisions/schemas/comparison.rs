//! Code that the compatibility checks of all formats share: the list of problems found, and a cache of the pairs of
//! types that have been compared.

use std::collections::BTreeMap;

use crate::limits::{Budget, brief, shortened};
use crate::{MAX_PROBLEMS, Result};

#[derive(Clone, Debug)]
struct Problem {
    path: String,
    reason: String,
}

/// The reasons why one type cannot read another, with paths that start at that type.
#[derive(Debug, Default)]
pub struct Problems(Vec<Problem>);

impl Problems {
    pub fn of(reason: impl Into<String>) -> Self {
        Self(vec![Problem { path: String::new(), reason: shortened(reason.into()) }])
    }

    pub fn mismatch(reader: &str, writer: &str) -> Self {
        Self::of(format!("the reader's {} cannot read the writer's {}", brief(reader), brief(writer)))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn add(&mut self, others: Self) {
        self.0.extend(others.0.into_iter().take(MAX_PROBLEMS - self.0.len()));
    }

    /// Adds the problems of a part, such as a field, and puts the part's name in front of their paths.
    pub fn add_under(&mut self, part: &str, others: Self) {
        for Problem { path, reason } in others.0.into_iter().take(MAX_PROBLEMS - self.0.len()) {
            self.0.push(Problem { path: shortened(format!("/{}{path}", brief(part))), reason });
        }
    }

    pub fn report(&mut self, part: &str, reason: impl Into<String>) {
        self.add_under(part, Self::of(reason));
    }

    pub fn into_messages(self) -> Vec<String> {
        let message = |Problem { path, reason }| format!("{}: {reason}", if path.is_empty() { "/" } else { &path });
        self.0.into_iter().map(message).collect()
    }
}

/// The index of a reader's type, and that of a writer's.
type Pair = (usize, usize);

/// The results for the pairs of a reader's type and a writer's type that have been compared so far. While a pair is
/// being compared, it is assumed to be compatible. Otherwise the comparison of a recursive type would never end.
#[derive(Default)]
pub struct Verdicts {
    first_problems: BTreeMap<Pair, Option<Problem>>,
    /// The pairs without a problem, in the order in which they were begun.
    compatible: Vec<Pair>,
}

impl Verdicts {
    const STEPS_PER_PAIR: usize = 64;

    /// Returns the verdict if it is known. Otherwise the caller must compare the pair and call [`Self::finish`].
    pub fn begin(&mut self, pair: Pair, budget: &Budget) -> Result<Option<Problems>> {
        if let Some(problem) = self.first_problems.get(&pair) {
            return Ok(Some(Problems(problem.iter().cloned().collect())));
        }
        budget.spend(Self::STEPS_PER_PAIR)?;
        self.first_problems.insert(pair, None);
        self.compatible.push(pair);
        Ok(None)
    }

    pub fn has(&self, pair: Pair) -> bool {
        self.first_problems.contains_key(&pair)
    }

    /// Forgets the pairs that were found compatible. The problems are kept, because they do not depend on any
    /// assumption.
    pub fn forget_compatible(&mut self) {
        for pair in self.compatible.drain(..) {
            self.first_problems.remove(&pair);
        }
    }

    pub fn finish(&mut self, pair: Pair, problems: &Problems) {
        let Some(problem) = problems.0.first() else { return };
        // While this pair of types was being compared, it was assumed to be compatible, but it is not. Forget the pairs
        // that were found compatible in the meantime, because those results may depend on the wrong assumption.
        while let Some(later) = self.compatible.pop()
            && later != pair
        {
            self.first_problems.remove(&later);
        }
        self.first_problems.insert(pair, Some(problem.clone()));
    }
}
