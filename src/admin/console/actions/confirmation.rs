//! Makes sure that a confirmation does exactly what its page has shown, and does it once.
//!
//! A page that offers a change gets a token for what it shows ([`issue`]), and its button sends the token back.
//! [`Submission::decide`] gives a [`Permit`] only if the token is unused, the form still describes the same command,
//! and the command still acts on the same thing. [`Permit::carry_out`] is the only way to make a change.
//!
//! A double click sends two requests with one token, and the browser drops the first. So a change runs in a task of
//! its own, which holds the token's lock. The second request waits for that lock, and then finds the [`Receipt`].

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::Arc;

use host::clock::{Instant, monotonic};
use maud::{Html, html};
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use tools::queries::{self, Cluster, Previewed, ToolError};
use web::StatusCode;

use crate::layout::{self, Tone, View};
use crate::visit::Visit;

/// The name of the field that has the token.
pub const FIELD: &str = "token";
/// How long a token is kept.
const LIFETIME_MS: u64 = 3_600_000;
/// The maximum number of tokens. At this limit, a new one replaces the oldest.
const MAX_TOKENS: usize = 500;
/// The maximum number of tokens of one user. This keeps one user from pushing out the tokens of others.
const MAX_TOKENS_PER_USER: usize = 100;
/// The maximum number of previewed values, such as moves, that all tokens keep. That many take about 6 MiB. A single
/// preview may have more.
const MAX_VALUES: usize = 30_000;

/// The reason for refusing a token that this node does not know. The node may have forgotten that it was used.
const UNKNOWN_TOKEN: &str = "the form has expired, or was not sent from this node's page. If you have sent it before, \
    check whether that took effect before you confirm again";

/// The tokens that this node has issued, the oldest first. They are kept in memory only.
#[derive(Default)]
pub struct Tokens(Mutex<VecDeque<Token>>);

struct Token {
    secret: String,
    user: String,
    path: String,
    issued: Instant,
    /// The number of previewed values in the offer.
    values: usize,
    offer: Arc<tokio::sync::Mutex<Offer>>,
}

impl Tokens {
    /// Adds a token, and forgets older ones to stay within the limits.
    fn add(&self, new: Token) {
        let mut tokens = self.0.lock();
        tokens.retain(|token| token.issued.elapsed_ms() < LIFETIME_MS);
        let is_own = |token: &Token| token.user == new.user;
        if tokens.iter().filter(|token| is_own(token)).count() >= MAX_TOKENS_PER_USER {
            let oldest = tokens.iter().position(is_own).unwrap_or_default();
            tokens.remove(oldest);
        } else if tokens.len() >= MAX_TOKENS {
            tokens.pop_front();
        }
        while new.values > 0 && new.values + tokens.iter().map(|token| token.values).sum::<usize>() > MAX_VALUES {
            // The user's own previews go first.
            let own = tokens.iter().position(|token| is_own(token) && token.values > 0);
            let Some(oldest) = own.or_else(|| tokens.iter().position(|token| token.values > 0)) else { break };
            tokens.remove(oldest);
        }
        tokens.push_back(new);
    }
}

/// What a page has shown, and what has come of it.
pub struct Offer {
    /// A digest of the command. The command itself may have a password.
    command: u64,
    identity: u64,
    previewed: Previewed,
    /// The digest that [`placement`] gave for `previewed`.
    placement: u64,
    /// Set once the token has been used.
    receipt: Option<Receipt>,
}

/// Tells the thing that a change acts on from others of the same name, such as a topic by its id.
#[derive(Default)]
pub struct Identity {
    digest: u64,
    /// What has happened if the digest differs, such as `the topic was deleted and created again`.
    if_changed: &'static str,
}

impl Identity {
    pub fn new(value: impl Hash, if_changed: &'static str) -> Self {
        Self { digest: digest(value), if_changed }
    }

    pub fn of_topic(outline: &queries::TopicOutline) -> Self {
        Self::new(&outline.topic.id, "the topic was deleted and created again")
    }
}

