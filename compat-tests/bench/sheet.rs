//! The table of benchmark results. Each line holds the samples of each contender (a broker under test). The table shows
//! their medians, the ratios of the medians, and whether Ottla meets the line's aim (performance target).

use std::collections::BTreeMap;
use std::fmt::Write;

use serde_json::{Value, json};

use super::Contender;

/// Unit of a table line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    MegabytesPerSecond,
    CpuSecondsPerGib,
    Milliseconds,
    Mib,
    Bytes,
    PerSecond,
    CpuMicroseconds,
    PercentOfCore,
    /// Ratio of two figures of the same contender.
    Times,
}

impl Unit {
    pub fn text(self) -> &'static str {
        match self {
            Self::MegabytesPerSecond => "MB/s",
            Self::CpuSecondsPerGib => "CPU s/GiB",
            Self::Milliseconds => "ms",
            Self::Mib => "MiB",
            Self::Bytes => "B",
            Self::PerSecond => "1/s",
            Self::CpuMicroseconds => "CPU us",
            Self::PercentOfCore => "% of a core",
            Self::Times => "times",
        }
    }
}

/// Performance target of a table line: a limit on Ottla's figure, or on the ratio of that figure to Kafka's.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Aim {
    /// Ottla / Kafka is at least this.
    AtLeast(f64),
    /// Ottla / Kafka is at most this.
    AtMost(f64),
    /// Ottla's figure is below this value, and no higher than Kafka's.
    NoMoreAndUnder(f64),
    /// Ottla's figure is below this value.
    Under(f64),
}

/// One figure of all contenders.
#[derive(Debug)]
pub struct Line {
    /// The name that selects it in `--only`.
    pub workload: &'static str,
    pub title: String,
    pub unit: Unit,
    aim: Aim,
    pub samples: BTreeMap<Contender, Vec<f64>>,
}

/// All lines of the table, in the order of their first measurement.
#[derive(Debug, Default)]
pub struct Sheet {
    pub lines: Vec<Line>,
    workload: &'static str,
}

impl Sheet {
    /// Names the workload of the lines that follow.
    pub fn begin(&mut self, workload: &'static str) {
        self.workload = workload;
    }

    pub fn add(&mut self, title: &str, unit: Unit, aim: Aim, contender: Contender, sample: f64) {
        let at = self.lines.iter().position(|line| line.title == title).unwrap_or_else(|| {
            self.lines.push(Line {
                workload: self.workload,
                title: title.to_owned(),
                unit,
                aim,
                samples: BTreeMap::new(),
            });
            self.lines.len() - 1
        });
        if let Some(line) = self.lines.get_mut(at) {
            line.samples.entry(contender).or_default().push(sample);
        }
    }

    /// Returns a table with medians, and the ratio of Ottla's median to that of each other contender.
    pub fn markdown(&self) -> String {
        let mut others = vec![Contender::Kafka, Contender::Floor];
        let has_run = |contender: &Contender| self.lines.iter().any(|line| line.samples.contains_key(contender));
        others.extend(Contender::VARIANTS.into_iter().filter(has_run));
        let cells =
            |cell: &dyn Fn(Contender) -> String| others.iter().copied().map(cell).collect::<Vec<_>>().join(" | ");
        let mut text = format!(
            "| | unit | ottla | {} | {} | aim |\n|---|---|---:|{}---|\n",
            cells(&|other| other.text().to_owned()),
            cells(&|other| format!("ottla/{}", other.text())),
            "---:|".repeat(2 * others.len()),
        );
        for line in &self.lines {
            let figure = |contender| line.median(contender).map_or("-".to_owned(), |value| format!("{value:.2}"));
            let ratio = |contender| line.ratio(contender).map_or("-".to_owned(), |value| format!("{value:.3}"));
            let aim = line.verdict();
            // Writing to a String never fails, so ignore the result.
            let _ = writeln!(
                text,
                "| {} | {} | {} | {} | {} | {aim} |",
                line.title,
                line.unit.text(),
                figure(Contender::Ottla),
                cells(&figure),
                cells(&ratio),
            );
        }
        text
    }

