//! The page of an action that runs a command: its form, the preview, and the result.

use maud::{Html, html};
use tools::queries::{self, Confirmed, Previewed, Report, ToolError};
use web::{Request, StatusCode};

use super::confirmation::{self, Decision, Permit, Receipt, Submission};
use super::{Action, outcome};
use crate::command::Command;
use crate::failure::{self, Failure};
use crate::layout::{self, Tone, View, forms};
use crate::visit::Visit;

/// The id of the form. The button that confirms belongs to it, and so sends what the fields hold at that moment.
const FORM: &str = "change";

pub async fn page(visit: &mut Visit<'_>, mut action: Action, submission: Submission) -> Result<View, Failure> {
    let command = match action.command.take() {
        None => return Ok(action.view(beside_form(visit.request, &action, None))),
        Some(Err(problem)) => return Ok(failed(visit.request, &action, &ToolError::Usage(problem))),
        Some(Ok(command)) => command,
    };
    let shown = match submission.decide(visit, command.words(false), &action.identity).await {
        Ok(Decision::Show) => preview(visit, &action, &command).await,
        Ok(Decision::Refuse(reason)) => preview(visit, &action, &command).await.map(|view| {
            let content = html! { (confirmation::refusal(&reason)) (view.content) };
            View { status: StatusCode::CONFLICT, content, ..view }
        }),
        Ok(Decision::Repeat(receipt)) => Ok(receipt.repeated()),
        Ok(Decision::Act(permit)) => carry_out(visit, &action, command, permit).await,
        Err(error) => Err(error),
    };
    match shown {
        Ok(view) => Ok(view),
        Err(error @ ToolError::Login(_)) => Err(error.into()),
        Err(error) => Ok(failed(visit.request, &action, &error)),
    }
}

/// Renders the form, if the action has fields, and next to it what has come of them.
fn beside_form(request: &Request, action: &Action, result: Option<Html>) -> Html {
    html! {
        div.split {
            @if let Some(fields) = &action.fields {
                form.card.fields id=(FORM) method=[action.has_secret.then_some("post")] action=(request.path) {
                    (fields)
                    div {
                        button.primary[result.is_none()] name="preview" value="on" formnovalidate { "Preview" }
                    }
                }
            }
            div.narrow { @if let Some(result) = result { (result) } }
        }
    }
}

fn failed(request: &Request, action: &Action, error: &ToolError) -> View {
    let content = beside_form(request, action, Some(outcome::error(error)));
    View { status: failure::status(error), ..action.view(content) }
}

/// Shows what the command would do, with a button to confirm it.
async fn preview(visit: &mut Visit<'_>, action: &Action, command: &Command) -> Result<View, ToolError> {
    let request = visit.request;
    let report = visit.query(&command.words(true)).await?;
    let needs_force = outcome::needs_force(&report);
    let would_fail = report.has_failures() && !needs_force;
    let is_needless = outcome::is_needless(&report);
    let overview = action.overview.map(|render| render(&report));
    if is_needless && let Some(overview) = overview {
        return Ok(action.view(html! { (overview) (outcome::warnings(&report)) }));
    }
    let mut token = None;
    if !would_fail && !is_needless {
        let previewed = Previewed::of(&report);
        token = Some(confirmation::issue(visit, command.words(false), &action.identity, previewed).await?);
    }
    let is_risky = needs_force || action.warning.is_some() || !report.warnings().is_empty();
    let card = html! {
        @if token.is_some() { (outcome::changes(&action.changes)) }
        (outcome::details(&report))
        (outcome::warnings(&report))
        @if let (Some(warning), Some(_)) = (&action.warning, &token) {
            (layout::notice(Tone::Warn, html! { (warning) }))
        }
        (command.offer(visit))
        @if let Some(token) = &token {
            footer.start {
                @if action.fields.is_none() {
                    form id=(FORM) action=(request.path) hidden {
                        (forms::hidden(&layout::parameters(request, &["preview", "force", confirmation::FIELD])))
                    }
                }
                @if needs_force {
                    label.check { input type="checkbox" name="force" required form=(FORM); "Remove unread records" }
                }
                button class=(if is_risky { "danger" } else { "primary" }) form=(FORM) formmethod="post"
                    name=(confirmation::FIELD) value=(token) { (action.button.unwrap_or(&action.title)) }
                (layout::button("Cancel", &action.back.1))
            }
        }
    };
    let result = html! {
        @if would_fail { (outcome::headline(Tone::Bad, "This would fail.")) }
        @if needs_force { (outcome::headline(Tone::Bad, "This would remove records that may be unread.")) }
        (layout::card("What would happen", card))
    };
    let content = html! { (overview.unwrap_or_default()) (beside_form(request, action, Some(result))) };
    let status = if would_fail { outcome::status(&report) } else { StatusCode::OK };
    Ok(View { status, ..action.view(content) })
}

