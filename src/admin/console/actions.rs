//! The pages that change something. Most show the dry run of an `ottla` command, and run it once the user confirms.
//!
//! A page describes its change as an [`Action`], and does not make the change itself. Every change goes through
//! [`confirmation`], which makes sure that it is what the page has shown, and that it is made once.
//!
//! A GET request never changes anything. Forms with secrets get their preview by POST, with the field `preview`, which
//! keeps the secrets out of the URL.

mod access;
mod balance;
mod configs;
mod confirmation;
mod groups;
mod input;
mod moves;
mod outcome;
mod preview;
mod produce;
mod quotas;
mod replicas;
mod resend;
mod topics;
mod transactions;
mod users;
mod wording;

use maud::Html;
use tools::queries::Report;

use crate::command::Command;
use crate::failure::Failure;
use crate::layout::View;
use crate::visit::Visit;
pub use confirmation::Tokens;
use confirmation::{Identity, Submission};
pub use moves::{Runs, controls as move_controls};
pub use wording::for_forms;

/// The paths of the action pages.
pub const PATHS: &str = "/seek /delete-group /abort /terminate /move /drain /balance /throttle /cancel-moves \
    /configure /allow /revoke /set-user /delete-user /set-quota /remove-quota /create-topic /add-partitions \
    /empty-topic /delete-topic /produce /resend";

/// Returns true if this is the path of an action page. Action pages accept POST requests.
pub fn is_at(path: &str) -> bool {
    PATHS.split(' ').any(|known| known == path)
}

/// An action, and the form that configures it.
#[derive(Default)]
struct Action {
    /// The title of the page.
    title: String,
    /// The label of the button that confirms, if it is not the title.
    button: Option<&'static str>,
    /// The section to highlight in the navigation.
    section: &'static str,
    /// The title and address of the page of the affected resource.
    back: (String, String),
    /// The title and address of the page to continue with after the action, if that page differs from `back`.
    next: Option<(String, String)>,
    /// The input fields of the form, if there are any.
    fields: Option<Html>,
    /// The command with its arguments, or why there can be none; `None` until the user has sent the form.
    command: Option<Result<Command, String>>,
    /// What the command acts on.
    identity: Identity,
    /// The values that the action changes, each as its name, its old value and its new value.
    changes: Vec<(String, Html, Html)>,
    /// A warning about effects that cannot be undone.
    warning: Option<String>,
    /// What the user must know once moves have started.
    meanwhile: Option<Html>,
    /// Renders the dry run across the whole page, above the form.
    overview: Option<fn(&Report) -> Html>,
    /// True if a field is secret, so that the form must be sent with POST.
    has_secret: bool,
}

impl Action {
    fn new(title: impl Into<String>, section: &'static str, back: (&str, &str)) -> Self {
        Self { title: title.into(), section, back: (back.0.to_owned(), back.1.to_owned()), ..Self::default() }
    }

    /// Returns the action's page with this content.
    fn view(&self, content: Html) -> View {
        View::new(&self.title, self.section, content).under(&self.back.0, &self.back.1)
    }
}

/// Renders an action page. Returns `None` if the path is not an action.
pub async fn page(visit: &mut Visit<'_>) -> Option<Result<View, Failure>> {
    let path = visit.request.path.as_str();
    if !is_at(path) {
        return None;
    }
    let submission = Submission::of(visit).await;
    Some(match path {
        "/produce" => produce::page(visit, submission).await,
        "/resend" => resend::page(visit, submission).await,
        "/balance" if !visit.request.is_form => balance::page(visit, submission).await,
        _ => command_page(visit, submission).await,
    })
}

async fn command_page(visit: &mut Visit<'_>, submission: Submission) -> Result<View, Failure> {
    // Look at this first: the action can no longer be described if it has deleted its topic, for example.
    if let Some(receipt) = submission.earlier_receipt() {
        return Ok(receipt.repeated());
    }
    let action = match visit.request.path.as_str() {
        "/seek" => groups::seek(visit).await,
        "/delete-group" => groups::delete(visit).await,
        "/abort" => transactions::abort(visit).await,
        "/terminate" => transactions::terminate(visit).await,
        "/move" => replicas::move_topic(visit).await,
        "/drain" => replicas::drain(visit).await,
        "/balance" => balance::action(visit),
        "/throttle" => Ok(moves::throttle(visit)),
        "/cancel-moves" => Ok(moves::cancel(visit)),
        "/configure" => configs::configure(visit).await,
        "/set-quota" => Ok(quotas::set(visit).await),
        "/remove-quota" => quotas::remove(visit).await,
        "/allow" => Ok(access::allow(visit)),
        "/revoke" => access::revoke(visit),
        "/set-user" => users::set(visit).await,
        "/delete-user" => users::delete(visit).await,
        "/create-topic" => Ok(topics::create(visit)),
        "/add-partitions" => topics::add_partitions(visit).await,
        "/empty-topic" => topics::empty(visit).await,
        "/delete-topic" => topics::delete(visit).await,
        path => Err(Failure::NotFound(format!("there is no action at {path}"))),
    };
    preview::page(visit, action?, submission).await
}
