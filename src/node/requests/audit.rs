//! The audit log: a line for each change that a client makes or attempts, with its caller and the old and new values.
//!
//! Each value is logged as a separate field, which the logger quotes. So text from a client cannot forge another field
//! or another line.

mod budget;
mod recent;

use std::net::IpAddr;
use std::time::Duration;

use host::system::PerProcess;
use model::acl::ResourceType;
use model::{ApiError, ErrorCode};
use parking_lot::Mutex;
use tracing::info;
use wire::own_fields::AuditLine;
use wire::{ApiKey, Context, Session};

use budget::{Budgets, Kind, Source};

pub use self::recent::{SavedAudit, additions, recent, restore, to_save, until_changed};

/// The name of the logger.
pub const LOGGER: &str = "audit";
/// The size limits for the parts of an audit line: a name, the old or the new values of a change, and the list of the
/// caller's groups. Longer texts are cut.
const MAX_NAME_BYTES: usize = 300;
const MAX_VALUES_BYTES: usize = 8 << 10;
const MAX_GROUPS_BYTES: usize = 1 << 10;
/// The approximate size of a line without its values: the timestamp and the names of the fields.
const LINE_BYTES: usize = 150;
/// How often the audit log gets a summary that counts the changes that were not logged individually, because they were
/// routine or their client had logged too much.
const SUMMARY_INTERVAL: Duration = Duration::from_secs(300);

static BUDGETS: PerProcess<Mutex<Budgets>> = PerProcess::new(Mutex::default);

/// Who asks for a change, and by which API.
#[derive(Clone, Debug)]
pub struct Caller {
    action: String,
    principal: String,
    groups: model::UserGroups,
    address: IpAddr,
    client_id: String,
    /// The budget that this caller's lines count against (see `audit/budget.rs`).
    kind: Kind,
}

/// How an attempt has ended.
#[derive(Clone, Copy, Debug)]
pub enum Outcome<'a> {
    /// The change is committed.
    Done,
    /// Nothing has changed.
    Refused(&'a ApiError),
    /// The change was begun, and this node cannot tell whether it will be committed.
    Unknown,
}

impl Caller {
    /// Returns the sender of a request. For a forwarded request, that is the client, not the forwarding broker.
    pub fn of(context: &Context) -> Self {
        Self::new(&format!("{:?}", context.key()), context.session(), context.client_id())
    }

    /// Returns a caller whose action is not one of Kafka's APIs.
    pub fn new(action: &str, session: &Session, client_id: &str) -> Self {
        let principal = if session.is_own { "(this node)".to_owned() } else { session.principal.to_string() };
        Self {
            action: action.to_owned(),
            principal: cut(&principal, MAX_NAME_BYTES),
            groups: session.groups.clone(),
            address: session.peer,
            client_id: cut(client_id, MAX_NAME_BYTES),
            kind: Kind::Changed,
        }
    }

    /// Returns the same caller, for logging changes that an application may make in its normal work, such as committing
    /// offsets. These changes count against a separate limit on the caller's audit lines, so that they cannot crowd out
    /// its other changes.
    #[must_use]
    pub fn perhaps_routine(self) -> Self {
        Self { kind: Kind::PerhapsRoutine, ..self }
    }

    /// Logs a committed change.
    pub fn changed(&self, resource: &str, old: &str, new: &str) {
        self.log(Outcome::Done, resource, old, new);
    }

    /// Logs a refusal.
    pub fn refused(&self, resource: &str, error: &ApiError) {
        self.log(Outcome::Refused(error), resource, "", "");
    }

    /// Logs an attempt, or only counts it if the caller has used up its share of the log.
    pub fn log(&self, outcome: Outcome<'_>, resource: &str, old: &str, new: &str) {
        let (kind, outcome, reason) = match outcome {
            Outcome::Done => (self.kind, "done", None),
            Outcome::Unknown => (self.kind, "unknown", None),
            // Log the message only for a policy violation. The message of any other error may quote a secret.
            Outcome::Refused(error) if error.code == ErrorCode::PolicyViolation => {
                (Kind::Refused, error.code.name(), error.message.as_deref())
            }
            Outcome::Refused(error) => (Kind::Refused, error.code.name(), None),
        };
        let resource = cut(resource, MAX_NAME_BYTES);
        let old = cut(old, MAX_VALUES_BYTES);
        let new = cut(new, MAX_VALUES_BYTES);
        let reason = reason.map(|reason| cut(reason, MAX_VALUES_BYTES));
        let groups = cut(&Vec::from_iter(self.groups.names.iter().map(String::as_str)).join(","), MAX_GROUPS_BYTES);
        let texts = [&self.principal, &groups, &self.client_id, &resource, &old, &new].into_iter().chain(&reason);
        let bytes = LINE_BYTES + texts.map(|text| escaped_len(text)).sum::<usize>();
        let is_within_budget = BUDGETS.get().lock().take(&self.source(kind), bytes, host::clock::uptime());
        if !is_within_budget {
            return self.count(kind, &resource);
        }
        info!(
            target: LOGGER,
            action = self.action.as_str(),
            resource = resource.as_str(),
            outcome,
            principal = self.principal.as_str(),
            address = %self.address,
            client_id = self.client_id.as_str(),
            old = non_empty(&old),
            new = non_empty(&new),
            reason = reason.as_deref(),
            groups = non_empty(&groups),
            "audit"
        );
        let line = AuditLine {
            timestamp: host::clock::now(),
            action: self.action.clone(),
            resource,
            outcome: outcome.to_owned(),
            address: self.address.to_string(),
            principal: self.principal.clone(),
            client_id: self.client_id.clone(),
            old,
            new,
            reason: reason.unwrap_or_default(),
            ..Default::default()
        };
        recent::keep(kind, &line, bytes);
    }

