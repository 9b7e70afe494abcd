//! Generates `docs/reference/bench.md`.

use super::rounded;
use crate::bench::contender::Contender;
use crate::bench::sheet::{Line, Sheet};
use crate::bench::workloads::{self, Workload};

const SECTION: &str = "\n## ";
const MACHINE: &str = "Build and machine: ";

const INTRODUCTION: &str = "# Bench

All figures of `cargo x bench`, which writes this page with `--page`. [Performance](../performance.md) explains those
that matter most. Each section names the build and the machine that it was measured with.
";

const METHOD: &str = "## Method

- Both brokers get the same `server.properties`, and run one after the other. They share the cores with their clients.
  Kafka has the heap and the garbage collector of `kafka-server-start.sh`.
- Neither broker syncs a record before it answers, except in `durable`. A single Ottla node would by default, so the
  file turns that off: it sets `log.flush.interval.messages` to Kafka's default value.
- A broker runs each load until it has *settled*: its CPU for a unit of work has stopped falling, and its JIT compilers
  are at rest. That is when the median of the last three windows is at most 3 % below that of the three before, and the
  compilers take at most 5 % of its CPU or 1 % of a core. A window has 10 seconds on a cluster, and at least 5 on one
  node.
- The rounds follow on the same processes. The column *warm-up* has the time before them, for Ottla and for Kafka.
  After 8 minutes on a cluster, or 4 on one node, a broker is measured as it is, and the row says *not settled*.
  `--seconds` sets the window on a cluster, and the other times follow it.
- Starts, failovers and the memory of a new node have no warm-up. Each of their rounds has new processes.
- A figure is the median of the rounds, with the lowest and the highest in parentheses. Rounds on the same processes
  differ less than whole runs do. The ratio is Ottla's figure divided by Kafka's.
- *CPU* is that of the brokers' processes, in steps of 10 ms. *CPU ms/s* is for the records that are due in one second.
  *CPU of the machine* adds the client and the kernel's threads, until all is synced: Ottla starts its write-back
  itself, while Kafka's shows only there.
- *Use of the machine* is the share of all cores that brokers and clients took. Near 100 %, requests queue up and share
  their costs, so the ratio of CPU says little.

To repeat a part, name it: `cargo x bench --only steady,tools`. To compare two builds, add `--against ottla,baseline`,
and set `OTTLA_BASELINE` to the other executable.
";

/// Returns the page with a section for each workload that the sheet has whole. The other sections of the `old` page stay,
/// so that a long run can be made in parts. A workload that has failed loses its figures.
pub fn page(old: &str, sheet: &Sheet, machine: &str, method: &str) -> String {
    let method = format!("{method}\n{MACHINE}{machine}");
    let minutes: u64 = workloads::ALL.iter().map(|workload| workload.minutes).sum();
    let mut page = format!("{INTRODUCTION}\nThe whole bench takes about {minutes} minutes on two cores.\n\n{METHOD}");
    for workload in &workloads::ALL {
        let heading = format!("`{}`\n", workload.name);
        let lines: Vec<&Line> = sheet.lines.iter().filter(|line| line.workload == workload.name).collect();
        let has_failed = sheet.failures.contains_key(workload.name);
        let old_body = old.split(SECTION).find_map(|section| section.strip_prefix(&heading));
        let body = if !has_failed && !lines.is_empty() {
            section(workload, &lines, &method)
        } else if !has_failed && let Some(body) = old_body {
            body.to_owned()
        } else {
            format!("\n{}\n\nNot measured.\n", workload.about)
        };
        page += &format!("{SECTION}{heading}{body}");
    }
    page
}

/// Returns the builds and machines that the sections of a page name, each of them once.
pub fn machines(page: &str) -> String {
    let mut machines = Vec::new();
    for machine in page.lines().filter_map(|line| line.strip_prefix(MACHINE)) {
        if !machines.contains(&machine) {
            machines.push(machine);
        }
    }
    machines.join(" Some rows: ")
}

