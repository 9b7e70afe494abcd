//! Exports the records that a search finds, in the format of `ottla consume --json`. Before the download, a page tells
//! the user what the file will contain. The file has only committed records, because `ottla produce --from-json` would
//! turn aborted ones into committed ones.

use host::clock::monotonic;
use maud::html;
use tools::queries::{Origin, Outcome, Position, Search, SearchResult};
use web::Request;

use super::conditions;
use crate::command::Command;
use crate::failure::Failure;
use crate::layout::{self, Tone, View, format, forms, link};
use crate::routes::Content;
use crate::visit::Visit;

const MAX_RECORDS: usize = 10_000;
/// The size limit of an export. It is needed because the broker holds the whole export in memory. The export ends with
/// the line that reaches this size.
const MAX_BYTES: usize = 16 << 20;

pub async fn page(visit: &mut Visit<'_>) -> Result<Content, Failure> {
    let (request, topic) = (visit.request, visit.required("topic")?);
    let search = Search {
        limit: MAX_RECORDS,
        max_field_bytes: usize::MAX,
        max_headers: super::MAX_COPIED_HEADERS,
        ..super::paged_search(visit, topic)?
    };
    if search.is_forward || matches!(search.origin, Origin::Cursor(_)) {
        return Err(Failure::invalid("an export ends before an offset or a time, not at a page of a search"));
    }
    let (mut found, schemas) = super::run(visit, &search).await?;
    let count = |outcome| found.records.iter().filter(|record| record.outcome == outcome).count();
    let [aborted, pending, unchecked] = [Outcome::Aborted, Outcome::Pending, Outcome::Unknown].map(count);
    found.records.retain(|record| record.outcome == Outcome::Committed);
    let lines = lines(topic, &search, &found);
    let is_cut = found.older.is_some() || lines.len() < found.records.len();
    if request.parameter("download").is_some() {
        let has_unread = found.passed_over > 0 || !found.unavailable.is_empty();
        let is_partial = is_cut || pending > 0 || unchecked > 0 || has_unread;
        let suffix = if is_partial { "-partial" } else { "" };
        return Ok(Content::File { name: format!("{topic}{suffix}.jsonl"), body: lines.concat().into() });
    }
    let (parameters, bytes) = (layout::parameters(request, &[]), lines.iter().map(Vec::len).sum::<usize>());
    let needs_url = visit.console.registry.is_some() && schemas.values().any(Result::is_ok);
    let disorder = super::disorder(visit, &search, &found).await;
    let back = link("/records", &parameters);
    let content = html! {
        p.body {
            strong { (format::counted(lines.len(), "record")) ", " (format::bytes(bytes as i64)) }
            ": one line of JSON for each, the oldest first. "
            code { "ottla produce --from-json" } " writes them to a topic."
        }
        @if is_cut {
            (layout::notice(Tone::Warn, html! {
                "Older records are left out: an export ends at " (format::count(MAX_RECORDS)) " records, "
                (format::bytes(MAX_BYTES as i64)) " or the time limit of a search. The command has no limits."
            }))
        }
        @if aborted > 0 {
            p.body { "The file leaves out " (format::counted(aborted, "record")) " of aborted transactions." }
        }
        @if pending > 0 {
            (layout::notice(Tone::Warn, html! {
                "The file lacks " (format::counted(pending, "record")) " in or after an open transaction. "
                "Export again when the transaction has ended."
            }))
        }
        @if unchecked > 0 {
            (layout::notice(Tone::Warn, html! {
                "The file lacks " (format::counted(unchecked, "record")) " that could not be checked for aborted "
                "transactions in time. The command has no time limit."
            }))
        }
        (super::undecoded(&found))
        (disorder)
        @if matches!(search.before, Position::Time(_) | Position::Ago(_)) {
            p.body.quiet {
                "The command ends each partition at its first record from that time on, even if older ones follow."
            }
        }
        (command(request, topic, &search, needs_url).offer(visit))
        footer.start {
            form action="/export" {
                (forms::hidden(&parameters)) button.primary name="download" value="on" { "Download" }
            }
            (layout::button("Cancel", &back))
        }
    };
    let view = View::new("Export records", "Topics", html! { div.narrow { (layout::card("The file", content)) } });
    Ok(Content::View(Box::new(view.under(&format!("Records of {topic}"), back))))
}

/// Returns the lines of the newest records that fit, the oldest first.
fn lines(topic: &str, search: &Search, found: &SearchResult) -> Vec<Vec<u8>> {
    let (mut lines, mut bytes, deadline) = (Vec::new(), 0, monotonic().plus(search.timeout));
    for record in &found.records {
        if bytes >= MAX_BYTES || monotonic() >= deadline || record.headers.len() < record.header_count {
            break;
        }
        let line = search.json_line(topic, record);
        bytes += line.len();
        lines.push(line);
    }
    lines.reverse();
    lines
}

fn command(request: &Request, topic: &str, search: &Search, needs_url: bool) -> Command {
    let word = |position: Position| match position {
        Position::Earliest => "earliest".to_owned(),
        Position::Offset(offset) => offset.to_string(),
        Position::BeforeEnd(count) => format!("-{count}"),
        Position::Time(ms) => format!("@{ms}"),
        Position::Ago(ms) => format!("@{ms}ms"),
        Position::Latest => "latest".to_owned(),
    };
    let mut command = match search.from {
        Position::Earliest => Command::new(["consume"]).flag("from-beginning"),
        from => Command::new(["consume"]).option("from", &word(from)),
    };
    command = command.option("until", &word(search.before)).flag("json");
    for name in conditions::FILTERS {
        if let Some(value) = request.parameter(name) {
            command = command.option(name, value);
        }
    }
    for (name, decoder) in conditions::chosen(search.decoders) {
        command = command.option(name, decoder);
    }
    if needs_url {
        // Show a placeholder, because the registry URL that the broker uses may contain a password.
        command = command.option("schema-registry", "URL");
    }
    command.argument(&conditions::partitions(request, topic))
}
