//! Watches, throttles and cancels the moves in progress.
//!
//! A command that moves replicas keeps running on this node until they have moved, because it must then remove its
//! throttle, and perhaps elect leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use host::clock::{Instant, monotonic};
use maud::{Html, html};
use model::acl::AclOperation;
use parking_lot::Mutex;
use tools::queries::{PartitionState, Report, Running, ToolError};
use web::Request;

use super::input::Field;
use super::{Action, Command, for_forms};
use crate::layout::{self, Tone, format};
use crate::visit::Visit;

pub const THROTTLE: Field = Field::new("throttle", "Throttle on each broker, such as 50 MiB/s", "none");
const TOPIC: Field = Field::new("topic", "Only the topic", "all");
/// How long the result of a command is shown after it has ended.
const RESULT_MS: u64 = 3_600_000;

/// The commands that wait for moves on this node, and those that have lately ended.
#[derive(Clone, Default)]
pub struct Runs(Arc<Mutex<BTreeMap<u64, Run>>>);

struct Run {
    user: String,
    title: String,
    /// What the user must know while the command runs.
    meanwhile: Html,
    /// The time at which the command has ended, and what went wrong, if anything.
    end: Option<(Instant, Option<String>)>,
}

impl Runs {
    /// Runs the rest of a command in the background.
    pub fn supervise(&self, user: String, title: String, meanwhile: Html, rest: Running) {
        let mut runs = self.0.lock();
        // Forget the user's earlier results, which the new moves outdate.
        runs.retain(|_, run| run.end.is_none() || run.user != user);
        let number = runs.last_key_value().map_or(0, |(last, _)| last + 1);
        runs.insert(number, Run { user, title, meanwhile, end: None });
        let shared = self.clone();
        host::task::spawn(async move {
            let failure = failure(rest.await);
            if let Some(run) = shared.0.lock().get_mut(&number) {
                run.end = Some((monotonic(), failure));
            }
        });
    }

    /// Returns true if a command is running.
    pub fn is_busy(&self) -> bool {
        self.0.lock().values().any(|run| run.end.is_none())
    }

    /// Renders the commands of a user. Others may not be allowed to see the topics that they name.
    fn notices(&self, user: &str) -> Html {
        let mut runs = self.0.lock();
        runs.retain(|_, run| run.end.as_ref().is_none_or(|(at, _)| at.elapsed_ms() < RESULT_MS));
        html! {
            @for run in runs.values().filter(|run| run.user == user) {
                @match &run.end {
                    None => (layout::notice(Tone::Plain, html! { h2 { "In progress: " (run.title) } (run.meanwhile) })),
                    Some((at, None)) => {
                        @let age = model::rough_duration(at.elapsed_ms() as i64);
                        (layout::notice(Tone::Good, html! { "Finished " (age) " ago: " (run.title) }))
                    }
                    Some((_, Some(text))) => {
                        (layout::notice(Tone::Warn, html! { h2 { "Not finished: " (run.title) } pre.output { (text) } }))
                    }
                }
            }
        }
    }
}

fn failure(result: Result<Report, ToolError>) -> Option<String> {
    match result {
        Ok(report) if report.has_failures() => Some(report.text().to_owned()),
        Ok(_) => None,
        Err(error) => Some(for_forms(error)),
    }
}

/// Renders the user's commands, the brokers that keep moves from ending, and the buttons that steer the moves.
pub async fn controls(visit: &mut Visit<'_>, partitions: &[PartitionState]) -> Html {
    let moving = Vec::from_iter(partitions.iter().filter(|it| it.is_reassigning()));
    let notices = visit.console.runs.notices(visit.user());
    if moving.is_empty() {
        return notices;
    }
    let mut down = BTreeSet::new();
    if let Ok(running) = visit.cluster.broker_ids().await {
        down.extend(moving.iter().flat_map(|it| &it.adding).filter(|id| !running.contains(id)).copied());
    }
    html! {
        (notices)
        @for id in down {
            @let count = moving.iter().filter(|it| it.adding.contains(&id)).count();
            (layout::notice(Tone::Bad, html! {
                h2 { "Broker " (id) " is down" }
                p { "It holds up the moves of " (format::counted(count, "partition")) ". Start it, or cancel them." }
            }))
        }
        @if visit.may(AclOperation::Alter) {
            div.actions {
                (layout::button("Change the throttle…", "/throttle"))
                (layout::button("Cancel the moves…", "/cancel-moves"))
            }
        }
    }
}

/// Adds the form's throttle to a command.
pub fn throttled(command: Command, request: &Request) -> Command {
    command.optional("throttle", THROTTLE.value(request).filter(|text| *text != "unlimited"))
}

/// Returns the page on which moves can be watched.
pub fn progress() -> Option<(String, String)> {
    Some(("the progress".to_owned(), "/replication".to_owned()))
}

/// Changes the throttle of all moves in progress.
pub fn throttle(visit: &Visit<'_>) -> Action {
    let request = visit.request;
    let field = Field { placeholder: "", ..THROTTLE };
    let command = field.is_sent(request).then(|| {
        let rate = match field.text(request).ok_or_else(|| field.missing())? {
            // Kafka's default for the rate. The command removes the throttle when the moves end.
            "none" | "unlimited" => i64::MAX.to_string(),
            rate => rate.to_owned(),
        };
        Ok(Command::new(["partition", "move"]).option("throttle", &rate).waiting())
    });
    Action {
        fields: Some(html! { (field.render(request)) p.caption { "For no limit, write “unlimited”." } }),
        command,
        meanwhile: Some(html! { p { "The new throttle applies. It is removed when the moves end." } }),
        ..steering("Change the throttle of the moves")
    }
}

/// Cancels moves in progress.
pub fn cancel(visit: &Visit<'_>) -> Action {
    let request = visit.request;
    let command = Command::new(["partition", "move"]).flag("cancel").optional("topic", TOPIC.text(request));
    let warning = "What has been copied for these partitions is discarded. Moves that have ended are not undone.";
    Action {
        fields: Some(TOPIC.render(request)),
        command: Some(Ok(command)),
        warning: Some(warning.to_owned()),
        ..steering("Cancel the moves")
    }
}

fn steering(title: &str) -> Action {
    Action::new(title, "Replication", ("Replication", "/replication"))
}
