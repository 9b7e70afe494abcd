//! Distributions of durations.

use std::collections::BTreeMap;
use std::time::Duration;

/// Durations by name.
#[derive(Debug, Default)]
pub struct Figures(BTreeMap<String, Vec<Duration>>);

impl Figures {
    pub fn add(&mut self, name: impl Into<String>, took: Duration) {
        self.0.entry(name.into()).or_default().push(took);
    }

    /// Returns the median of the durations with this name; of an even number, the longer of the middle two.
    pub fn median(&self, name: &str) -> Option<Duration> {
        let mut all = self.0.get(name)?.clone();
        all.sort();
        all.get(all.len() / 2).copied()
    }

    /// Returns a table with one line for each name: count, median, 90th percentile, and maximum.
    pub fn lines(&self) -> Vec<String> {
        let width = self.0.keys().map(String::len).max().unwrap_or_default();
        let head = format!("{:width$} {:>6} {:>9} {:>9} {:>9}", "in ms", "count", "median", "p90", "worst");
        let line = |(name, all): (&String, &Vec<Duration>)| {
            let mut all = all.clone();
            all.sort();
            let decile = |tenths: usize| ms(all.get((all.len() - 1) * tenths / 10).copied().unwrap_or_default());
            format!("{name:width$} {:>6} {:>9} {:>9} {:>9}", all.len(), decile(5), decile(9), decile(10))
        };
        std::iter::once(head).chain(self.0.iter().map(line)).collect()
    }
}

/// Formats a duration as whole milliseconds.
pub fn ms(took: Duration) -> String {
    took.as_millis().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_median_and_maximum() {
        let mut figures = Figures::default();
        for n in [5, 1, 3, 2, 400] {
            figures.add("commit", Duration::from_millis(n));
        }
        let line = figures.lines().pop().unwrap();
        assert_eq!(line.split_whitespace().collect::<Vec<_>>(), ["commit", "5", "3", "5", "400"]);
    }
}
