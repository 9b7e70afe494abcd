//! Writes the results into the manual. The reference page has a section for each workload, which a run replaces if it
//! has measured that workload. The page on performance takes its tables and plots from there.

mod plot;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use anyhow::{Context, Result};

use super::Contender;
use super::sheet::{Line, Sheet};
use crate::kit::jars::Release;

const SECTION: &str = "\n## ";
/// In a row of `performance.md`, the words are followed by a comment with the title of the row that has its figures.
const TITLE: (&str, &str) = (" <!-- ", " --> |");

/// The file and the caption of each plot, and the unit of the rows in it.
const PLOTS: [(&str, &str, &str); 2] = [
    ("cpu", "CPU for each GiB, relative to Apache Kafka (shorter is better)", "CPU s/GiB"),
    ("waits", "Waits, relative to Apache Kafka (shorter is better)", "ms"),
];

/// Updates the pages and the plots in `docs`. `command` is what was run, and `noise` what has disturbed it.
///
/// # Errors
/// A page cannot be read or written, or the machine cannot be described.
pub fn write(docs: &Path, sheet: &Sheet, command: &str, noise: &str) -> Result<()> {
    let (reference_path, page_path) = (docs.join("reference/bench.md"), docs.join("performance.md"));
    let method = format!("    {command}\n\n{}\n{noise}", machine()?);
    let reference = with_sections(&std::fs::read_to_string(&reference_path)?, sheet, &method)?;
    std::fs::write(reference_path, &reference)?;
    let (page, mut updated) = (std::fs::read_to_string(&page_path)?, String::new());
    let mut ratios: BTreeMap<&str, Vec<(&str, f64)>> = BTreeMap::new();
    for line in page.lines() {
        let Some((words, title, [unit, ottla, kafka, ratio])) = figures_for(line, &reference) else {
            writeln!(updated, "{line}")?;
            continue;
        };
        writeln!(updated, "| {words}{}{title}{} {unit} | {ottla} | {kafka} | {ratio} |", TITLE.0, TITLE.1)?;
        ratios.entry(unit).or_default().extend(ratio.parse().map(|ratio| (words, ratio)));
    }
    for (name, caption, unit) in PLOTS {
        if let Some(ratios) = ratios.get(unit) {
            plot::plot(&docs.join(format!("performance/{name}.svg")), caption, ratios)?;
        }
    }
    Ok(std::fs::write(page_path, updated)?)
}

/// Returns the words and the title of a row of `performance.md`, with the unit, the medians and the ratio for it.
fn figures_for<'a>(line: &'a str, reference: &'a str) -> Option<(&'a str, &'a str, [&'a str; 4])> {
    let (words, rest) = line.strip_prefix("| ")?.split_once(TITLE.0)?;
    let (title, _) = rest.split_once(TITLE.1)?;
    let row = reference.lines().find_map(|row| row.strip_prefix(&format!("| {title} | "))?.strip_suffix(" |"))?;
    let cells = row.split(" | ").map(|cell| cell.split_once(" (").map_or(cell, |(median, _)| median));
    let [unit, ottla, kafka, .., ratio] = cells.collect::<Vec<_>>()[..] else { return None };
    Some((words, title, [unit, ottla, kafka, ratio]))
}

/// Returns the reference page with a new section for each workload of the sheet.
fn with_sections(page: &str, sheet: &Sheet, method: &str) -> Result<String> {
    let mut sections: Vec<String> = page.split(SECTION).map(str::to_owned).collect();
    let mut workloads: BTreeMap<&str, Vec<&Line>> = BTreeMap::new();
    sheet.lines.iter().for_each(|line| workloads.entry(line.workload).or_default().push(line));
    for (workload, lines) in workloads {
        let heading = format!("`{workload}`\n");
        let section = format!("{heading}\n{method}\n\n{}", table(&lines)?);
        match sections.iter_mut().find(|old| old.starts_with(&heading)) {
            Some(old) => *old = section,
            None => sections.push(section),
        }
    }
    Ok(sections.join(SECTION))
}

