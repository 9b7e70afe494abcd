//! The pages that change something. Each shows a dry run of an `ottla` command, and runs it once the user confirms.
//!
//! A GET request never changes anything. A POST request makes the change, unless it has the field `preview`. Forms with
//! secrets use that field to get a preview by POST, which keeps the secrets out of the URL.

mod access;
mod balance;
mod configs;
mod groups;
mod outcome;
mod produce;
mod replicas;
mod resend;
mod topics;
mod transactions;

use maud::{Markup, html};
use tools::queries::{self, Report, ToolError};
use web::{Request, StatusCode};

use crate::command::Command;
use crate::failure::{self, Failure};
use crate::layout::{self, Tone, View, forms};
use crate::visit::Visit;
pub use balance::Balancing;

/// The paths of the action pages.
const PATHS: &str = "/seek /delete-group /abort /terminate /move /drain /balance /configure /allow /revoke /set-user \
    /delete-user /set-quota /remove-quota /create-topic /add-partitions /empty-topic /delete-topic /produce \
    /resend";

/// Returns true if this is the path of an action page. Action pages accept POST requests.
pub fn is_at(path: &str) -> bool {
    PATHS.split(' ').any(|known| known == path)
}

/// An action, and the form that configures it.
#[derive(Default)]
struct Action {
    /// The title of the page, and of the button that confirms.
    title: String,
    /// The section to highlight in the navigation.
    section: &'static str,
    /// The title and address of the page of the affected resource.
    back: (String, String),
    /// The title and address of the page to continue with after the action, if that page differs from `back`.
    next: Option<(String, String)>,
    /// The input fields of the form, if there are any.
    fields: Option<Markup>,
    /// The command with its arguments; `None` until the user has filled in the form.
    command: Option<Command>,
    /// The values that the action changes, each as its name, its old value and its new value.
    changes: Vec<(String, Markup, Markup)>,
    /// A warning about effects that cannot be undone.
    warning: Option<String>,
    /// True if a field is secret, so that the form must be sent with POST.
    has_secret: bool,
}

impl Action {
    fn new(title: impl Into<String>, section: &'static str, back: (&str, &str)) -> Self {
        Self { title: title.into(), section, back: (back.0.to_owned(), back.1.to_owned()), ..Self::default() }
    }
}

/// Renders an action page. Returns `None` if the path is not an action.
pub async fn page(visit: &mut Visit<'_>) -> Option<Result<View, Failure>> {
    let action = match visit.request.path.as_str() {
        "/produce" => return Some(produce::page(visit).await),
        "/resend" => return Some(resend::page(visit).await),
        "/balance" => return Some(balance::page(visit).await),
        "/seek" => groups::seek(visit),
        "/delete-group" => groups::delete(visit),
        "/abort" => transactions::abort(visit),
        "/terminate" => transactions::terminate(visit),
        "/move" => replicas::move_topic(visit),
        "/drain" => replicas::drain(visit),
        "/configure" => configs::configure(visit).await,
        "/set-quota" => configs::set_quota(visit).await,
        "/remove-quota" => configs::remove_quota(visit).await,
        "/allow" => access::allow(visit),
        "/revoke" => access::revoke(visit),
        "/set-user" => access::set_user(visit),
        "/delete-user" => access::delete_user(visit),
        "/create-topic" => topics::create(visit),
        "/add-partitions" => topics::add_partitions(visit).await,
        "/empty-topic" => topics::empty(visit).await,
        "/delete-topic" => topics::delete(visit).await,
        _ => return None,
    };
    Some(match action {
        Ok(action) => show(visit, action).await,
        Err(failure) => Err(failure),
    })
}

fn is_confirmed(request: &Request) -> bool {
    request.is_form && request.parameter("preview").is_none()
}

async fn show(visit: &Visit<'_>, action: Action) -> Result<View, Failure> {
    let (request, is_confirmed) = (visit.request, is_confirmed(visit.request));
    let result = match &action.command {
        Some(command) if is_confirmed => {
            Some(queries::run(visit.connect_patiently().await?, &command.words(false)).await)
        }
        Some(command) => Some(visit.query(&command.words(true)).await),
        None => None,
    };
    let status = match &result {
        Some(Err(ToolError::Login(message))) => return Err(ToolError::Login(message.clone()).into()),
        Some(Err(error)) => failure::status(error),
        Some(Ok(report)) if !is_confirmed && outcome::needs_force(report) => StatusCode::OK,
        Some(Ok(report)) if report.has_failures() => outcome::status(report),
        _ => StatusCode::OK,
    };
    let is_done = is_confirmed && result.is_some() && status == StatusCode::OK;
    let content = html! {
        div.split {
            @if let Some(fields) = action.fields.as_ref().filter(|_| !is_done) {
                form.card.fields method=[action.has_secret.then_some("post")] action=(request.path) {
                    (fields)
                    @if action.has_secret { (forms::hidden(&[("preview", "on")])) }
                    div { button.primary[result.is_none()] { "Preview" } }
                }
            }
            div.narrow {
                @match result {
                    None => {}
                    Some(Err(error)) => (layout::notice(Tone::Bad, layout::advice(error))),
                    Some(Ok(report)) => (result_card(visit, &action, &report)),
                }
            }
        }
    };
    Ok(View { status, ..View::new(&action.title, action.section, content).under(&action.back.0, &action.back.1) })
}

/// Renders the result of a command. For a dry run, that is what the command would do, with a button to confirm it.
fn result_card(visit: &Visit<'_>, action: &Action, report: &Report) -> Markup {
    let request = visit.request;
    // A change that needs force has not been made. Show it as a preview, also if the user has just confirmed it.
    let needs_force = outcome::needs_force(report);
    let is_confirmed = is_confirmed(request) && !needs_force;
    let has_failed = report.has_failures() && !needs_force;
    let (next, address) = action.next.as_ref().unwrap_or(&action.back);
    let is_risky = needs_force || action.warning.is_some() || !report.warnings().is_empty();
    let content = html! {
        @if !has_failed { (outcome::changes(&action.changes)) }
        (outcome::details(report))
        (outcome::warnings(report))
        @if let Some(warning) = action.warning.as_ref().filter(|_| !is_confirmed && !has_failed) {
            (layout::notice(Tone::Warn, html! { (warning) }))
        }
        @if let Some(command) = &action.command { (command.offer(visit)) }
        @if !has_failed {
            footer.start {
                @if is_confirmed { a.button.primary href=(address) { "Go to " (next) } } @else {
                    form method="post" action=(request.path) {
                        (forms::hidden(&layout::parameters(request, &["preview", "force"])))
                        @if needs_force {
                            label.check { input type="checkbox" name="force" required; "Remove unread records" }
                        }
                        button class=(if is_risky { "danger" } else { "primary" }) { (action.title) }
                    }
                    (layout::button("Cancel", &action.back.1))
                }
            }
        }
    };
    html! {
        @match (is_confirmed, has_failed) {
            (true, false) => (layout::notice(Tone::Good, html! { h2 { "Done." } })),
            (true, true) => (layout::notice(Tone::Bad, html! { h2 { "Some or all changes failed." } })),
            (false, true) => (layout::notice(Tone::Bad, html! { h2 { "This would fail." } })),
            (false, false) if needs_force => {
                (layout::notice(Tone::Bad, html! { h2 { "This would remove records that may be unread." } }))
            }
            (false, false) => {}
        }
        (layout::card(if is_confirmed { "Result" } else { "What would happen" }, content))
    }
}
