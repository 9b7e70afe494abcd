//! Writes the results as the manual's page on performance, with its plots.

use std::fmt::Write;
use std::path::Path;

use anyhow::{Context, Result};
use plotters::prelude::{
    BLACK, ChartBuilder, Color, IntoDrawingArea, IntoFont, IntoSegmentedCoord, PathElement, RGBColor, Rectangle,
    SVGBackend, SegmentValue, Text, WHITE,
};

use super::Contender;
use super::sheet::{Line, Sheet, Unit};
use crate::kit::jars::Release;

const INTRODUCTION: &str = include_str!("page.md");
const BETTER: RGBColor = RGBColor(0x1b, 0x7f, 0x79);
const WORSE: RGBColor = RGBColor(0xc2, 0x57, 0x1a);

/// The file, the caption and the unit of each plot.
const PLOTS: [(&str, &str, Unit); 2] = [
    ("cpu", "CPU for each GiB, relative to Apache Kafka (shorter is better)", Unit::CpuSecondsPerGib),
    ("throughput", "Throughput, relative to Apache Kafka (longer is better)", Unit::MegabytesPerSecond),
];

/// Writes `performance.md` and the folder `performance` in `docs`. `command` is what was run.
///
/// # Errors
/// A file cannot be written, or the machine cannot be described.
pub fn write(docs: &Path, sheet: &Sheet, command: &str) -> Result<()> {
    let mut text = INTRODUCTION.replace("{command}", command).replace("{machine}", &machine()?);
    std::fs::create_dir_all(docs.join("performance"))?;
    for (name, caption, unit) in PLOTS {
        let lines = sheet.lines.iter().filter(|line| line.unit == unit);
        let ratios: Vec<_> = lines.filter_map(|line| Some((&*line.title, line.ratio(Contender::Kafka)?))).collect();
        plot(&docs.join(format!("performance/{name}.svg")), caption, &ratios, unit == Unit::MegabytesPerSecond)?;
        writeln!(text, "\n![{caption}](performance/{name}.svg)")?;
    }
    let mut workloads: Vec<&str> = Vec::new();
    for line in &sheet.lines {
        if !workloads.contains(&line.workload) {
            workloads.push(line.workload);
        }
    }
    for workload in workloads {
        let lines: Vec<_> = sheet.lines.iter().filter(|line| line.workload == workload).collect();
        let has_floor = lines.iter().any(|line| line.samples.contains_key(&Contender::Floor));
        let (floor, floor_rule) = if has_floor { (" floor |", "---:|") } else { ("", "") };
        writeln!(text, "\n## `{workload}`\n\n| | unit | Ottla | Kafka |{floor} ratio | aim |")?;
        writeln!(text, "|---|---|---:|---:|{floor_rule}---:|---|")?;
        for line in lines {
            let (ottla, kafka) = (figure(line, Contender::Ottla), figure(line, Contender::Kafka));
            let floor = if has_floor { format!(" {} |", figure(line, Contender::Floor)) } else { String::new() };
            let ratio = line.ratio(Contender::Kafka).map_or("-".to_owned(), rounded);
            let (title, unit, aim) = (&line.title, line.unit.text(), line.verdict().to_lowercase());
            writeln!(text, "| {title} | {unit} | {ottla} | {kafka} |{floor} {ratio} | {aim} |")?;
        }
    }
    Ok(std::fs::write(docs.join("performance.md"), text)?)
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
        "- {} cores ({}), {:.0} GiB of memory, Linux {}\n- {}; Apache Kafka {} on {}",
        std::thread::available_parallelism()?,
        field("/proc/cpuinfo", "model name")?,
        memory_kib / f64::from(1 << 20),
        read("/proc/sys/kernel/osrelease")?.trim().split('-').next().unwrap_or_default(),
        first_line(&crate::kit::paths::ottla()?)?,
        Release::Judge.version(),
        first_line(Path::new("java"))?,
    ))
}

/// Draws a bar for each ratio, and a line at 1.
fn plot(path: &Path, caption: &str, ratios: &[(&str, f64)], is_more_better: bool) -> Result<()> {
    let count = ratios.len();
    let area = SVGBackend::new(path, (1000, 80 + 26 * u32::try_from(count)?)).into_drawing_area();
    area.fill(&WHITE)?;
    let end = ratios.iter().map(|(_, ratio)| *ratio).fold(1.0, f64::max) * 1.12;
    let mut chart = ChartBuilder::on(&area)
        .caption(caption, ("sans-serif", 22))
        .margin(10)
        .x_label_area_size(24)
        .y_label_area_size(540)
        .build_cartesian_2d(0.0..end, (0..count.saturating_sub(1)).into_segmented())?;
    let title = |row: &SegmentValue<usize>| {
        match row {
            SegmentValue::CenterOf(row) => ratios.iter().rev().nth(*row).map_or("", |(title, _)| title),
            _ => "",
        }
        .trim_end_matches(", CPU")
        .to_owned()
    };
    let font = ("sans-serif", 16).into_font();
    chart.configure_mesh().disable_mesh().y_labels(count).y_label_formatter(&title).label_style(font.clone()).draw()?;
    for (row, (_, ratio)) in ratios.iter().rev().enumerate() {
        let color = if (*ratio >= 1.0) == is_more_better { BETTER } else { WORSE };
        let corners = [(0.0, SegmentValue::Exact(row)), (*ratio, SegmentValue::Exact(row + 1))];
        let mut bar = Rectangle::new(corners, color.filled());
        bar.set_margin(4, 4, 0, 0);
        chart.draw_series([bar])?;
        let style = font.color(&BLACK).pos(plotters::style::text_anchor::Pos {
            h_pos: plotters::style::text_anchor::HPos::Left,
            v_pos: plotters::style::text_anchor::VPos::Center,
        });
        chart.draw_series([Text::new(rounded(*ratio), (ratio + end / 100.0, SegmentValue::CenterOf(row)), style)])?;
    }
    chart
        .draw_series([PathElement::new([(1.0, SegmentValue::Exact(0)), (1.0, SegmentValue::Last)], BLACK.mix(0.4))])?;
    Ok(area.present()?)
}

#[cfg(test)]
mod tests {
    use super::super::sheet::Aim;
    use super::*;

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