fn table(lines: &[&Line]) -> Result<String> {
    let has_floor = lines.iter().any(|line| line.samples.contains_key(&Contender::Floor));
    let (floor, floor_rule) = if has_floor { (" floor |", "---:|") } else { ("", "") };
    let mut text = format!("| | unit | Ottla | Kafka |{floor} ratio |\n|---|---|---:|---:|{floor_rule}---:|\n");
    for line in lines {
        let (ottla, kafka) = (figure(line, Contender::Ottla), figure(line, Contender::Kafka));
        let floor = if has_floor { format!(" {} |", figure(line, Contender::Floor)) } else { String::new() };
        let ratio = line.ratio(Contender::Kafka).map_or("-".to_owned(), rounded);
        writeln!(text, "| {} | {} | {ottla} | {kafka} |{floor} {ratio} |", line.title, line.unit.text())?;
    }
    Ok(text)
}

/// Returns the median, with the lowest and the highest sample if there are several.
fn figure(line: &Line, contender: Contender) -> String {
    let (Some(median), Some(samples)) = (line.median(contender), line.samples.get(&contender)) else {
        return "-".to_owned();
    };
    let (low, high) = samples.iter().fold((median, median), |(low, high), it| (it.min(low), it.max(high)));
    if samples.len() < 2 {
        rounded(median)
    } else {
        format!("{} ({}–{})", rounded(median), rounded(low), rounded(high))
    }
}

/// Keeps at least two significant digits.
fn rounded(value: f64) -> String {
    let decimals = [10.0, 1.0, 0.1].iter().position(|limit| value >= *limit).unwrap_or(3);
    format!("{value:.decimals$}")
}

fn machine() -> Result<String> {
    let read = |path: &str| std::fs::read_to_string(path).with_context(|| format!("cannot read {path}"));
    let field = |path: &str, name: &str| {
        let text = read(path)?;
        let value = text.lines().find_map(|line| line.strip_prefix(name)?.split_once(':'));
        anyhow::Ok(value.map_or("unknown", |(_, value)| value.trim()).to_owned())
    };
    let memory_kib: f64 = field("/proc/meminfo", "MemTotal")?.trim_end_matches(" kB").parse()?;
    let first_line = |program: &Path| {
        let output = std::process::Command::new(program).arg("--version").output()?;
        anyhow::Ok(String::from_utf8_lossy(&output.stdout).lines().next().unwrap_or_default().to_owned())
    };
    Ok(format!(
        "{} cores ({}), {:.0} GiB of memory, Linux {};\n{}; Apache Kafka {} on {}.",
        std::thread::available_parallelism()?,
        field("/proc/cpuinfo", "model name")?,
        memory_kib / f64::from(1 << 20),
        read("/proc/sys/kernel/osrelease")?.trim().split('-').next().unwrap_or_default(),
        first_line(&crate::kit::paths::ottla()?)?,
        Release::Judge.version(),
        first_line(Path::new("java"))?,
    ))
}

#[cfg(test)]
mod tests {
    use super::super::sheet::{Aim, Unit};
    use super::*;

    #[test]
    fn a_run_replaces_only_its_own_sections() {
        let mut sheet = Sheet::default();
        sheet.begin("load-1");
        for (contender, sample) in [(Contender::Ottla, 1.0), (Contender::Ottla, 3.0), (Contender::Kafka, 8.0)] {
            sheet.add("produce", Unit::Mib, Aim::AtMost(1.0), contender, sample);
        }
        let page = with_sections("# Bench\n\n## `load-12`\nkept\n\n## `load-1`\nstale\n", &sheet, "how").unwrap();
        assert!(page.starts_with("# Bench\n\n## `load-12`\nkept\n\n## `load-1`\n\nhow\n") && !page.contains("stale"));
        let figures = figures_for("| taking records <!-- produce --> | old |", &page);
        assert_eq!(figures, Some(("taking records", "produce", ["MiB", "2.0", "8.0", "0.25"])));
    }

    #[test]
    fn a_figure_has_its_spread() {
        let mut sheet = Sheet::default();
        for sample in [0.0123, 1.26, 120.4] {
            sheet.add("produce", Unit::Mib, Aim::AtMost(1.0), Contender::Ottla, sample);
        }
        assert_eq!(figure(&sheet.lines[0], Contender::Ottla), "1.3 (0.012–120)");
        assert_eq!(figure(&sheet.lines[0], Contender::Kafka), "-");
    }
}
