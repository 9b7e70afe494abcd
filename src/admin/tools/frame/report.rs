//! The output of a command: human-readable text, and the same information in JSON.

pub mod changes;
pub mod interruption;
pub mod removal;

use std::fmt::Display;
use std::io::{ErrorKind, Write as _};

use client::cluster::Missing;
use serde::Serialize;
use serde_json::Value;

use crate::frame::error::{ErrorReport, FailedCommand, ToolError};
use crate::frame::previewed::Values;
use crate::frame::printable::{printable, printable_lines};

/// The line that ends a dry run whose output would otherwise look like that of the real change.
pub const DRY_RUN: &str = "nothing was changed (dry run)\n";

/// A type of command output, which must implement `JsonSchema` so that it can be documented. The schemas are generated
/// by a test, so that bound applies only in test builds. In other builds, every type has this trait.
pub trait HasSchema {}

#[cfg(test)]
impl<T: schemars::JsonSchema> HasSchema for T {}

#[cfg(not(test))]
impl<T> HasSchema for T {}

/// The output of a command.
#[derive(Debug)]
pub struct Report {
    text: String,
    json: Value,
    has_failures: bool,
    missing: Vec<Missing>,
    /// Effects of a change that the user may not expect. They go to stderr, so that scripts can still parse stdout.
    warnings: Vec<String>,
    /// The error that ended the command midway.
    error: Option<ToolError>,
    /// What a dry run has worked out.
    previewed: Values,
    /// True if the change has begun, and the cluster is still working on it.
    is_unfinished: bool,
}

/// A part of a result that could not be found out.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Missing"))]
pub struct MissingPart {
    /// The part, such as `the groups of broker 2`.
    what: String,
    /// The cause.
    reason: String,
    /// True if the result has all its entries, and only some of their values are unknown.
    is_detail: bool,
}

impl From<&Missing> for MissingPart {
    fn from(missing: &Missing) -> Self {
        Self { what: missing.what.clone(), reason: missing.reason.clone(), is_detail: missing.is_detail }
    }
}

impl Report {
    /// Creates a report. `text` is the human-readable output; `json` must be an object.
    ///
    /// Control characters in `text` are escaped, except line breaks and tabs. Build the text with [`Table`] or
    /// [`lines`], which also escape line breaks and tabs inside values.
    pub fn new<T: Serialize + HasSchema>(text: impl Into<String>, json: &T) -> Self {
        Self::of(&text.into(), serde_json::to_value(json))
    }

    fn of(text: &str, json: serde_json::Result<Value>) -> Self {
        // Ignore the error: serialization fails only for maps with non-string keys.
        let json = json.unwrap_or_default();
        Self {
            text: printable_lines(text.as_bytes()),
            json,
            has_failures: false,
            missing: Vec::new(),
            warnings: Vec::new(),
            error: None,
            previewed: Values::None,
            is_unfinished: false,
        }
    }

    /// Returns an empty report, for a command that has already printed its output.
    pub fn printed() -> Self {
        Self::new("", &())
    }

    /// Records whether any part of the command failed. If so, the exit code is 1.
    pub fn failed_if(mut self, has_failures: bool) -> Self {
        self.has_failures = has_failures;
        self
    }

    /// Records the error, if any, that ended the command midway. The report still shows what was done before the error.
    /// The JSON object gets an `error` field, like that of a failed command.
    pub fn ended_by(mut self, error: Option<ToolError>) -> Self {
        if let (Some(error), Some(object)) = (&error, self.json.as_object_mut()) {
            object.insert("error".to_owned(), serde_json::to_value(ErrorReport::from(error)).unwrap_or_default());
        }
        Self { error, ..self }
    }

    /// Returns the error that ended the command midway.
    pub fn error(&self) -> Option<&ToolError> {
        self.error.as_ref()
    }

    /// Returns the exit code of the program.
    pub fn exit_code(&self) -> u8 {
        self.error().map_or(u8::from(self.has_failures), ToolError::exit_code)
    }

    /// Marks the output as partial, unless `missing` is empty. A result that may lack entries counts as a failure.
    pub fn with_missing(mut self, missing: Vec<Missing>) -> Self {
        self.has_failures |= missing.iter().any(|missing| !missing.is_detail);
        if let Some(object) = self.json.as_object_mut().filter(|_| !missing.is_empty()) {
            object.insert(
                "missing".to_owned(),
                serde_json::to_value(missing.iter().map(MissingPart::from).collect::<Vec<_>>()).unwrap_or_default(),
            );
        }
        Self { missing, ..self }
    }

    /// Adds warnings to the text. The JSON object must have the same facts.
    pub fn with_warnings(mut self, warnings: impl IntoIterator<Item = String>) -> Self {
        self.warnings.extend(warnings);
        self
    }

    /// Returns the warnings, such as how many records a change removes.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Records the values that a dry run has worked out.
    pub(crate) fn previewing(self, previewed: Values) -> Self {
        Self { previewed, ..self }
    }

    pub(crate) fn previewed(&self) -> &Values {
        &self.previewed
    }

    /// Records that the change has begun, and that the cluster is still working on it.
    pub(crate) fn unfinished(self) -> Self {
        Self { is_unfinished: true, ..self }
    }

    /// Returns true if the change has begun, and the cluster is still working on it.
    pub fn is_unfinished(&self) -> bool {
        self.is_unfinished
    }

