//! Moves replicas between brokers.

use maud::html;
use tools::queries;
use web::Request;

use super::confirmation::Identity;
use super::input::Field;
use super::moves::{self, THROTTLE};
use super::{Action, Command};
use crate::failure::Failure;
use crate::layout::{forms, link};
use crate::visit::Visit;

const PARTITIONS: Field = Field::new("partitions", "Only the partitions", "all");
const BROKERS: Field = Field::new("brokers", "Spread over the brokers", "such as 1, 2, 3");
const REPLICAS: Field = Field::new("replicas", "Replicas of each partition", "unchanged");

/// Moves the replicas of a topic, or of some of its partitions, to other brokers, or changes their number.
pub async fn move_topic(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let (request, topic) = (visit.request, visit.required("topic")?);
    let outline = queries::topic_outline(&mut visit.cluster, topic).await?;
    let fields = html! {
        (forms::hidden(&[("topic", topic)]))
        div.pair { (BROKERS.render(request)) (REPLICAS.render(request)) }
        div.pair { (PARTITIONS.render(request)) (THROTTLE.render(request)) }
    };
    let is_sent = BROKERS.is_sent(request) || REPLICAS.is_sent(request);
    Ok(Action {
        fields: Some(fields),
        command: is_sent.then(|| move_command(request, topic)),
        identity: Identity::of_topic(&outline),
        meanwhile: Some(html! { p { "Keep the old brokers running until the new replicas have caught up." } }),
        next: moves::progress(),
        ..Action::new(format!("Move the replicas of {topic}"), "Topics", (topic, &link("/topic", &[("name", topic)])))
    })
}

fn move_command(request: &Request, topic: &str) -> Result<Command, String> {
    let brokers = BROKERS.numbers(request)?;
    let count = REPLICAS.number::<u16>(request)?;
    if brokers.is_none() && count.is_none() {
        return Err(format!("Fill in “{}”, “{}”, or both.", BROKERS.label, REPLICAS.label));
    }
    let command = Command::new(["partition", "move"])
        .option("topic", topic)
        .optional("partition", PARTITIONS.numbers(request)?)
        .optional("broker-list", brokers)
        .optional("replication-factor", count);
    Ok(moves::throttled(command, request))
}

/// Moves all replicas away from a broker.
pub async fn drain(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let (request, broker) = (visit.request, visit.required("broker")?);
    let id: i32 = broker.parse().map_err(|_| Failure::NotFound(format!("there is no broker {broker}")))?;
    let partitions = queries::partition_states(&mut visit.cluster, None).await?;
    // Only a broker that runs can be cordoned.
    let is_running = visit.cluster.broker_ids().await.map_err(queries::ToolError::from)?.contains(&id);
    let held = partitions.iter().filter(|it| it.replicas.contains(&id)).map(|it| (it.topic_id, it.partition));
    let cordons = is_running && request.parameter("cordon") != Some("no");
    let choices = [("yes", "keep them off this broker (cordon it)"), ("no", "allow them on this broker")];
    let fields = html! {
        (forms::hidden(&[("broker", broker)]))
        @if is_running { (forms::choice(request, "cordon", "The replicas of new topics", &choices)) }
        (THROTTLE.render(request))
    };
    let mut command = Command::new(["broker", "drain"]).argument(broker);
    let mut changes = Vec::new();
    if cordons {
        command = command.flag("cordon");
        changes.push((format!("Broker {id}"), html! {}, html! { "cordoned" }));
    }
    let uncordon = link("/configure", &[("type", "broker"), ("name", broker), ("key", "cordoned.log.dirs")]);
    let meanwhile = html! {
        @if is_running {
            p { "Do not stop broker " (id) " yet. It is needed until all its replicas have moved." }
        } @else {
            p { "Broker " (id) " is down and not cordoned: new topics may use it until it is unregistered." }
        }
        @if cordons { p { "It stays cordoned, even if you cancel, until you " a href=(uncordon) { "end the cordon" } "." } }
    };
    Ok(Action {
        fields: Some(fields),
        command: Some(Ok(moves::throttled(command, request))),
        identity: Identity::new(Vec::from_iter(held), "the broker has other replicas than in the preview"),
        changes,
        meanwhile: Some(meanwhile),
        next: moves::progress(),
        ..Action::new(format!("Move all replicas away from broker {broker}"), "Overview", ("Overview", "/"))
    })
}
