//! The rebalance history of a group. Only Ottla's coordinators record it.

use serde::Serialize;
use wire::own_fields::{self, GroupHistory};

use crate::frame::report::Table;
use crate::frame::time::format_datetime;

/// An event in a group's rebalance history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GroupEvent {
    /// The time, in milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// A description of the event, including any reason that the client gave.
    pub reason: String,
    /// The id of the member that caused the event; empty if none did.
    pub member: String,
    /// The `client.id` of the member.
    pub client_id: String,
    /// The address of the member.
    pub host: String,
}

/// Returns the events of a history, oldest first. An Apache Kafka broker has no history.
pub(super) fn of_history(history: Option<GroupHistory>) -> Vec<GroupEvent> {
    let event = |event: own_fields::GroupEvent| GroupEvent {
        time_ms: event.timestamp.0,
        reason: event.text(),
        member: event.member_id,
        client_id: event.client_id,
        host: event.client_host,
    };
    history.unwrap_or_default().events.into_iter().map(event).collect()
}

/// Returns a table of events.
pub fn table(events: &[GroupEvent]) -> String {
    let mut table = Table::new(["TIME", "CLIENT", "HOST", "EVENT", "MEMBER"]);
    for event in events {
        let GroupEvent { reason, member, client_id, host, .. } = event.clone();
        table.row([format_datetime(event.time_ms), client_id, host, reason, member]);
    }
    table.to_string()
}
