//! Estimates when an offset of a partition became readable, from the end offsets that were seen over time.
//!
//! If the end was 100 at 12:00:00 and 200 at 12:00:10, then offset 150 is taken to have arrived at 12:00:05. No record
//! is read, so the timestamps that producers set have no effect.

use model::{Offset, Timestamp};

/// The most points that are kept for a partition. A partition that gets no records needs two.
const MAX_POINTS: usize = 32;

/// The history of a partition's end offset.
#[derive(Debug, Default)]
pub(super) struct Arrivals {
    /// The oldest point comes first. The end offsets never decrease.
    points: Vec<Point>,
}

#[derive(Clone, Copy, Debug)]
struct Point {
    time: Timestamp,
    end: Offset,
    /// How far the estimates between the previous point and this one may be off, because points were removed there.
    error_ms: i64,
}

/// How long an offset has been readable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Age {
    pub(super) ms: i64,
    /// True if the offset was there before the history began.
    pub(super) is_lower_bound: bool,
}

impl Arrivals {
    /// Adds the end offset of a round. Of several calls in one round, only the first counts.
    pub(super) fn note(&mut self, time: Timestamp, end: Offset) {
        if self.points.last().is_some_and(|last| last.time == time) {
            return;
        }
        // The end moves back if the log is truncated. Other records will then arrive at those offsets.
        while self.points.pop_if(|last| last.end > end).is_some() {}
        // Keep only the first and the last point of a pause.
        if let [.., first, last] = self.points.as_mut_slice()
            && first.end == end
        {
            last.time = time;
            return;
        }
        if self.points.len() == MAX_POINTS {
            self.thin_out(time);
        }
        self.points.push(Point { time, end, error_ms: 0 });
    }

    /// Removes the point whose loss changes an estimate least, in proportion to its age. So steady traffic needs few
    /// points, the edges of bursts stay, and recent times are more exact than old ones.
    fn thin_out(&mut self, now: Timestamp) {
        let mut least_cost = f64::INFINITY;
        let mut removed = 1;
        for index in 1..self.points.len() - 1 {
            let age_ms = now.ms_since(self.points[index + 1].time).max(1);
            let cost = self.error_without(index) as f64 / age_ms as f64;
            if cost < least_cost {
                least_cost = cost;
                removed = index;
            }
        }
        self.points[removed + 1].error_ms = self.error_without(removed);
        self.points.remove(removed);
    }

    /// Returns how far the estimates around a point may be off without it. Earlier errors must count too. Otherwise the
    /// end of a burst would creep through the trickle after it, in steps that each look harmless.
    fn error_without(&self, index: usize) -> i64 {
        let point = self.points[index];
        let next = self.points[index + 1];
        let estimate = interpolate(self.points[index - 1], next, point.end);
        estimate.ms_since(point.time).abs() + point.error_ms.max(next.error_ms)
    }

    /// Returns how long `offset` has been readable.
    pub(super) fn age(&self, offset: Offset, now: Timestamp) -> Age {
        let index = self.points.partition_point(|point| point.end <= offset);
        let Some(after) = self.points.get(index) else { return Age::default() };
        if index == 0 {
            return Age { ms: now.ms_since(after.time), is_lower_bound: true };
        }
        // The offset had arrived once the end was beyond it.
        let arrival = interpolate(self.points[index - 1], *after, offset.plus(1));
        Age { ms: now.ms_since(arrival), is_lower_bound: false }
    }
}

/// Returns the time at which a steady stream of records between two points reaches `end`.
fn interpolate(before: Point, after: Point, end: Offset) -> Timestamp {
    let share = (end.0 - before.end.0) as f64 / (after.end.0 - before.end.0).max(1) as f64;
    before.time.plus_ms((share * after.time.ms_since(before.time) as f64) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUND_MS: i64 = 10_000;
    const ROUNDS_PER_HOUR: i64 = 360;

    /// Plays a day, in which `written` gives the records of each round. Returns the worst error of an estimate beyond
    /// one round, in percent of the true age.
    fn worst_error(written: impl Fn(i64) -> i64) -> i64 {
        let mut arrivals = Arrivals::default();
        arrivals.note(Timestamp(0), Offset(0));
        let mut truth = Vec::new();
        let mut end = Offset(0);
        let mut now = Timestamp(0);
        for round in 0..24 * ROUNDS_PER_HOUR {
            now = now.plus_ms(ROUND_MS);
            if written(round) > 0 {
                truth.push((end, now));
            }
            end = end.plus(written(round));
            arrivals.note(now, end);
            assert!(arrivals.points.len() <= MAX_POINTS);
        }
        let error = |(offset, arrival): (Offset, Timestamp)| {
            let age_ms = now.ms_since(arrival);
            ((arrivals.age(offset, now).ms - age_ms).abs() - ROUND_MS) * 100 / age_ms.max(1)
        };
        truth.into_iter().map(error).max().unwrap()
    }

    #[test]
    fn a_short_history_covers_a_day_of_any_traffic() {
        let errors = [
            ("steady", worst_error(|_| 1_000), 0),
            (
                "a burst every six hours",
                worst_error(|round| if round % (6 * ROUNDS_PER_HOUR) < 9 { 500 } else { 0 }),
                1,
            ),
            (
                "a load, and then a trickle",
                worst_error(|round| if round < 3_000 { 1_000 } else { i64::from(round % 7 == 0) }),
                1,
            ),
            ("growing", worst_error(|round| round), 5),
            ("a record every five minutes", worst_error(|round| i64::from(round % 30 == 0)), 10),
            ("a burst every hour", worst_error(|round| if round % ROUNDS_PER_HOUR < 9 { 500 } else { 0 }), 10),
        ];
        assert!(errors.iter().all(|(_, error, limit)| error <= limit), "{errors:?}");
    }

    #[test]
    fn truncated_offsets_arrive_anew() {
        let mut arrivals = Arrivals::default();
        for (time, end) in [(0, 0), (10, 100), (20, 100), (30, 0), (40, 1), (50, 1)] {
            arrivals.note(Timestamp(time), Offset(end));
        }
        assert_eq!(arrivals.age(Offset(0), Timestamp(50)), Age { ms: 10, is_lower_bound: false });
    }
}
