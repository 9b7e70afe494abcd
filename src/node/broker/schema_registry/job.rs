//! One request to the schema registry, through all its attempts.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::memory::Pool;
use host::sync::Mutex;
use model::SecurityProtocol;
use model::acl::{AclOperation, CLUSTER, ResourceType};
use registry::{Access, Caller, Code, Decision, Error, Memo, Request, Resource, State};
use requests::{Authorization, audit};
use tokio::sync::Semaphore;
use wire::Session;
use wire::own_fields::{RegistryAnswer, RegistryCall};

use super::copy::View;
use super::lane::Lane;
use super::memory::{Budget, Share};
use super::{PATIENCE, SchemaRegistry, TIMEOUT, TOPIC};

/// The time for which a request waits for memory before it is refused.
const MEMORY_WAIT: Duration = Duration::from_secs(5);
/// A job that needs more memory than this is decided on a dedicated thread, the [`Lane`].
const MAX_POOLED_BYTES: usize = 64 << 20;

/// The answer to a request that has failed.
pub struct Failure(pub RegistryAnswer);

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self(RegistryAnswer { status: error.status().into(), body: error.body().into(), ..RegistryAnswer::default() })
    }
}

impl Failure {
    /// Returns a retriable failure: nothing was written, and the cause may be temporary.
    pub fn unavailable(cause: impl Display) -> Self {
        let Self(answer) = Code::NoLeader.with(format!("the topic {TOPIC} is not available: {cause}")).into();
        Self(RegistryAnswer { is_retriable: true, ..answer })
    }

    /// Returns a failure with an unknown outcome: the records may have been written.
    pub fn undecided(error: Error, is_retriable: bool) -> Self {
        let Self(answer) = error.code.with(format!("{}; the change may still take effect", error.message)).into();
        Self(RegistryAnswer { is_retriable, ..answer })
    }

    pub fn message(&self) -> String {
        Error::message_in(&self.0.body)
    }
}

pub fn success(body: String) -> RegistryAnswer {
    RegistryAnswer { status: 200, body: body.into(), ..RegistryAnswer::default() }
}

pub struct Job {
    pub call: RegistryCall,
    /// Who the audit log names.
    pub caller: audit::Caller,
    request: Request,
    rights: Authorization,
    arrived_at: Instant,
    /// When the latest decision began.
    deciding_since: Mutex<Instant>,
    memo: Mutex<Memo>,
    deciding: Arc<Semaphore>,
    cluster_id: String,
    lane: Arc<Lane>,
    budget: Budget,
    /// The memory for the decisions and for `memo`.
    share: Mutex<Share>,
    /// The amount of memory to wait for, if the latest decision could not get what it needed.
    lacking: Mutex<Option<usize>>,
}

impl Job {
    pub fn new(call: RegistryCall, registry: &SchemaRegistry) -> Result<Arc<Self>, Error> {
        let request = Request::parse(&call.method, &call.target, &call.body)?;
        let address = call.address.parse().map_err(|_| Code::BadRequest.with("the client has no IP address"))?;
        let mut session = Session::new(address, "".into(), SecurityProtocol::Plaintext);
        session.principal.name.clone_from(&call.user);
        session.groups = call.user_groups();
        let (rights, arrived_at) = (registry.security.registry_authorization(&session), monotonic());
        Ok(Arc::new(Self {
            caller: audit::Caller::new("AlterSchemas", &session, &call.client_id),
            call,
            request,
            rights,
            arrived_at,
            deciding_since: Mutex::new(arrived_at),
            memo: Mutex::default(),
            deciding: registry.deciding.clone(),
            cluster_id: registry.connector.metadata.cluster_id().to_owned(),
            lane: registry.lane.clone(),
            budget: registry.memory.work.clone(),
            share: Mutex::new(registry.memory.work.share()),
            lacking: Mutex::default(),
        }))
    }

    /// Returns true if the request can safely be repeated. A delete cannot: deleting `latest` twice would delete two
    /// versions.
    pub fn is_repeatable(&self) -> bool {
        self.call.method != "DELETE"
    }

    /// Returns true if the request sets the mode of the whole registry. After `_schemas` has lost its records, the
    /// registry is read-only until the schemas are back, or an operator sets the mode to confirm that it should
    /// continue.
    pub fn sets_registry_mode(&self) -> bool {
        self.request.sets_registry_mode()
    }

    /// Returns the registry state to evaluate the request against. After `_schemas` has lost its records, `view` still
    /// has the old schemas in memory. They are hidden from a request that sets the registry's mode. Otherwise nobody
    /// could restore the schemas: that needs the mode IMPORT, which is refused while any schemas exist.
    pub fn state_in(&self, view: &View) -> State {
        if view.is_kept && self.sets_registry_mode() { view.state.emptied() } else { view.state.clone() }
    }

    /// Refuses to write to a topic that has lost its schemas.
    pub fn check_not_lost(&self, view: &View) -> Result<(), Error> {
        if view.is_kept && !self.sets_registry_mode() {
            let message =
                format!("{TOPIC} has lost its schemas, so the registry only reads: see `ottla cluster health`");
            return Err(Code::NotPermitted.with(message));
        }
        Ok(())
    }