/// The result of a change.
#[derive(Clone)]
pub struct Receipt {
    pub status: StatusCode,
    pub title: String,
    pub section: &'static str,
    pub content: Html,
}

impl Receipt {
    /// Returns the page for a form that is sent a second time.
    pub fn repeated(&self) -> View {
        View { status: self.status, ..View::new(&self.title, self.section, html! { div.narrow { (self.again()) } }) }
    }

    /// Renders the result for a form that is sent a second time.
    pub fn again(&self) -> Html {
        let text = html! { "This form was sent before, so nothing was done again. This is its first result." };
        html! { (layout::notice(Tone::Plain, text)) (self.content) }
    }
}

/// Returns a token that confirms a command. For a form without a preview, `command` is `()`.
///
/// # Errors
/// The topics of the previewed values cannot be read.
pub async fn issue(
    visit: &mut Visit<'_>,
    command: impl Hash,
    identity: &Identity,
    previewed: Previewed,
) -> Result<String, ToolError> {
    let placement = placement(&mut visit.cluster, &previewed).await?;
    let offer = Offer { command: digest(command), identity: identity.digest, previewed, placement, receipt: None };
    let secret = hex::encode(host::random::bytes::<16>());
    visit.console.tokens.add(Token {
        secret: secret.clone(),
        user: visit.user().to_owned(),
        path: visit.request.path.clone(),
        issued: monotonic(),
        values: offer.previewed.count(),
        offer: Arc::new(offer.into()),
    });
    Ok(secret)
}

/// What a request for an action page asks for.
pub enum Submission {
    /// The form, or a preview.
    Look,
    /// A change, but without a token that this node has issued to this user for this page.
    Unknown,
    /// A change. No other request can use the token while this lock is held.
    Known(OwnedMutexGuard<Offer>),
}

/// What to do with a request.
pub enum Decision {
    /// Show the form or a preview.
    Show,
    /// Show a new preview, with this reason for not making the change.
    Refuse(String),
    /// Show the result of the first time that the form was sent.
    Repeat(Receipt),
    Act(Permit),
}

impl Submission {
    /// Looks up the token of a request. If a change with this token is in progress, waits for it.
    pub async fn of(visit: &Visit<'_>) -> Self {
        let request = visit.request;
        if !request.is_form || request.parameter("preview").is_some() {
            return Self::Look;
        }
        let matches = |token: &&Token| {
            request.parameter(FIELD) == Some(token.secret.as_str())
                && token.user == visit.user()
                && token.path == request.path
                && token.issued.elapsed_ms() < LIFETIME_MS
        };
        let offer = visit.console.tokens.0.lock().iter().find(matches).map(|token| token.offer.clone());
        match offer {
            Some(offer) => Self::Known(offer.lock_owned().await),
            None => Self::Unknown,
        }
    }

    /// Returns the result, if the token has been used.
    pub fn earlier_receipt(&self) -> Option<&Receipt> {
        match self {
            Self::Known(offer) => offer.receipt.as_ref(),
            Self::Look | Self::Unknown => None,
        }
    }

    /// Compares the command and the identity, which the caller has just read, with those that the page has shown.
    ///
    /// # Errors
    /// The topics of the previewed values cannot be read.
    pub async fn decide(
        self,
        visit: &mut Visit<'_>,
        command: impl Hash,
        identity: &Identity,
    ) -> Result<Decision, ToolError> {
        let refuse = |reason: &str| Ok(Decision::Refuse(reason.to_owned()));
        let offer = match self {
            Self::Look => return Ok(Decision::Show),
            Self::Unknown => return refuse(UNKNOWN_TOKEN),
            Self::Known(offer) => offer,
        };
        if let Some(receipt) = &offer.receipt {
            return Ok(Decision::Repeat(receipt.clone()));
        }
        if offer.command != digest(command) {
            return refuse("the form has changed since the preview");
        }
        if offer.identity != identity.digest {
            return refuse(identity.if_changed);
        }
        if offer.placement != placement(&mut visit.cluster, &offer.previewed).await? {
            return refuse("the topics or the brokers of the preview have changed");
        }
        Ok(Decision::Act(Permit(offer)))
    }
}

