//! Logging to stderr as text or JSON, with the levels that RUST_LOG sets, until an administrator changes them.

mod repeated_errors;

use std::io::IsTerminal;

use requests::loggers::{self, ROOT};
use tracing::level_filters::LevelFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, fmt, reload};

use crate::args::LogFormat;

/// The log levels used if RUST_LOG is unset, empty or invalid.
///
/// - `openraft` is off, because it logs every Raft message that fails to reach a voter. The `quorum` crate logs the
///   relevant events instead.
/// - `object_store` is off, because it logs every retry without saying what is retried.
/// - `audit` has its own level, so that it stays on if the root level is made quieter.
const LEVELS: &str = "info,audit=info,openraft=off,object_store=off";

/// Installs the logger. RUST_LOG sets one level, or levels by crate such as `info,storage=debug`.
///
/// Under `ottla run`, RUST_LOG may be meant for the user's program, so it is added to the usual levels instead of
/// replacing them. Otherwise a value such as `shop=debug` would turn all of Ottla's logging off.
pub fn start(format: LogFormat, is_under_run: bool) {
    let levels = std::env::var("RUST_LOG").ok().filter(|text| !text.is_empty());
    let levels = levels.map(|text| if is_under_run { format!("{LEVELS},{text}") } else { text });
    let levels: Option<Targets> = levels.and_then(|text| text.parse().ok());
    let levels = levels.or_else(|| LEVELS.parse().ok()).unwrap_or_default();
    // Use colours only on a terminal, and only if NO_COLOR is unset or empty (https://no-color.org).
    let has_colours = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|it| it.is_empty());
    let layer = fmt::layer().with_writer(std::io::stderr);
    let layer = match format {
        LogFormat::Text => layer.with_target(false).with_ansi(has_colours).fmt_fields(PrintableFields).boxed(),
        LogFormat::Json => layer.json().flatten_event(true).boxed(),
    };
    let named = levels.iter().map(|(name, level)| (name.to_owned(), level));
    let initial: Vec<_> = named.chain(levels.default_level().map(|level| (ROOT.to_owned(), level))).collect();
    let (levels, handle) = reload::Layer::new(levels);
    tracing_subscriber::registry().with(layer).with(repeated_errors::RepeatedErrors).with(levels).init();
    // Reloading fails only if the subscriber is gone, and this one lasts as long as the process.
    loggers::install(initial, Box::new(move |levels| _ = handle.reload(targets(levels))));
}

fn targets(levels: Vec<(String, LevelFilter)>) -> Targets {
    levels.into_iter().fold(Targets::new(), |targets, (name, level)| match name.as_str() {
        ROOT => targets.with_default(level),
        _ => targets.with_target(name, level),
    })
}

/// Escapes the control characters in messages and fields, so that a name that a client chose cannot start a line.
struct PrintableFields;

impl<'writer> FormatFields<'writer> for PrintableFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&tools::printable(&text))
    }
}
