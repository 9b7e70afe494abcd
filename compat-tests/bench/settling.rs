//! Warms a broker up before it is measured. A JVM needs minutes, in which its CPU for the same work falls severalfold.

mod meter;
mod rule;

use std::time::Duration;

use anyhow::Result;

use super::contender::Contender;
use super::plan::Plan;
use super::sheet::Sheet;
use crate::kit::Stopwatch;
pub use meter::Meter;
pub use rule::Usage;

/// How a broker was warmed up for a figure.
#[derive(Clone, Debug, Default)]
pub struct WarmUp {
    pub took: Duration,
    pub is_settled: bool,
    pub windows: Vec<Usage>,
}

/// Repeats `round` until the broker has settled, and then once for each round of the plan. Only those last rounds add
/// their figures to the sheet: the windows that ended the warm-up were chosen by their cost, so they are biased.
///
/// # Errors
/// A round fails.
pub fn measure(
    plan: &Plan,
    window: Duration,
    contender: Contender,
    sheet: &mut Sheet,
    mut round: impl FnMut(&mut Sheet) -> Result<Usage>,
) -> Result<()> {
    let warm_up = warm_up(plan, window, || round(&mut Sheet::default()))?;
    sheet.after(contender, &warm_up, |sheet| (0..plan.rounds).try_for_each(|_| round(sheet).map(drop)))
}

/// Repeats `round` until the broker has settled, or the plan's time for that is over. Short rounds are gathered into
/// windows of at least `window`.
///
/// # Errors
/// A round fails.
pub fn warm_up(plan: &Plan, window: Duration, mut round: impl FnMut() -> Result<Usage>) -> Result<WarmUp> {
    let began = Stopwatch::start();
    let mut warm_up = WarmUp::default();
    while !warm_up.is_settled && warm_up.took < window * plan.most_windows {
        let watch = Stopwatch::start();
        let mut usage = round()?;
        while watch.left_of(window).is_some() {
            usage += round()?;
        }
        warm_up.windows.push(usage);
        warm_up.is_settled = rule::has_settled(&warm_up.windows);
        warm_up.took = began.elapsed();
        eprintln!("    after {:.0} s: {usage}", warm_up.took.as_secs_f64());
    }
    Ok(warm_up)
}

impl WarmUp {
    /// Returns its length, and says if it has not sufficed.
    pub fn text(&self) -> String {
        let seconds = self.took.as_secs_f64();
        if self.is_settled { format!("{seconds:.0} s") } else { format!("not settled in {seconds:.0} s") }
    }
}

#[cfg(test)]
mod tests {
    use super::super::sheet::{NOT_MORE, Unit};
    use super::*;

    const PLAN: Plan =
        Plan { rounds: 3, bytes: 1, window: Duration::ZERO, most_windows: u32::MAX, keyed_rate: 1, is_quick: false };
    /// Any round is longer, so each is a window. The time limit is over four minutes.
    const WINDOW: Duration = Duration::from_nanos(60);

    /// Measures a broker whose CPU halves in each round, from 1,600 to 100.
    fn measured(plan: &Plan) -> Sheet {
        let mut sheet = Sheet::default();
        let mut millis = 3200;
        let round = |sheet: &mut Sheet| {
            crate::pause::until(Stopwatch::start(), WINDOW);
            millis = (millis / 2).max(100);
            sheet.add("CPU", Unit::Milliseconds, NOT_MORE, Contender::Kafka, millis as f64);
            Ok(Usage { cpu: Duration::from_millis(millis), work: 1.0, ..Usage::default() })
        };
        measure(plan, WINDOW, Contender::Kafka, &mut sheet, round).unwrap();
        sheet
    }

    #[test]
    fn only_the_rounds_after_the_warm_up_count() {
        let line = &measured(&PLAN).lines[0];
        assert_eq!(line.samples[&Contender::Kafka], [100.0; 3]);
        assert!(line.is_settled());
    }

    #[test]
    fn a_broker_that_runs_out_of_time_is_measured_and_marked() {
        let line = &measured(&Plan { most_windows: 1, ..PLAN }).lines[0];
        assert_eq!(line.samples[&Contender::Kafka], [800.0, 400.0, 200.0]);
        assert!(!line.is_settled());
    }
}
