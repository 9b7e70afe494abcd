//! The table of benchmark results. Each line holds the samples of each contender (a broker under test). The table shows
//! their medians, the ratios of the medians, and whether Ottla meets the line's aim (performance target).

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::Contender;
use super::settling::{Usage, WarmUp};

pub const GIB: f64 = (1u64 << 30) as f64;

// Targets for the ratio of Ottla's figure to Kafka's.
pub const NOT_WORSE: Aim = Aim::AtLeast(1.0);
pub const THRICE: Aim = Aim::AtLeast(3.0);
pub const NOT_MORE: Aim = Aim::AtMost(1.0);
pub const A_QUARTER: Aim = Aim::AtMost(0.25);
pub const A_FIFTH: Aim = Aim::AtMost(0.2);
pub const A_TENTH: Aim = Aim::AtMost(0.1);
pub const A_TWENTIETH: Aim = Aim::AtMost(0.05);

/// Unit of a table line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    MegabytesPerSecond,
    CpuSecondsPerGib,
    Milliseconds,
    Mib,
    Bytes,
    Count,
    PerSecond,
    PerCpuSecond,
    CpuMillisecondsPerSecond,
    Percent,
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
            Self::Count => "count",
            Self::PerSecond => "1/s",
            Self::PerCpuSecond => "1/CPU s",
            Self::CpuMillisecondsPerSecond => "CPU ms/s",
            Self::Percent => "%",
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
    /// The figure only explains others.
    None,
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
    /// Empty for a figure that is taken from new processes.
    warm_ups: BTreeMap<Contender, WarmUp>,
}

/// All lines of the table, in the order of their first measurement.
#[derive(Debug, Default)]
pub struct Sheet {
    pub lines: Vec<Line>,
    /// The errors of each workload that has failed.
    pub failures: BTreeMap<&'static str, Vec<String>>,
    workload: &'static str,
    /// What the samples that are being added have followed.
    warm_up: Option<(Contender, WarmUp)>,
}

impl Sheet {
    /// Names the workload of the lines that follow.
    pub fn begin(&mut self, workload: &'static str) {
        self.workload = workload;
    }

    /// Calls `rounds`, and notes the contender's warm-up in the lines that it adds to.
    pub fn after<T>(&mut self, contender: Contender, warm_up: &WarmUp, rounds: impl FnOnce(&mut Self) -> T) -> T {
        self.warm_up = Some((contender, warm_up.clone()));
        let result = rounds(self);
        self.warm_up = None;
        result
    }

    /// Returns true within [`Sheet::after`].
    pub fn is_warmed_up(&self) -> bool {
        self.warm_up.is_some()
    }

    pub fn fail(&mut self, workload: &'static str, error: &anyhow::Error) {
        eprintln!("{workload} has failed: {error:#}");
        self.failures.entry(workload).or_default().push(format!("{error:#}"));
    }

    pub fn add(&mut self, title: &str, unit: Unit, aim: Aim, contender: Contender, sample: f64) {
        let at = self.lines.iter().position(|line| line.title == title).unwrap_or_else(|| {
            self.lines.push(Line {
                workload: self.workload,
                title: title.to_owned(),
                unit,
                aim,
                samples: BTreeMap::new(),
                warm_ups: BTreeMap::new(),
            });
            self.lines.len() - 1
        });
        if let Some(line) = self.lines.get_mut(at) {
            line.samples.entry(contender).or_default().push(sample);
            line.warm_ups.extend(self.warm_up.clone());
        }
    }

    /// Returns a table with medians, and the ratio of Ottla's median to that of each other contender.
    pub fn markdown(&self) -> String {
        let measured: BTreeSet<Contender> = self.lines.iter().flat_map(|line| line.samples.keys().copied()).collect();
        let all: Vec<Contender> = measured.into_iter().collect();
        let others: Vec<Contender> = all.iter().copied().filter(|it| *it != Contender::Ottla).collect();
        let mut head = vec![String::new(), "unit".to_owned()];
        head.extend(all.iter().map(|contender| contender.text().to_owned()));
        head.extend(others.iter().map(|other| format!("ottla/{}", other.text())));
        head.extend(["aim".to_owned(), "warm-up".to_owned()]);
        let mut text = format!("| {} |\n|{}\n", head.join(" | "), "---|".repeat(head.len()));
        for line in &self.lines {
            let mut cells = vec![line.title.clone(), line.unit.text().to_owned()];
            cells.extend(all.iter().map(|it| line.median(*it).map_or("-".to_owned(), |value| format!("{value:.2}"))));
            cells.extend(others.iter().map(|it| line.ratio(*it).map_or("-".to_owned(), |value| format!("{value:.3}"))));
            cells.extend([line.verdict(), line.warm_up_text(&all)]);
            text += &format!("| {} |\n", cells.join(" | "));
        }
        text
    }