/// Renders the reason of [`Decision::Refuse`].
pub fn refusal(reason: &str) -> Html {
    layout::notice(Tone::Warn, html! { h2 { "Nothing was changed" } p { "The reason: " (reason) "." } })
}

/// The right to make a change, once.
pub struct Permit(OwnedMutexGuard<Offer>);

impl Permit {
    /// Uses up the token, and makes the change. `change` gets a connection of the user, and the values of the preview.
    /// It runs to its end even if the browser stops waiting.
    ///
    /// # Errors
    /// The broker cannot be reached, so that nothing is changed. Or the node stops.
    pub async fn carry_out<F>(
        self,
        visit: &Visit<'_>,
        change: impl FnOnce(Cluster, Previewed) -> F,
    ) -> Result<Receipt, ToolError>
    where
        F: Future<Output = Receipt> + Send + 'static,
    {
        let Self(mut offer) = self;
        let mut cluster = visit.connect_patiently().await?;
        if offer.previewed.moves_replicas() {
            cluster.successor = visit.connect_as_node().await?.map(Box::new);
        }
        // Store a receipt beforehand, so that the token is used up even if the change panics.
        let unknown = "it is not known whether the change was made";
        let content = layout::notice(Tone::Bad, html! { (unknown) });
        offer.receipt = Some(Receipt { status: StatusCode::BAD_GATEWAY, title: "Failed".into(), section: "", content });
        let change = change(cluster, std::mem::take(&mut offer.previewed));
        let task = host::task::spawn(async move {
            let receipt = change.await;
            offer.receipt = Some(receipt.clone());
            receipt
        });
        task.await.map_err(|_| ToolError::Connection(unknown.to_owned()))
    }
}

/// Returns a digest of what the previewed values rely on. Offsets belong to topics with certain ids. A plan of moves
/// also relies on where the replicas are, and on which brokers run.
async fn placement(cluster: &mut Cluster, previewed: &Previewed) -> Result<u64, ToolError> {
    let topics = previewed.topics();
    let mut hasher = DefaultHasher::new();
    if topics.is_empty() {
        return Ok(hasher.finish());
    }
    // Read all topics: a request by name would fail if one of them has been deleted.
    for partition in queries::partition_states(cluster, None).await? {
        if topics.contains(partition.topic.as_str()) {
            (partition.topic_id, partition.partition).hash(&mut hasher);
            if previewed.moves_replicas() {
                partition.replicas.hash(&mut hasher);
            }
        }
    }
    if previewed.moves_replicas() {
        let mut running = cluster.broker_ids().await?;
        running.sort_unstable();
        running.hash(&mut hasher);
    }
    Ok(hasher.finish())
}

fn digest(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(user: &str, values: usize) -> Token {
        let offer = Offer { command: 0, identity: 0, previewed: Previewed::default(), placement: 0, receipt: None };
        Token {
            secret: String::new(),
            user: user.to_owned(),
            path: String::new(),
            issued: monotonic(),
            values,
            offer: Arc::new(offer.into()),
        }
    }

    #[test]
    fn large_previews_replace_older_ones_and_first_those_of_the_same_user() {
        let tokens = Tokens::default();
        let kept = || Vec::from_iter(tokens.0.lock().iter().map(|token| format!("{} {}", token.user, token.values)));
        tokens.add(token("alice", 5));
        tokens.add(token("bob", 0));
        for _ in 0..10 {
            tokens.add(token("bob", 10_000));
        }
        assert_eq!(kept(), ["alice 5", "bob 0", "bob 10000", "bob 10000"]);
        tokens.add(token("bob", 50_000));
        tokens.add(token("alice", 0));
        assert_eq!(kept(), ["bob 0", "bob 50000", "alice 0"]);
    }
}