    /// Returns true if the request may get a successful answer from a registry state that may be out of date.
    pub fn may_be_stale(&self, view: &View, is_leaderless: bool) -> bool {
        // Do not answer a POST from a state that was last up to date over ten minutes ago. Otherwise producers could
        // keep getting the ids of schemas that have since been deleted.
        self.request.may_be_stale(&view.state, is_leaderless) && !(self.call.method == "POST" && view.is_outdated())
    }

    /// Returns true if there is time for another attempt. A margin is left, so that the last attempt can fail with its
    /// own error rather than with the overall timeout.
    pub fn has_time_left(&self) -> bool {
        monotonic().plus(TIMEOUT / 10) < self.arrived_at.plus(PATIENCE)
    }

    /// Returns the answer if it needs neither the leader nor a thread.
    pub fn quick_answer(&self, view: Option<View>) -> Option<Result<String, Error>> {
        self.request.constant_answer(self).or_else(|| self.request.settled_answer(&view?.state, self).map(Ok))
    }

    /// Evaluates the request, on a separate thread unless it only reads a setting. If the evaluation needs more memory
    /// than the budget can give it, waits until enough is free, and starts again.
    pub async fn decide(self: &Arc<Self>, state: State) -> Result<Decision, Error> {
        let deadline = monotonic().plus(MEMORY_WAIT);
        loop {
            let (decided, lacking) = self.decide_once(state.clone()).await?;
            let Some(bytes) = lacking else { return decided };
            let share = host::task::timeout_at(deadline, self.budget.wait_for(bytes)).await;
            *self.share.lock() = share.map_err(|_| Error::busy())?;
        }
    }

    /// Like [`Job::decide`], but fails instead of waiting for memory. Use it while holding the lock for writes to
    /// `_schemas`. Waiting there could deadlock, because the requests that wait for the lock do not release their
    /// memory. The request is then retried, and waits for the memory before it takes the lock.
    pub async fn decide_at_once(self: &Arc<Self>, state: State) -> Result<Decision, Failure> {
        match self.decide_once(state).await? {
            (decided, None) => Ok(decided?),
            (_, Some(_)) => Err(Failure::unavailable("it has changed meanwhile")),
        }
    }

    /// Makes one attempt to decide. If the decision lacked memory, also returns the amount to wait for.
    async fn decide_once(self: &Arc<Self>, state: State) -> Result<(Result<Decision, Error>, Option<usize>), Error> {
        let (job, permit) = (self.clone(), self.deciding.clone().acquire_owned().await);
        let decide = move || {
            let _permit = permit;
            let mut memo = job.memo.lock();
            *job.deciding_since.lock() = monotonic();
            let decided = job.request.decide(&state, &*job, &mut memo);
            let lacking = job.lacking.lock().take();
            if lacking.is_some() {
                *memo = Memo::default();
            }
            (decided, lacking)
        };
        let is_large = self.share.lock().bytes() > MAX_POOLED_BYTES;
        let decided = if self.request.reads_setting() {
            // An export sends two of these for each subject, and each costs less than the switch to another thread.
            Ok(decide())
        } else if is_large {
            self.lane.run(decide).await
        } else {
            host::task::blocking(decide).await.map_err(|error| error.to_string())
        };
        decided.map_err(|cause| Code::Store.with(cause))
    }
}

impl Caller for Job {
    fn may(&self, access: Access, resource: Resource<'_>, is_attempt: bool) -> bool {
        let operation = match access {
            Access::Describe => AclOperation::Describe,
            Access::Write => AclOperation::Write,
            Access::Delete => AclOperation::Delete,
            Access::AlterConfigs => AclOperation::AlterConfigs,
        };
        let (kind, name) = match resource {
            Resource::Topic(name) => (ResourceType::Topic, name),
            Resource::Cluster => (ResourceType::Cluster, CLUSTER),
        };
        if !is_attempt {
            return self.rights.lists(operation, kind, name);
        }
        let is_allowed = self.rights.allows(operation, kind, name);
        if !is_allowed && operation != AclOperation::Describe {
            self.caller.refused(&format!("{} {name}", kind.name().to_lowercase()), &audit::denial(kind));
        }
        is_allowed
    }

    fn has_time(&self) -> bool {
        monotonic() < self.deciding_since.lock().plus(TIMEOUT)
    }

    fn has_room(&self, bytes: usize) -> bool {
        let mut share = self.share.lock();
        let needs_lane = bytes > MAX_POOLED_BYTES && share.bytes() <= MAX_POOLED_BYTES;
        let has_room = !needs_lane && share.grow_to(bytes);
        if !has_room {
            share.give_up();
            // The request will be evaluated again once it has the memory. Ask for twice as much as it needs now.
            // Besides its own schema, it may have to parse a stored one of the same size, and would otherwise run out
            // of memory a second time.
            *self.lacking.lock() = Some((2 * bytes).min(registry::MAX_REQUEST_BYTES));
        }
        has_room
    }

    fn max_state_bytes(&self) -> usize {
        Pool::Schemas.bytes()
    }

    fn cluster_id(&self) -> String {
        self.cluster_id.clone()
    }
}