    /// Returns the table with all samples as JSON.
    pub fn json(&self) -> Value {
        let line = |line: &Line| {
            let figures: BTreeMap<&str, Value> =
                line.samples.keys().map(|contender| (contender.text(), line.json(*contender))).collect();
            json!({ "workload": line.workload, "row": line.title, "unit": line.unit.text(), "figures": figures,
                "ottla_to_kafka": line.ratio(Contender::Kafka), "aim_met": line.is_met() })
        };
        Value::Array(self.lines.iter().map(line).collect())
    }

    /// Returns the number of lines whose aim can be evaluated: those with settled figures for both Ottla and Kafka.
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

    /// Returns false if a contender was measured before it had settled.
    pub fn is_settled(&self) -> bool {
        self.warm_ups.values().all(|warm_up| warm_up.is_settled)
    }

    /// Returns the warm-ups of these contenders, in their order.
    pub fn warm_up_text(&self, contenders: &[Contender]) -> String {
        if self.warm_ups.is_empty() {
            return "-".to_owned();
        }
        let text = |contender| self.warm_ups.get(contender).map_or("-".to_owned(), WarmUp::text);
        contenders.iter().map(text).collect::<Vec<_>>().join(", ")
    }

    fn json(&self, contender: Contender) -> Value {
        let warm_up = self.warm_ups.get(&contender).map(|warm_up| {
            let each = |figure: fn(&Usage) -> f64| warm_up.windows.iter().map(figure).collect::<Vec<f64>>();
            json!({ "seconds": warm_up.took.as_secs_f64(), "settled": warm_up.is_settled,
                "costs": each(Usage::cost), "compiling": each(Usage::compiling_share) })
        });
        json!({ "median": self.median(contender), "samples": self.samples.get(&contender), "warm_up": warm_up })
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
            (Aim::None, _) | (_, None) => "-".to_owned(),
        }
    }

    /// A broker that has not settled makes no aim met or missed.
    fn is_met(&self) -> Option<bool> {
        if !self.is_settled() {
            return None;
        }
        let ratio = self.ratio(Contender::Kafka)?;
        Some(match self.aim {
            Aim::AtLeast(least) => ratio >= least,
            Aim::AtMost(most) => ratio <= most,
            Aim::None => return None,
            Aim::Under(bound) => self.median(Contender::Ottla)? < bound,
            Aim::NoMoreAndUnder(bound) => ratio <= 1.0 && self.median(Contender::Ottla)? < bound,
        })
    }
}

pub fn median(samples: &[f64]) -> Option<f64> {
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
        assert!(sheet.markdown().contains("| produce | MB/s | 90.00 | 100.00 | 0.900 | >= 1 MISSED | - |"));
    }

    #[test]
    fn a_lead_over_a_broker_that_has_not_settled_meets_no_aim() {
        let mut sheet = Sheet::default();
        sheet.add("CPU", Unit::Mib, A_FIFTH, Contender::Ottla, 180.0);
        sheet.after(Contender::Kafka, &WarmUp::default(), |sheet| {
            sheet.add("CPU", Unit::Mib, A_FIFTH, Contender::Kafka, 1500.0);
        });
        assert_eq!(sheet.aims(), 0);
        assert!(sheet.markdown().contains("| 0.120 | - | -, not settled in 0 s |"));
    }

    #[test]
    fn the_median_is_the_middle_sample_or_the_mean_of_the_middle_two() {
        assert_eq!(median(&[3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(&[4.0, 1.0]), Some(2.5));
        assert_eq!(median(&[]), None);
    }
}
