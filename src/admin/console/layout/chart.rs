//! Line charts, as SVG that stretches to any width. The labels are HTML, so they keep their size.

use std::fmt::Write as _;

use maud::{Html, html};
use model::Timestamp;

use super::format;

/// The size of the drawing, in its own units.
const WIDTH: f64 = 600.0;
const HEIGHT: f64 = 100.0;
/// The shortest time that the axis spans, in milliseconds.
const MIN_SPAN_MS: i64 = 120_000;

/// What the values of a chart measure.
#[derive(Clone, Copy)]
pub struct Unit {
    pub format: fn(f64) -> String,
    /// The factor between the unit's prefixes: 1024 for bytes.
    pub base: f64,
}

/// A line: its name, and its value at each time. `None` is a gap.
pub type Line = (&'static str, Vec<Option<f32>>);

/// Renders a chart of up to two lines. The legend has their latest values.
pub fn chart(title: &str, unit: Unit, times: &[Timestamp], lines: &[Line]) -> Html {
    let highest = lines.iter().flat_map(|(_, values)| values.iter().flatten()).fold(0.0_f32, |a, b| a.max(*b));
    let top = round_up(highest.into(), unit.base);
    let end = times.last().map_or(0, |time| time.0);
    let span = times.first().map_or(0, |start| end - start.0).max(MIN_SPAN_MS);
    let xs: Vec<f64> = times.iter().map(|time| WIDTH - (end - time.0) as f64 / span as f64 * WIDTH).collect();
    let text = |value: &Option<f32>| format::known(value.map(f64::from), unit.format);
    // Encode the position, time and values of each point for the script, which shows the values under the mouse
    // pointer.
    let points = xs.iter().zip(times).enumerate().map(|(at, (x, time))| {
        let values = lines.iter().map(|(_, values)| text(values.get(at).unwrap_or(&None)));
        format!("{x:.0}|{}|{}", clock(time.0, 8), values.collect::<Vec<_>>().join("|"))
    });
    html! {
        figure.card.chart data-points=(points.collect::<Vec<_>>().join(";")) {
            figcaption { h2 { (title) } time.quiet {} }
            dl.legend {
                @for (name, values) in lines { div { dt { (name) } dd { (text(values.last().unwrap_or(&None))) } } }
            }
            div.plot {
                div.y { @for value in [top, top / 2.0] { span { ((unit.format)(value)) } } span { "0" } }
                svg viewBox="0 0 600 100" preserveAspectRatio="none" role="img" aria-label=(title) {
                    path.grid d="M0 0H600M0 50H600M0 100H600" {}
                    @for (_, values) in lines {
                        @let (line, area) = paths(&xs, values, top);
                        g { path.area d=(area) {} path.line d=(line) {} }
                    }
                    path.cursor {}
                }
                div.x { @for time in [end - span, end - span / 2, end] { span { (clock(time, 5)) } } }
            }
        }
    }
}

/// Renders evenly spaced values as a line without axes, for a row of a table.
pub fn sparkline(values: &[Option<f32>]) -> Html {
    let highest = values.iter().flatten().fold(0.0_f32, |a, b| a.max(*b));
    let xs: Vec<f64> = (0..values.len()).map(|at| at as f64 * WIDTH / (values.len().max(2) - 1) as f64).collect();
    html! {
        @if highest > 0.0 {
            @let (line, area) = paths(&xs, values, highest.into());
            svg.sparkline viewBox="0 0 600 100" preserveAspectRatio="none" aria-hidden="true" {
                path.area d=(area) {}
                path.line d=(line) {}
            }
        }
    }
}

/// Formats the first characters of a time of day.
fn clock(ms: i64, length: usize) -> String {
    format::exact_time(ms).chars().skip("2026-01-31 ".len()).take(length).collect()
}

/// Returns the top of the axis: the next round number whose half is round too.
fn round_up(value: f64, base: f64) -> f64 {
    if value <= 0.0 {
        return 2.0;
    }
    let prefix = base.powf(value.log(base).floor().max(0.0));
    let decade = 10_f64.powf((value / prefix).log10().floor());
    let step = [1.0, 2.0, 3.0, 4.0, 6.0, 8.0].into_iter().find(|step| step * decade * prefix >= value).unwrap_or(10.0);
    if step * decade >= 1000.0 { base * prefix } else { step * decade * prefix }
}

/// Returns the SVG paths of a line and of the area below it.
fn paths(xs: &[f64], values: &[Option<f32>], top: f64) -> (String, String) {
    let points: Vec<_> = xs.iter().zip(values).map(|(x, value)| Some((*x, f64::from((*value)?)))).collect();
    let (mut line, mut area) = (String::new(), String::new());
    for run in points.split(Option::is_none) {
        let (Some(Some((first, _))), Some(Some((last, _)))) = (run.first(), run.last()) else { continue };
        let pairs = run.iter().flatten().map(|(x, value)| format!("{x:.1} {:.1}", HEIGHT - value / top * HEIGHT));
        let pairs = pairs.collect::<Vec<_>>().join(" ");
        // Ignore the results: writing to a string cannot fail. `h0` makes a single point visible.
        let _ = write!(line, "M{pairs}h0");
        let _ = write!(area, "M{first:.1} {HEIGHT} {pairs} {last:.1} {HEIGHT}z");
    }
    (line, area)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_axis_ends_at_a_round_number_of_its_unit() {
        let tops = [(0.0, 1000.0), (0.25, 1000.0), (730.0, 1000.0), (1010.0, 1024.0), (5e6, 1024.0)];
        let expected = ["2", "0.3", "800", "1 KiB", "6 MiB"];
        for ((value, base), expected) in tops.into_iter().zip(expected) {
            let format = if base > 1000.0 { format::size } else { format::compact };
            assert_eq!(format(round_up(value, base)), expected);
        }
    }

    #[test]
    fn an_unknown_value_interrupts_the_line() {
        let (line, _) = paths(&[0.0, 10.0, 20.0, 30.0], &[Some(0.0), Some(2.0), None, Some(4.0)], 4.0);
        assert_eq!(line, "M0.0 100.0 10.0 50.0h0M30.0 0.0h0");
    }
}