fn section(workload: &Workload, lines: &[&Line], method: &str) -> String {
    let rounds = lines.iter().flat_map(|line| line.samples.values()).map(Vec::len).min().unwrap_or_default();
    let mut text =
        format!("\n{}\n\nRounds: {rounds}. Time: about {} min. {method}\n\n", workload.about, workload.minutes);
    text += "| | unit | Ottla | Kafka | ratio | warm-up |\n|---|---|---:|---:|---:|---|\n";
    for line in lines {
        let ottla = figure(line, Contender::Ottla);
        let kafka = figure(line, Contender::Kafka);
        let ratio = line.ratio(Contender::Kafka).map_or("-".to_owned(), rounded);
        let warm_up = line.warm_up_text(&[Contender::Ottla, Contender::Kafka]);
        text += &format!("| {} | {} | {ottla} | {kafka} | {ratio} | {warm_up} |\n", line.title, line.unit.text());
    }
    text
}

/// Returns the median, with the lowest and the highest sample if there are several.
fn figure(line: &Line, contender: Contender) -> String {
    let Some(median) = line.median(contender) else { return "-".to_owned() };
    let samples = &line.samples[&contender];
    if samples.len() < 2 {
        return rounded(median);
    }
    let lowest = samples.iter().copied().fold(median, f64::min);
    let highest = samples.iter().copied().fold(median, f64::max);
    format!("{} ({}–{})", rounded(median), rounded(lowest), rounded(highest))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::bench::settling::WarmUp;
    use crate::bench::sheet::{NOT_MORE, Unit};

    fn sheet(workload: &'static str, title: &str) -> Sheet {
        let mut sheet = Sheet::default();
        sheet.begin(workload);
        sheet.add(title, Unit::Mib, NOT_MORE, Contender::Ottla, 1.0);
        sheet
    }

    #[test]
    fn a_row_has_its_spread_and_its_warm_up() {
        let mut sheet = Sheet::default();
        sheet.begin("load");
        for (contender, seconds, samples) in
            [(Contender::Ottla, 60, [0.0123, 1.26, 120.4]), (Contender::Kafka, 180, [9.99, 12.6, 14.0])]
        {
            let is_settled = contender == Contender::Ottla;
            let warm_up = WarmUp { took: Duration::from_secs(seconds), is_settled, windows: Vec::new() };
            sheet.after(contender, &warm_up, |sheet| {
                for sample in samples {
                    sheet.add("produce", Unit::Mib, NOT_MORE, contender, sample);
                }
            });
        }
        let row = "| produce | MiB | 1.3 (0.012–120) | 13 (10–14) | 0.10 | 60 s, not settled in 180 s |";
        assert!(page("", &sheet, "build", "how").contains(row));
    }

    #[test]
    fn a_run_keeps_the_other_sections_and_names_their_builds() {
        let first = page("", &sheet("load", "earlier"), "build 1", "how");
        let same = page(&first, &sheet("start", "later"), "build 1", "how");
        assert!(same.contains("| earlier |") && same.contains("| later |"));
        assert_eq!(page(&same, &Sheet::default(), "build 1", "how"), same);
        assert!(!page(&same, &sheet("load", "again"), "build 1", "how").contains("| earlier |"));
        assert_eq!(machines(&same), "build 1");
        let mixed = page(&same, &sheet("start", "later"), "build 2", "how");
        assert!(mixed.contains("| earlier |"));
        assert_eq!(machines(&mixed), "build 1 Some rows: build 2");
    }

    #[test]
    fn a_workload_that_has_failed_is_not_published() {
        let mut sheet = sheet("load", "partial");
        let old = page("", &sheet, "build", "how");
        sheet.fail("load", &anyhow::anyhow!("the broker has exited"));
        assert!(!page(&old, &sheet, "build", "how").contains("| partial |"));
    }
}
