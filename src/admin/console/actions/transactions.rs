//! Aborts transactions.

use maud::html;
use serde_json::Value;
use tools::queries::ToolError;

use super::confirmation::Identity;
use super::{Action, Command};
use crate::failure::Failure;
use crate::layout::format;
use crate::visit::Visit;

const HAS_ENDED: &str = "the transaction that you chose has ended";

/// Aborts a hanging transaction (KIP-664).
pub async fn abort(visit: &Visit<'_>) -> Result<Action, Failure> {
    let command = Command::new(["txn", "abort"]).option("start-offset", visit.required("offset")?);
    let command = command.argument(visit.required("topic")?).argument(visit.required("partition")?);
    Ok(Action {
        command: Some(Ok(command)),
        identity: Identity::new(chosen_producer(visit).await?, HAS_ENDED),
        ..action("Abort the transaction")
    })
}

/// Aborts the open transaction of a transactional id, and fences its producer.
pub async fn terminate(visit: &Visit<'_>) -> Result<Action, Failure> {
    let id = visit.required("id")?;
    let report = visit.query(&["txn", "describe", "--", id]).await?;
    let transaction = &report.json()["transactions"][0];
    let action = action("Abort the transaction and fence its producer");
    let Some(state) = transaction["state"].as_str() else {
        let reasons = Vec::from_iter(report.missing().iter().map(ToString::to_string));
        return Err(ToolError::Connection(reasons.join("; ")).into());
    };
    // The link on the Transactions page also says where the transaction starts. The producer may have begun another
    // since that page was loaded.
    let is_another = visit.request.parameter("offset").is_some()
        && chosen_producer(visit).await? != transaction["producer_id"].as_i64();
    let command = match state {
        "PrepareAbort" => Err(format!("The transaction of {id} is already being aborted.")),
        "Ongoing" if !is_another => Ok(Command::new(["txn", "terminate"]).argument(id)),
        _ => Err(format!("Nothing is aborted, because {HAS_ENDED}.")),
    };
    // Under the older transaction protocol, only the start time tells two transactions of one producer apart.
    let identity = ["producer_id", "producer_epoch", "start_ms"].map(|field| transaction[field].as_i64());
    let partitions = transaction["partitions"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let open = html! {
        "open"
        @if let Some(start_ms) = transaction["start_ms"].as_i64() { " since " (format::time(start_ms)) }
        " in " (format::counted(partitions.count(), "partition"))
    };
    Ok(Action {
        command: Some(command),
        identity: Identity::new(identity, HAS_ENDED),
        changes: vec![(id.to_owned(), open, html! { "aborted" })],
        ..action
    })
}

/// Returns the id of the producer whose open transaction starts at the topic, partition and offset of the request.
async fn chosen_producer(visit: &Visit<'_>) -> Result<Option<i64>, Failure> {
    let partition = format!("{}:{}", visit.required("topic")?, visit.required("partition")?);
    let offset =
        visit.required("offset")?.parse::<i64>().map_err(|error| Failure::invalid(format!("offset: {error}")))?;
    let report = visit.query(&["txn", "producers", "--", &partition]).await?;
    if let Some(missing) = report.missing().first() {
        return Err(ToolError::Connection(missing.to_string()).into());
    }
    let mut producers = report.json()["producers"].as_array().into_iter().flatten();
    Ok(producers.find(|it| it["start_offset"] == offset).and_then(|it| it["producer_id"].as_i64()))
}

fn action(title: &str) -> Action {
    let warning = Some("Consumers with isolation.level=read_committed will never get its records.".to_owned());
    Action { warning, ..Action::new(title, "Transactions", ("Transactions", "/transactions")) }
}
