//! Aborts transactions.

use super::{Action, Command};
use crate::failure::Failure;
use crate::visit::Visit;

/// Aborts a hanging transaction (KIP-664).
pub fn abort(visit: &Visit<'_>) -> Result<Action, Failure> {
    let command = Command::new(["txn", "abort"]).option("start-offset", visit.required("offset")?);
    Ok(action(
        "Abort the transaction",
        command.argument(visit.required("topic")?).argument(visit.required("partition")?),
    ))
}

/// Aborts the transaction of a transactional id, and fences its producer.
pub fn terminate(visit: &Visit<'_>) -> Result<Action, Failure> {
    let command = Command::new(["txn", "terminate"]).argument(visit.required("id")?);
    Ok(action("Abort the transaction and fence its producer", command))
}

fn action(title: &str, command: Command) -> Action {
    let warning = Some("Consumers with isolation.level=read_committed will never get its records.".to_owned());
    Action { command: Some(command), warning, ..Action::new(title, "Transactions", ("Transactions", "/transactions")) }
}