    /// Returns what the output lacks.
    pub fn missing(&self) -> &[Missing] {
        &self.missing
    }

    /// Returns true if the command failed, or failed in part.
    pub fn has_failures(&self) -> bool {
        self.has_failures || self.error.is_some()
    }

    /// Returns the human-readable output.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the output as a JSON object.
    pub fn json(&self) -> &Value {
        &self.json
    }

    /// Prints the output to stdout. For text output, the warnings and the list of missing results go to stderr. For
    /// JSON output, only the object is printed.
    ///
    /// # Errors
    /// As for [`write_stdout`].
    pub fn print(&self, as_json: bool) -> Result<(), ToolError> {
        if as_json && !self.json.is_null() {
            return print_json(&self.json);
        }
        print(&self.text)?;
        for warning in &self.warnings {
            note(format!("warning: {warning}"));
        }
        note_missing(&self.missing);
        if let Some(error) = &self.error {
            error.print(false);
        }
        Ok(())
    }
}

/// Tells the user what the output lacks.
pub fn note_missing(missing: &[Missing]) {
    missing.iter().for_each(|missing| note(format!("missing: {missing}")));
}

/// Prints a JSON object to stdout, on one line.
///
/// # Errors
/// As for [`write_stdout`].
pub fn print_json(value: &impl Serialize) -> Result<(), ToolError> {
    print(&serde_json::to_string(value).unwrap_or_default())
}

/// Prints lines to stdout, with a final line break.
fn print(text: &str) -> Result<(), ToolError> {
    let end = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    write_stdout([text, end].concat().as_bytes()).map(drop)
}

/// Writes to stdout. Returns false if the reader, such as `head`, has closed the pipe, which is no error.
///
/// # Errors
/// The bytes cannot be written, for example because the disk is full.
pub fn write_stdout(bytes: &[u8]) -> Result<bool, ToolError> {
    let mut out = std::io::stdout().lock();
    match out.write_all(bytes).and_then(|()| out.flush()) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(ToolError::output(&error)),
    }
}

/// Writes a line to stderr, with its control characters escaped.
pub fn note(text: impl Display) {
    write_stderr(&lines([text]));
}

/// Replaces the current line of the terminal with `text`.
pub fn progress(text: &str) {
    write_stderr(&format!("\r\x1b[K{text}"));
}

fn write_stderr(text: &str) {
    // Ignore errors: there is nowhere left to report them.
    let _ = std::io::stderr().write_all(text.as_bytes());
}

/// Returns one line for each item, with its control characters escaped.
pub fn lines(items: impl IntoIterator<Item = impl Display>) -> String {
    items.into_iter().map(|item| printable(&item.to_string()) + "\n").collect()
}

/// Returns a number with its noun, such as `1 record` or `2 records`.
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

/// Lists the first ten items, and counts the others.
pub fn first_few(items: impl IntoIterator<Item = impl Display>) -> String {
    let mut items = items.into_iter();
    let first = Vec::from_iter(items.by_ref().take(10).map(|item| item.to_string())).join(", ");
    match items.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

/// A text table: left-aligned columns, two spaces between them, `-` for an empty cell.
#[derive(Debug)]
pub struct Table {
    rows: Vec<Vec<String>>,
}

impl Table {
    /// Starts a table with the titles of its columns.
    pub fn new<const N: usize>(titles: [&str; N]) -> Self {
        Self { rows: vec![titles.map(str::to_owned).to_vec()] }
    }

    /// Adds the titles of optional columns. Call it before the first row is added.
    pub fn add_columns<const N: usize>(&mut self, titles: [&str; N]) {
        self.rows[0].extend(titles.map(str::to_owned));
    }

    /// Adds a row, with its control characters escaped. Cells beyond the last title are not shown.
    pub fn row<const N: usize>(&mut self, cells: [String; N]) {
        self.rows.push(cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { printable(&cell) }).to_vec());
    }
}

impl Display for Table {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let columns = self.rows.first().map_or(0, Vec::len);
        let width = |column: usize| self.rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
        let widths: Vec<usize> = (0..columns).map(width).collect();
        for row in &self.rows {
            let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
            writeln!(f, "{}", cells.collect::<Vec<_>>().join("  ").trim_end())?;
        }
        Ok(())
    }
}

impl ToolError {
    /// Prints the error: to stderr, or as JSON to stdout.
    pub fn print(&self, as_json: bool) {
        let is_stdout_usable = as_json && !matches!(self, Self::Output(_));
        if !is_stdout_usable || print_json(&FailedCommand { error: self.into() }).is_err() {
            note(format!("error: {}", self.with_remedy()));
        }
    }
}

/// Prints a usage error as JSON, for `--json`.
pub fn print_usage_error(message: &str) {
    ToolError::Usage(message.trim_start_matches("error: ").trim_end().to_owned()).print(true);
}

pub(crate) fn bar(percent: i64) -> String {
    format!("[{:-<25}] {percent} %", "#".repeat(usize::try_from(percent / 4).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let mut table = Table::new(["TOPIC", "PARTITIONS", "RACK"]);
        table.row(["überweisungen".to_owned(), "3".to_owned(), String::new()]);
        table.row(["a".to_owned(), "12".to_owned(), "b".to_owned()]);
        let expected = "TOPIC          PARTITIONS  RACK\nüberweisungen  3           -\na              12          b\n";
        assert_eq!(table.to_string(), expected);
    }
}
