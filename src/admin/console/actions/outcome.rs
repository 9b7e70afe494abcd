//! Shows what a command would do or has done.

use maud::{Html, html};
use serde_json::Value;
use tools::queries::{Report, ToolError};
use web::StatusCode;

use super::for_forms;
use crate::layout::table::Table;
use crate::layout::{self, Tone, format};

/// The maximum number of partitions or warnings that are listed.
const MAX_ROWS: usize = 200;

fn error_codes(report: &Report) -> Vec<&str> {
    let entries = report.json().as_object().into_iter().flat_map(|fields| fields.values()).filter_map(Value::as_array);
    entries.flatten().filter_map(|entry| entry["error"]["code"].as_str()).collect()
}

/// Returns true if the command's one change was refused because it removes unread records.
pub fn needs_force(report: &Report) -> bool {
    error_codes(report) == ["NEEDS_FORCE"]
}

/// Returns true if the command has found nothing to change.
pub fn is_needless(report: &Report) -> bool {
    let is_empty = |field: &str| report.json()[field].as_array().is_some_and(Vec::is_empty);
    !report.has_failures() && (is_empty("changes") || (is_empty("moves") && elections(report) == 0))
}

fn elections(report: &Report) -> usize {
    report.json()["elections"].as_u64().unwrap_or_default() as usize
}

/// Renders an error that has ended a command.
pub fn error(error: &ToolError) -> Html {
    layout::notice(Tone::Bad, layout::advice(for_forms(error)))
}

pub fn headline(tone: Tone, text: &str) -> Html {
    layout::notice(tone, html! { h2 { (text) } })
}

/// Returns the status of a report with failures.
pub fn status(report: &Report) -> StatusCode {
    let codes = error_codes(report);
    let has = |part: &str| codes.iter().any(|code| code.contains(part));
    if has("AUTHORIZATION_FAILED") {
        StatusCode::FORBIDDEN
    } else if has("CONNECTION_FAILED") || has("TIMED_OUT") || has("NOT_AVAILABLE") {
        StatusCode::BAD_GATEWAY
    } else {
        StatusCode::BAD_REQUEST
    }
}

/// Renders old and new values side by side.
pub fn changes(changes: &[(String, Html, Html)]) -> Html {
    let table = Table::<(String, Html, Html)>::new("")
        .text("", |(name, ..)| html! { span.name { (name) } })
        .text("Old", |(_, old, _)| html! { div.setting.old { (old) } })
        .text("New", |(.., new)| html! { div.setting.changed { (new) } });
    html! { @if !changes.is_empty() { (table.all(changes)) } }
}

/// Renders the consequences of a change, such as the records that it removes.
pub fn warnings(report: &Report) -> Html {
    let warnings = report.warnings();
    html! {
        @for warning in warnings.iter().take(MAX_ROWS) { (layout::notice(Tone::Warn, layout::advice(for_forms(warning)))) }
        @if warnings.len() > MAX_ROWS {
            (layout::empty(format!("And {} more.", format::count(warnings.len() - MAX_ROWS))))
        }
    }
}

/// Renders offsets and moves as a table, and any other report as its text.
pub fn details(report: &Report) -> Html {
    let offset = |value: &Value| format::known(value.as_i64(), format::number);
    let nodes =
        |value: &Value| value.as_array().into_iter().flatten().map(Value::to_string).collect::<Vec<_>>().join(", ");
    match (report.json()["offsets"].as_array(), report.json()["moves"].as_array()) {
        (Some(offsets), _) => partitions(offsets, [("Old offset", "old_offset"), ("New offset", "new_offset")], offset),
        (_, Some(moves)) if moves.is_empty() && elections(report) > 0 => only_elections(report),
        (_, Some(moves)) => partitions(moves, [("Old replicas", "from"), ("New replicas", "to")], nodes),
        _ => html! { pre.output { (for_forms(report.text())) } },
    }
}

fn only_elections(report: &Report) -> Html {
    let failures = report.json()["failed_elections"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let count = format::counted(elections(report), "partition");
    html! {
        (layout::empty(format!("No replica moves. Only the leader changes, in {count}.")))
        @for failure in failures.take(MAX_ROWS) { (layout::notice(Tone::Bad, layout::advice(failure))) }
    }
}

/// Renders a row for each partition, with its old and its new value. For each of these two values, `columns` has the
/// column's title and the name of the JSON field that holds the value.
fn partitions(entries: &[Value], columns: [(&'static str, &str); 2], text: fn(&Value) -> String) -> Html {
    let mut rows: Vec<&Value> = entries.iter().collect();
    rows.sort_by_key(|row| row["error"].is_null());
    rows.truncate(MAX_ROWS);
    let [(old_title, old), (new_title, new)] = columns;
    let partition = |row: &&Value| {
        html! { (layout::topic_link(row["topic"].as_str().unwrap_or_default())) " " span.tag { (row["partition"]) } }
    };
    let table = Table::<&Value>::new("Nothing needs to change.")
        .text("Partition", partition)
        .right(old_title, |row| html! { span.quiet { (text(&row[old])) } })
        .right(new_title, |row| {
            html! {
                @match row["error"]["message"].as_str() {
                    Some(error) => span.alarm { (layout::advice(for_forms(error))) }, None => strong { (text(&row[new])) }
                }
            }
        });
    html! {
        div.tall { (table.all(&rows)) }
        @if entries.len() > MAX_ROWS {
            (layout::empty(format!("And {} more.", format::count(entries.len() - MAX_ROWS))))
        }
    }
}
