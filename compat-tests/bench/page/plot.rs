//! A bar chart of ratios, of which the lower are the better.

use std::path::Path;

use anyhow::Result;
use plotters::prelude::{
    BLACK, ChartBuilder, Color, IntoDrawingArea, IntoFont, IntoSegmentedCoord, PathElement, RGBColor, Rectangle,
    SVGBackend, SegmentValue, Text, WHITE,
};

use super::rounded;

const BETTER: RGBColor = RGBColor(0x1b, 0x7f, 0x79);
const WORSE: RGBColor = RGBColor(0xc2, 0x57, 0x1a);

/// Draws a bar for each ratio, and a line at 1.
pub fn plot(path: &Path, caption: &str, ratios: &[(String, f64)]) -> Result<()> {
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
            SegmentValue::CenterOf(row) => ratios.iter().rev().nth(*row).map_or("", |(title, _)| title.as_str()),
            _ => "",
        }
        .to_owned()
    };
    let font = ("sans-serif", 16).into_font();
    chart.configure_mesh().disable_mesh().y_labels(count).y_label_formatter(&title).label_style(font.clone()).draw()?;
    for (row, (_, ratio)) in ratios.iter().rev().enumerate() {
        let color = if *ratio <= 1.0 { BETTER } else { WORSE };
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