    /// Returns the table with all samples as JSON.
    pub fn json(&self) -> Value {
        let line = |line: &Line| {
            let figures: BTreeMap<&str, Value> = line
                .samples
                .iter()
                .map(|(contender, samples)| {
                    (contender.text(), json!({ "median": median(samples), "samples": samples }))
                })
                .collect();
            json!({ "workload": line.workload, "row": line.title, "unit": line.unit.text(), "figures": figures,
                "ottla_to_kafka": line.ratio(Contender::Kafka), "aim_met": line.is_met() })
        };
        Value::Array(self.lines.iter().map(line).collect())
    }

    /// Returns the number of lines whose aim can be evaluated: those with figures for both Ottla and Kafka.
    pub fn aims(&self) -> usize {
        self.lines.iter().filter(|line| line.is_met().is_some()).count()
    }

    /// Returns a description of each line that misses its aim.
    pub fn missed(&self) -> Vec<String> {
        let missed = self.lines.iter().filter(|line| line.is_met() == Some(false));
        missed
            .map(|line| {
                format!(
                    "{} (aim {:?}; ottla/kafka is {:.3})",
                    line.title,
                    line.aim,
                    line.ratio(Contender::Kafka).unwrap_or_default()
                )
            })
            .collect()
    }
}

impl Line {
    pub fn median(&self, contender: Contender) -> Option<f64> {
        median(self.samples.get(&contender)?)
    }

    pub fn ratio(&self, to: Contender) -> Option<f64> {
        let to = self.median(to).filter(|value| *value > 0.0)?;
        Some(self.median(Contender::Ottla)? / to)
    }

    /// Returns the aim and whether it is met.
    pub fn verdict(&self) -> String {
        match (self.aim, self.is_met()) {
            (Aim::AtLeast(ratio), Some(met)) => format!(">= {ratio} {}", if met { "met" } else { "MISSED" }),
            (Aim::AtMost(ratio), Some(met)) => format!("<= {ratio} {}", if met { "met" } else { "MISSED" }),
            (Aim::NoMoreAndUnder(bound), Some(met)) => {
                format!("<= 1, < {bound} {}", if met { "met" } else { "MISSED" })
            }
            (Aim::Under(bound), Some(met)) => format!("< {bound} {}", if met { "met" } else { "MISSED" }),
            (_, None) => "-".to_owned(),
        }
    }

    fn is_met(&self) -> Option<bool> {
        let ratio = self.ratio(Contender::Kafka)?;
        Some(match self.aim {
            Aim::AtLeast(least) => ratio >= least,
            Aim::AtMost(most) => ratio <= most,
            Aim::Under(bound) => self.median(Contender::Ottla)? < bound,
            Aim::NoMoreAndUnder(bound) => ratio <= 1.0 && self.median(Contender::Ottla)? < bound,
        })
    }
}

fn median(samples: &[f64]) -> Option<f64> {
    let mut sorted = samples.to_vec();
    sorted.sort_by(f64::total_cmp);
    let (low, high) = (sorted.get(sorted.len().checked_sub(1)? / 2)?, sorted.get(sorted.len() / 2)?);
    Some((low + high) / 2.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_outside_their_limits_are_reported_as_missed() {
        let mut sheet = Sheet::default();
        for (contender, value) in [(Contender::Ottla, 90.0), (Contender::Kafka, 100.0)] {
            sheet.add("produce", Unit::MegabytesPerSecond, Aim::AtLeast(1.0), contender, value);
            sheet.add("memory", Unit::Mib, Aim::AtMost(0.1), contender, value);
            sheet.add("latency", Unit::Milliseconds, Aim::AtMost(1.0), contender, value);
        }
        sheet.add("alone", Unit::Mib, Aim::AtMost(1.0), Contender::Ottla, 1.0);
        sheet.add("bound", Unit::Mib, Aim::NoMoreAndUnder(89.0), Contender::Ottla, 90.0);
        sheet.add("bound", Unit::Mib, Aim::NoMoreAndUnder(89.0), Contender::Kafka, 100.0);
        assert_eq!(sheet.missed().len(), 3);
        assert_eq!(sheet.aims(), 4);
        assert!(sheet.markdown().contains("| produce | MB/s | 90.00 | 100.00 | - | 0.900 | - | >= 1 MISSED |"));
    }

    #[test]
    fn the_median_is_the_middle_sample_or_the_mean_of_the_middle_two() {
        assert_eq!(median(&[3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(&[4.0, 1.0]), Some(2.5));
        assert_eq!(median(&[]), None);
    }
}
