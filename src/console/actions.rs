//! Admin actions. Each action page shows a dry run of an `ottla` command, then runs the command once the user confirms.

use maud::{Markup, html};
use tools::queries::{self, Cluster, ToolError};
use web::Request;

use crate::layout::{self, link};
use crate::{Failure, required};

/// The paths of the action pages.
const PATHS: [&str; 8] = ["/seek", "/abort", "/terminate", "/move", "/drain", "/configure", "/allow", "/revoke"];

/// Returns true if this is the path of an action page. Action pages accept POST requests.
pub fn is_at(path: &str) -> bool {
    PATHS.contains(&path)
}

/// An admin action, and the form that configures it.
struct Action {
    title: String,
    /// The section to highlight in the navigation.
    section: &'static str,
    /// The URL of the "back" link: the page of the affected resource.
    back: String,
    /// The input fields of the form, if there are any.
    fields: Option<Markup>,
    /// The command with its arguments; `None` until the user has filled in the form.
    command: Option<Command>,
}

/// A command of `ottla`.
struct Command {
    /// The two words that name the command, such as `group seek`.
    name: [&'static str; 2],
    options: Vec<String>,
    /// The positional arguments.
    arguments: Vec<String>,
    /// True if the command runs with `--no-wait`, because the change takes too long to wait for in an HTTP request.
    in_background: bool,
}

impl Command {
    fn new(name: [&'static str; 2]) -> Self {
        Self { name, options: Vec::new(), arguments: Vec::new(), in_background: false }
    }

    /// Adds `--name=value` as a single word, so that user input cannot inject another option.
    fn option(mut self, name: &str, value: &str) -> Self {
        self.options.push(format!("--{name}={value}"));
        self
    }

    fn flag(mut self, name: &str) -> Self {
        self.options.push(format!("--{name}"));
        self
    }

    fn argument(mut self, value: &str) -> Self {
        self.arguments.push(value.to_owned());
        self
    }

    /// Makes the command return without waiting for the change to complete.
    fn in_background(mut self) -> Self {
        self.in_background = true;
        self
    }

    fn words(&self, is_dry_run: bool) -> Vec<String> {
        let mut words: Vec<String> = self.name.iter().map(|word| (*word).to_owned()).collect();
        if is_dry_run {
            words.push("--dry-run".to_owned());
        } else if self.in_background {
            words.push("--no-wait".to_owned());
        }
        words.extend(self.options.iter().cloned());
        if !self.arguments.is_empty() {
            words.push("--".to_owned());
            words.extend(self.arguments.iter().cloned());
        }
        words
    }

    /// Returns the command line, quoted for a shell.
    fn line(&self) -> String {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_=.,:/@".contains(it);
        let quote = |word: String| match word.chars().all(is_plain) {
            true => word,
            false => format!("'{}'", word.replace('\'', "'\\''")),
        };
        std::iter::once("ottla".to_owned())
            .chain(self.words(false).into_iter().map(quote))
            .collect::<Vec<_>>()
            .join(" ")
    }
}

/// Renders an action page: GET shows a dry run, POST runs the command. Returns `None` if the path is not an action.
pub async fn page(request: &Request, cluster: Cluster) -> Option<Result<Markup, Failure>> {
    let action = match request.path.as_str() {
        "/seek" => seek(request),
        "/abort" => abort(request),
        "/terminate" => terminate(request),
        "/move" => move_replicas(request),
        "/drain" => drain(request),
        "/configure" => configure(request),
        "/allow" => allow(request),
        "/revoke" => revoke(request),
        _ => return None,
    };
    Some(match action {
        Ok(action) => show(request, cluster, action).await,
        Err(failure) => Err(failure),
    })
}

async fn show(request: &Request, cluster: Cluster, action: Action) -> Result<Markup, Failure> {
    let outcome = match &action.command {
        Some(command) => Some((command, queries::run(cluster, &command.words(!request.is_form)).await)),
        None => None,
    };
    if let Some((_, Err(error @ ToolError::Login(_)))) = outcome {
        return Err(error.into());
    }
    let content = html! {
        p { a href=(action.back) { "← back" } }
        @if let Some(fields) = action.fields.filter(|_| !request.is_form) {
            form { (fields) button { "Show what would happen" } }
        }
        @match outcome {
            None => {}
            Some((_, Err(error))) => p.bad { (error) },
            Some((command, Ok(report))) => {
                pre.output { (report.text()) }
                @if request.is_form {
                    @if report.has_failures() { p.bad { "Some or all changes failed." } } @else { p.good { "Done." } }
                } @else {
                    form method="post" action=(request.path) {
                        @for (name, value) in &request.parameters { input type="hidden" name=(name) value=(value); }
                        button.danger { (action.title) }
                    }
                }
                p.quiet { "On the command line: " code { (command.line()) } }
            }
        }
    };
    Ok(layout::page(&action.title, action.section, &content))
}

/// Changes the committed offsets of a group.
fn seek(request: &Request) -> Result<Action, Failure> {
    let group = required(request, "group")?;
    let value = request.parameter("value").unwrap_or_default();
    let command = Command::new(["group", "seek"]);
    let command = match request.parameter("to") {
        None => None,
        Some("earliest") => Some(command.flag("to-earliest")),
        Some("latest") => Some(command.flag("to-latest")),
        Some("time") => Some(command.option("to-datetime", value)),
        Some("offset") => Some(command.option("to-offset", value)),
        Some("shift") => Some(command.option("shift-by", value)),
        Some(other) => return Err(Failure::NotFound(format!("unknown offset reset target: {other}"))),
    };
    let command = command.map(|command| command.argument(group));
    let command = match request.parameter("topic") {
        Some(topic) => command.map(|command| command.argument(topic)),
        None => command,
    };
    let targets = [
        ("earliest", "the earliest offset"),
        ("latest", "the latest offset"),
        ("time", "a time, such as 2026-01-31T12:00:00"),
        ("offset", "an offset"),
        ("shift", "the current offset plus or minus a number"),
    ];
    let fields = html! {
        input type="hidden" name="group" value=(group);
        label {
            "Move to"
            select name="to" {
                @for (name, title) in targets {
                    option value=(name) selected[request.parameter("to") == Some(name)] { (title) }
                }
            }
        }
        (field(request, "value", "Time, offset or number", ""))
        (field(request, "topic", "Topic", "all"))
    };
    Ok(Action {
        title: format!("Reset the offsets of {group}"),
        section: "Groups",
        back: link("/group", &[("name", group)]),
        fields: Some(fields),
        command,
    })
}

/// Aborts a hanging transaction (KIP-664).
fn abort(request: &Request) -> Result<Action, Failure> {
    let (topic, partition) = (required(request, "topic")?, required(request, "partition")?);
    let command = Command::new(["txn", "abort"]).option("start-offset", required(request, "offset")?);
    Ok(Action {
        title: "Abort the transaction".to_owned(),
        section: "Transactions",
        back: "/transactions".to_owned(),
        fields: None,
        command: Some(command.argument(topic).argument(partition)),
    })
}

/// Aborts the transaction of a transactional id, and fences its producer.
fn terminate(request: &Request) -> Result<Action, Failure> {
    let id = required(request, "id")?;
    Ok(Action {
        title: "Abort the transaction and fence its producer".to_owned(),
        section: "Transactions",
        back: "/transactions".to_owned(),
        fields: None,
        command: Some(Command::new(["txn", "terminate"]).argument(id)),
    })
}

/// Moves the replicas of a topic to other brokers, or changes the replication factor.
fn move_replicas(request: &Request) -> Result<Action, Failure> {
    let topic = required(request, "topic")?;
    let (brokers, count) = (request.parameter("brokers"), request.parameter("replicas"));
    let mut command = Command::new(["partition", "move"]).option("topic", topic).in_background();
    if let Some(brokers) = brokers {
        command = command.option("broker-list", &brokers.replace(' ', ""));
    }
    if let Some(count) = count {
        command = command.option("replication-factor", count);
    }
    let fields = html! {
        input type="hidden" name="topic" value=(topic);
        (field(request, "brokers", "Spread over the brokers", "such as 1,2,3"))
        (field(request, "replicas", "Replicas of each partition", "unchanged"))
    };
    Ok(Action {
        title: format!("Move the replicas of {topic}"),
        section: "Topics",
        back: link("/topic", &[("name", topic)]),
        fields: Some(fields),
        command: (brokers.is_some() || count.is_some()).then_some(command),
    })
}

/// Moves all replicas away from a broker.
fn drain(request: &Request) -> Result<Action, Failure> {
    let broker = required(request, "broker")?;
    Ok(Action {
        title: format!("Move all replicas away from broker {broker}"),
        section: "Overview",
        back: "/".to_owned(),
        fields: None,
        command: Some(Command::new(["broker", "drain"]).argument(broker).in_background()),
    })
}

/// Sets a configuration, or removes it so that its default applies.
fn configure(request: &Request) -> Result<Action, Failure> {
    let (kind, key) = (required(request, "type")?, required(request, "key")?);
    let name = request.parameter("name").unwrap_or_default();
    let value = request.parameters.iter().find(|(name, _)| name == "value").map(|(_, value)| value);
    let with_resource = |command: Command| match (kind, name) {
        ("broker", "") => command.flag("broker-defaults"),
        _ => command.option(kind, name),
    };
    if !["topic", "broker", "group"].contains(&kind) {
        return Err(Failure::NotFound(format!("there are no configurations of type {kind}")));
    }
    let command = match value {
        _ if request.parameter("unset").is_some() => {
            Some(with_resource(Command::new(["config", "unset"])).argument(key))
        }
        Some(value) => Some(with_resource(Command::new(["config", "set"])).argument(&format!("{key}={value}"))),
        None => None,
    };
    let fields = html! {
        input type="hidden" name="type" value=(kind);
        input type="hidden" name="name" value=(name);
        input type="hidden" name="key" value=(key);
        label { (key) input name="value" value=[value.map(String::as_str).or(request.parameter("current"))]; }
        label.check { input type="checkbox" name="unset" checked[request.parameter("unset").is_some()]; "Use the default" }
    };
    Ok(Action {
        title: format!("Change {key}"),
        section: if kind == "topic" { "Topics" } else { "Overview" },
        back: link("/configs", &[("type", kind), ("name", name)]),
        fields: Some(fields),
        command,
    })
}

/// Adds the ACL that allows an operation.
fn allow(request: &Request) -> Result<Action, Failure> {
    let [principal, operation, resource] = access(request)?;
    let command = Command::new(["acl", "add"]).option("allow-principal", principal).option("operation", operation);
    let title = format!("Allow {operation} on {resource} for {principal}");
    access_change(title, command, resource)
}

/// Removes the ACLs of a principal for an operation.
fn revoke(request: &Request) -> Result<Action, Failure> {
    let [principal, operation, resource] = access(request)?;
    let command = Command::new(["acl", "remove"]).option("principal", principal).option("operation", operation);
    let command = command.option("resource-pattern-type", required(request, "pattern")?);
    let command = command.option("permission", required(request, "permission")?);
    access_change(format!("Remove ACLs of {principal}"), command, resource)
}

/// Returns the principal, operation and resource of the ACL in a request.
fn access(request: &Request) -> Result<[&str; 3], Failure> {
    Ok([required(request, "principal")?, required(request, "operation")?, required(request, "resource")?])
}

fn access_change(title: String, mut command: Command, resource: &str) -> Result<Action, Failure> {
    command = match resource.split_once(':') {
        Some(("user", name)) => command.option("user-principal", name),
        Some((kind @ ("topic" | "group" | "transactional-id" | "delegation-token"), name)) => {
            command.option(kind, name)
        }
        None if resource == "cluster" => command.flag("cluster"),
        _ => return Err(Failure::NotFound(format!("{resource} is not a valid ACL resource"))),
    };
    Ok(Action { title, section: "Access", back: "/access".to_owned(), fields: None, command: Some(command) })
}

/// Renders a labelled text input, prefilled from the request.
pub fn field(request: &Request, name: &str, title: &str, placeholder: &str) -> Markup {
    html! { label { (title) input name=(name) value=[request.parameter(name)] placeholder=(placeholder); } }
}