/// Runs the command, and shows its result.
async fn carry_out(visit: &Visit<'_>, action: &Action, command: Command, permit: Permit) -> Result<View, ToolError> {
    // Only the confirmation can force a change. A link that did so would hide the refusal from the preview.
    let command = if visit.request.parameter("force").is_some() { command.flag("force") } else { command };
    let words = command.words(false);
    let (next, address) = action.next.as_ref().unwrap_or(&action.back);
    let parts = ResultParts {
        changes: outcome::changes(&action.changes),
        meanwhile: action.meanwhile.clone().unwrap_or_default(),
        command: command.offer(visit),
        onward: html! { footer.start { a.button.primary href=(address) { "Go to " (next) } } },
    };
    let title = action.title.clone();
    let section = action.section;
    let runs = visit.console.runs.clone();
    let user = visit.user().to_owned();
    let change = move |cluster, previewed| async move {
        let (status, content) = match queries::confirm(cluster, &words, previewed).await {
            Ok(Confirmed { report, rest }) => {
                if let Some(rest) = rest {
                    runs.supervise(user, title.clone(), parts.meanwhile.clone(), rest);
                }
                parts.render(&report)
            }
            Err(error) => (failure::status(&error), outcome::error(&error)),
        };
        Receipt { status, title, section, content }
    };
    let Receipt { status, content, .. } = permit.carry_out(visit, change).await?;
    let content = match status {
        StatusCode::OK => html! { div.narrow { (content) } },
        _ => beside_form(visit.request, action, Some(content)),
    };
    Ok(View { status, ..action.view(content) })
}

/// The parts of a result that are known before the command runs.
struct ResultParts {
    changes: Html,
    meanwhile: Html,
    command: Html,
    onward: Html,
}

impl ResultParts {
    fn render(&self, report: &Report) -> (StatusCode, Html) {
        let has_failed = report.has_failures();
        let (tone, headline) = match (report.is_unfinished(), has_failed) {
            (true, false) => (Tone::Plain, "Started, but not finished."),
            (true, true) => (Tone::Bad, "Some moves have started, and others have failed."),
            (false, true) if outcome::needs_force(report) => (Tone::Bad, "Nothing was changed."),
            (false, true) => (Tone::Bad, "Some or all changes failed."),
            (false, false) if outcome::is_needless(report) => (Tone::Plain, "There was nothing left to change."),
            (false, false) => (Tone::Good, "Done."),
        };
        let card = html! {
            @if !has_failed { (self.changes) }
            (outcome::details(report))
            (outcome::warnings(report))
            (self.command)
            @if !has_failed || report.is_unfinished() { (self.onward) }
        };
        let content = html! {
            (layout::notice(tone, html! { h2 { (headline) } @if report.is_unfinished() { (self.meanwhile) } }))
            (layout::card("Result", card))
        };
        (if has_failed { outcome::status(report) } else { StatusCode::OK }, content)
    }
}
