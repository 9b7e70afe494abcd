//! Creates, extends, empties and deletes topics.

use maud::html;
use tools::queries::{self, Extent};

use super::{Action, Command};
use crate::failure::Failure;
use crate::layout::{format, forms, link};
use crate::topic;
use crate::visit::Visit;

pub fn create(visit: &Visit<'_>) -> Result<Action, Failure> {
    let request = visit.request;
    let name = request.parameter("topic").map(str::trim);
    let mut command = Command::new(["topic", "create"]);
    for (field, option) in [("partitions", "partitions"), ("replicas", "replication-factor")] {
        command =
            request.parameter(field).into_iter().fold(command, |command, value| command.option(option, value.trim()));
    }
    let chosen = ["cleanup.policy", "retention.ms"].into_iter();
    let mut configs: Vec<String> =
        chosen.filter_map(|key| Some(format!("{key}={}", request.parameter(key)?))).collect();
    let lines = request.parameter("configs").unwrap_or_default().lines().map(str::trim);
    configs.extend(lines.filter(|line| !line.is_empty()).map(str::to_owned));
    let command = configs.iter().fold(command, |command, config| command.option("config", config));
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
        (forms::field(request, "topic", "Name", ""))
        div.pair {
            (forms::field(request, "partitions", "Partitions", "the cluster's default"))
            (forms::field(request, "replicas", "Replicas of each partition", "the cluster's default"))
        }
        div.pair {
            (forms::choice(request, "cleanup.policy", "Cleanup", &policies))
            (forms::choice(request, "retention.ms", "Retention", &retentions))
        }
        (forms::lines(request, "configs", "Other configurations, one per line", "min.insync.replicas=2", 2))
    };
    Ok(Action {
        fields: Some(fields),
        command: name.map(|name| command.argument(name)),
        next: name.map(|name| (name.to_owned(), link("/topic", &[("name", name)]))),
        ..Action::new("Create the topic", "Topics", ("Topics", "/topics"))
    })
}

pub async fn add_partitions(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let (request, name) = (visit.request, visit.required("topic")?);
    let old = queries::topic_outline(&mut visit.cluster, name).await?.topic.partitions.len();
    let new = request.parameter("partitions").map(str::trim);
    let fields = html! {
        (forms::hidden(&[("topic", name)]))
        (forms::field(request, "partitions", "New number of partitions", &format!("more than {old}")))
    };
    Ok(Action {
        fields: Some(fields),
        command: new.map(|count| Command::new(["topic", "alter"]).option("partitions", count).argument(name)),
        changes: vec![("Partitions".to_owned(), html! { (old) }, html! { (new.unwrap_or_default()) })],
        warning: Some("Keys will map to other partitions than before, and partitions cannot be removed.".to_owned()),
        ..of_topic(format!("Add partitions to {name}"), name)
    })
}

pub async fn empty(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let name = visit.required("topic")?;
    Ok(Action {
        command: Some(Command::new(["topic", "trim"]).flag("all").argument(name)),
        changes: vec![("Records".to_owned(), html! { (records(visit, name).await?) }, html! { "0" })],
        warning: Some("All records are deleted for good. The topic and its configuration stay.".to_owned()),
        ..of_topic(format!("Empty the topic {name}"), name)
    })
}

pub async fn delete(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let name = visit.required("topic")?;
    Ok(Action {
        command: Some(Command::new(["topic", "delete"]).argument(name)),
        changes: vec![("Records".to_owned(), html! { (records(visit, name).await?) }, html! { "deleted" })],
        warning: Some("The topic and all its records are deleted for good.".to_owned()),
        next: Some(("Topics".to_owned(), "/topics".to_owned())),
        ..of_topic(format!("Delete the topic {name}"), name)
    })
}

async fn records(visit: &mut Visit<'_>, name: &str) -> Result<String, Failure> {
    let outline = queries::topic_outline(&mut visit.cluster, name).await?;
    Ok(format::known(topic::extents(visit, &outline).await.iter().map(Extent::records).sum(), format::number))
}

fn of_topic(title: String, name: &str) -> Action {
    Action::new(title, "Topics", (name, &link("/topic", &[("name", name)])))
}