    /// Counts a change of a kind that clients make all the time. It appears only in a summary, and gets no line of its
    /// own.
    pub fn sum_up(&self, resource: &str) {
        self.count(Kind::Routine, &cut(resource, MAX_NAME_BYTES));
    }

    fn count(&self, kind: Kind, resource: &str) {
        let is_first = BUDGETS.get().lock().count(self.source(kind), &self.client_id, resource);
        if is_first {
            host::task::spawn(async {
                host::task::sleep(SUMMARY_INTERVAL).await;
                write_summaries();
            });
        }
    }

    fn source(&self, kind: Kind) -> Source {
        Source { action: self.action.clone(), kind, client: Some((self.principal.clone(), self.address)) }
    }
}

/// Logs the counts of the changes that did not get a line of their own. Also call it before the node stops.
pub fn write_summaries() {
    let counts = BUDGETS.get().lock().take_counts();
    for (source, count) in counts {
        let (principal, address) = source.client.unzip();
        info!(
            target: LOGGER,
            action = source.action.as_str(),
            outcome = if source.kind == Kind::Refused { "refused" } else { "done" },
            principal = principal.as_deref().unwrap_or("(others)"),
            address = address.map(tracing::field::display),
            client_id = count.last_client_id.as_str(),
            count = count.changes,
            reason = if source.kind == Kind::Routine { "routine" } else { "too many lines" },
            resource = count.last_resource.as_str(),
            "audit summary"
        );
    }
}

/// Returns true if every request of this API is a change that belongs in the audit log, even if the request is denied.
pub(crate) fn is_change(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::CreateTopics
            | ApiKey::DeleteTopics
            | ApiKey::CreatePartitions
            | ApiKey::DeleteRecords
            | ApiKey::AlterConfigs
            | ApiKey::IncrementalAlterConfigs
            | ApiKey::CreateAcls
            | ApiKey::DeleteAcls
            | ApiKey::AlterClientQuotas
            | ApiKey::AlterUserScramCredentials
            | ApiKey::CreateDelegationToken
            | ApiKey::ElectLeaders
            | ApiKey::AlterPartitionReassignments
            | ApiKey::AlterReplicaLogDirs
            | ApiKey::DeleteGroups
            | ApiKey::OffsetDelete
            | ApiKey::AlterShareGroupOffsets
            | ApiKey::DeleteShareGroupOffsets
            | ApiKey::UpdateFeatures
            | ApiKey::UnregisterBroker
            | ApiKey::UnregisterController
            | ApiKey::AddRaftVoter
            | ApiKey::RemoveRaftVoter
    )
}

/// Returns the outcome of a change that the ACLs of a resource do not allow.
pub fn denial(resource_type: ResourceType) -> ApiError {
    ApiError::code(match resource_type {
        ResourceType::Topic => ErrorCode::TopicAuthorizationFailed,
        ResourceType::Group => ErrorCode::GroupAuthorizationFailed,
        ResourceType::User => ErrorCode::DelegationTokenAuthorizationFailed,
        _ => ErrorCode::ClusterAuthorizationFailed,
    })
}

fn cut(text: &str, max_bytes: usize) -> String {
    if text.len() <= max_bytes {
        return text.to_owned();
    }
    format!("{}...", &text[..text.floor_char_boundary(max_bytes)])
}

/// Returns the length of a text in the log, where a control character is escaped and takes several bytes.
fn escaped_len(text: &str) -> usize {
    text.escape_debug().map(char::len_utf8).sum()
}

fn non_empty(text: &str) -> Option<&str> {
    if text.is_empty() { None } else { Some(text) }
}
