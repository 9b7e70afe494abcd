//! Moves replicas between brokers.

use maud::html;

use super::{Action, Command};
use crate::failure::Failure;
use crate::layout::{forms, link};
use crate::visit::Visit;

/// Moves the replicas of a topic to other brokers, or changes the replication factor.
pub fn move_topic(visit: &Visit<'_>) -> Result<Action, Failure> {
    let (request, topic) = (visit.request, visit.required("topic")?);
    let (brokers, count) = (request.parameter("brokers"), request.parameter("replicas"));
    let mut command = Command::new(["partition", "move"]).option("topic", topic).in_background();
    if let Some(brokers) = brokers {
        command = command.option("broker-list", &brokers.replace(' ', ""));
    }
    if let Some(count) = count {
        command = command.option("replication-factor", count);
    }
    let fields = html! {
        (forms::hidden(&[("topic", topic)]))
        div.pair {
            (forms::field(request, "brokers", "Spread over the brokers", "such as 1,2,3"))
            (forms::field(request, "replicas", "Replicas of each partition", "unchanged"))
        }
    };
    Ok(Action {
        fields: Some(fields),
        command: (brokers.is_some() || count.is_some()).then_some(command),
        next: progress(),
        ..Action::new(format!("Move the replicas of {topic}"), "Topics", (topic, &link("/topic", &[("name", topic)])))
    })
}

/// Moves all replicas away from a broker.
pub fn drain(visit: &Visit<'_>) -> Result<Action, Failure> {
    let broker = visit.required("broker")?;
    Ok(Action {
        command: Some(Command::new(["broker", "drain"]).argument(broker).in_background()),
        next: progress(),
        ..Action::new(format!("Move all replicas away from broker {broker}"), "Overview", ("Overview", "/"))
    })
}

fn progress() -> Option<(String, String)> {
    Some(("the progress".to_owned(), "/replication".to_owned()))
}
