//! Creates, extends, empties and deletes topics.

use maud::html;
use tools::queries::{self, Extent, TopicOutline};
use web::Request;

use super::confirmation::Identity;
use super::input::Field;
use super::{Action, Command};
use crate::failure::Failure;
use crate::layout::{format, forms, link};
use crate::topic;
use crate::visit::Visit;

const NAME: Field = Field::new("topic", "Name", "");
const PARTITIONS: Field = Field::new("partitions", "Partitions", "the cluster's default");
const REPLICAS: Field = Field::new("replicas", "Replicas of each partition", "the cluster's default");
const NEW_COUNT: Field = Field::new("partitions", "New number of partitions", "");

pub fn create(visit: &Visit<'_>) -> Action {
    let request = visit.request;
    let policies = [
        ("", "the cluster's default"),
        ("delete", "delete old records"),
        ("compact", "compact by key"),
        ("compact,delete", "both"),
    ];
    let retentions = [
        ("", "the cluster's default"),
        ("3600000", "1 hour"),
        ("86400000", "1 day"),
        ("604800000", "7 days"),
        ("2592000000", "30 days"),
        ("-1", "unlimited"),
    ];
    let fields = html! {
        (NAME.render(request))
        div.pair { (PARTITIONS.render(request)) (REPLICAS.render(request)) }
        div.pair {
            (forms::choice(request, "cleanup.policy", "Cleanup", &policies))
            (forms::choice(request, "retention.ms", "Retention", &retentions))
        }
        (forms::lines(request, "configs", "Other configurations, one per line", "min.insync.replicas=2", 2))
    };
    Action {
        fields: Some(fields),
        command: NAME.is_sent(request).then(|| create_command(request)),
        next: NAME.text(request).map(|name| (name.to_owned(), link("/topic", &[("name", name)]))),
        ..Action::new("Create the topic", "Topics", ("Topics", "/topics"))
    }
}

fn create_command(request: &Request) -> Result<Command, String> {
    let mut command = Command::new(["topic", "create"])
        .argument(NAME.text(request).ok_or_else(|| NAME.missing())?)
        .optional("partitions", PARTITIONS.number::<i32>(request)?)
        .optional("replication-factor", REPLICAS.number::<i16>(request)?);
    for key in ["cleanup.policy", "retention.ms"] {
        command = command.optional("config", request.parameter(key).map(|value| format!("{key}={value}")));
    }
    let lines = request.parameter("configs").unwrap_or_default().lines().map(str::trim);
    Ok(lines.filter(|line| !line.is_empty()).fold(command, |command, line| command.option("config", line)))
}

pub async fn add_partitions(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let (request, name) = (visit.request, visit.required("topic")?);
    let outline = queries::topic_outline(&mut visit.cluster, name).await?;
    let old = outline.topic.partitions.len();
    let new = NEW_COUNT.number::<i32>(request).and_then(|count| count.ok_or_else(|| NEW_COUNT.missing()));
    let fields = html! {
        (forms::hidden(&[("topic", name)]))
        (forms::field(request, NEW_COUNT.name, NEW_COUNT.label, &format!("more than {old}")))
    };
    let shown = format::number(new.clone().unwrap_or_default().into());
    let command = new.map(|count| Command::new(["topic", "alter"]).optional("partitions", Some(count)).argument(name));
    Ok(Action {
        fields: Some(fields),
        command: NEW_COUNT.is_sent(request).then_some(command),
        changes: vec![("Partitions".to_owned(), html! { (format::count(old)) }, html! { (shown) })],
        warning: Some("Keys will map to other partitions than before, and partitions cannot be removed.".to_owned()),
        ..of_topic(format!("Add partitions to {name}"), &outline)
    })
}

pub async fn empty(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let name = visit.required("topic")?;
    let outline = queries::topic_outline(&mut visit.cluster, name).await?;
    let warning = "These records are deleted for good. Those that arrive after this preview stay, as does the topic.";
    Ok(Action {
        // The command's own output says how many records go. A count of this page could differ from it.
        command: Some(Ok(Command::new(["topic", "trim"]).flag("all").argument(name))),
        warning: Some(warning.to_owned()),
        ..of_topic(format!("Empty the topic {name}"), &outline)
    })
}

pub async fn delete(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let name = visit.required("topic")?;
    let outline = queries::topic_outline(&mut visit.cluster, name).await?;
    let records = topic::extents(visit, &outline).await.iter().map(Extent::records).sum();
    Ok(Action {
        command: Some(Ok(Command::new(["topic", "delete"]).argument(name))),
        changes: vec![("Records".to_owned(), html! { (format::known(records, format::number)) }, html! { "deleted" })],
        warning: Some("The topic and all its records are deleted for good.".to_owned()),
        next: Some(("Topics".to_owned(), "/topics".to_owned())),
        ..of_topic(format!("Delete the topic {name}"), &outline)
    })
}

fn of_topic(title: String, outline: &TopicOutline) -> Action {
    let name = outline.topic.name.as_str();
    let action = Action::new(title, "Topics", (name, &link("/topic", &[("name", name)])));
    Action { identity: Identity::of_topic(outline), ..action }
}
