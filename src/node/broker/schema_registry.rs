//! Runs the schema registry. Each broker answers from its [`SchemasCopy`], the state that it has read from the topic
//! `_schemas`. A request that must write to the topic is forwarded to the topic's leader. The leader evaluates the
//! request again, against the state that includes every record in its log.

mod audit;
mod copy;
mod forwarding;
mod http;
mod job;
mod keeper;
mod lane;
mod memory;
mod metrics;
mod validation;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use client::{Address, Pool};
use config::RegistryConfig;
use host::task::BoxFuture;
use host::troubles::Trouble;
use mirroring::{State, Tag};
use model::{InternalTopic, NodeId};
use registry::{Code, Error};
use replicas::{Contacts, ReplicaManager};
use tokio::sync::Semaphore;
use wire::own_fields::{RegistryAnswer, RegistryCall};

pub use self::copy::SchemasCopy;
use self::copy::View;
pub use self::http::BoundRegistry;
use self::job::{Failure, Job, success};
use self::lane::Lane;
use self::memory::Budgets;
use self::metrics::RegistryMetrics;
use self::validation::Admitted;
pub use self::validation::validate_with_schemas;
use self::writer::Writer;
use crate::internal_topics::controller;
use crate::peers::Connector;
use crate::security::Security;

const TOPIC: &str = InternalTopic::Schemas.name();
/// How long a request is retried. This is longer than the session of a frozen broker.
const PATIENCE: Duration = Duration::from_secs(20);
/// The time limit for one decision, and for one call to the leader.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long a request waits for an up-to-date answer. After that, this broker may answer from the schemas that it has
/// in memory, although they may be stale. Only a successful answer is given this way, never an error. A broker that is
/// cut off from all others may answer from memory sooner, after [`FOLLOW_INTERVAL`].
const STALE_AFTER: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(20);
const FOLLOW_INTERVAL: Duration = Duration::from_millis(500);
/// The maximum number of requests that are evaluated at once, each on its own thread.
const MAX_DECIDING: usize = 16;
/// The maximum number of requests that are attempted at once. Each may hold parsed schemas, and a connection to the
/// leader.
const MAX_TRYING: usize = 32;

const MAX_BODY_BYTES: usize = 4 << 20;

fn too_large() -> Error {
    Code::TooLarge.with(format!("a request may have {MAX_BODY_BYTES} bytes"))
}

/// Evaluates a request against the registry state in `view`. Returns the answer if the request succeeds without writing
/// to `_schemas`, and `None` otherwise.
async fn answer_from(job: &Arc<Job>, view: View) -> Option<RegistryAnswer> {
    let decision = job.decide(view.state).await.ok()?;
    decision.records.is_empty().then(|| success(decision.answer))
}

/// The schema registry of one broker.
pub struct SchemaRegistry {
    config: RegistryConfig,
    connector: Connector,
    contacts: Arc<Contacts>,
    security: Arc<Security>,
    copy: Arc<SchemasCopy>,
    writer: Writer,
    brokers: Pool,
    deciding: Arc<Semaphore>,
    trying: Semaphore,
    memory: Budgets,
    lane: Arc<Lane>,
    admitted: Admitted,
    metrics: RegistryMetrics,
}

impl SchemaRegistry {
    pub fn new(
        config: RegistryConfig,
        connector: &Connector,
        replicas: &ReplicaManager,
        security: &Arc<Security>,
    ) -> Arc<Self> {
        Arc::new(Self {
            config,
            connector: connector.clone(),
            contacts: replicas.contacts().clone(),
            security: security.clone(),
            copy: Arc::new(SchemasCopy::new(connector, replicas.partitions.clone())),
            writer: Writer::new(replicas.partitions.clone()),
            brokers: connector.pool("schema-registry"),
            deciding: Arc::new(Semaphore::new(MAX_DECIDING)),
            trying: Semaphore::new(MAX_TRYING),
            memory: Budgets::new(),
            lane: Arc::default(),
            admitted: Admitted::default(),
            metrics: RegistryMetrics::default(),
        })
    }

    /// Answers a client. Keeps retrying while the topic's leader changes.
    async fn answer(&self, call: RegistryCall) -> Result<RegistryAnswer, Failure> {
        let job = Job::new(call, self)?;
        if let Some(answer) = job.quick_answer(self.copy.loaded()) {
            return Ok(success(answer?));
        }
        let retried = async {
            let _permit = self.trying.acquire().await;
            loop {
                match self.attempt(&job, false).await {
                    Err(Failure(answer)) if answer.is_retriable && job.has_time_left() => {
                        host::task::sleep(RETRY_PAUSE).await
                    }
                    result => return result,
                }
            }
        };
        let stale = async {
            host::task::sleep(STALE_AFTER).await;
            let view = loop {
                match self.stale_view(&job) {
                    Some(view) => break view,
                    // Check again later. The controller may yet find the leader dead, which can make a stale answer
                    // permissible.
                    None => host::task::sleep(FOLLOW_INTERVAL).await,
                }
            };
            answer_from(&job, view).await
        };
        // If this broker is cut off from all others, answer from the schemas in its memory, or fail quickly. Do not
        // keep the client waiting, because it tries its next registry URL only after an error.
        let alone = async {
            host::task::sleep(FOLLOW_INTERVAL).await;
            while !self.contacts.is_alone() {
                host::task::sleep(FOLLOW_INTERVAL).await;
            }
            answer_from(&job, self.stale_view(&job)?).await
        };
        tokio::select! {
            biased;
            result = retried => result,
            Some(answer) = stale => Ok(answer),
            answer = alone => answer.ok_or_else(|| Code::Timeout.with("this broker is cut off from the others").into()),
            () = host::task::sleep(PATIENCE) => Err(Code::Timeout.with(format!("the registry is busy, or the leader of {TOPIC} does not answer")).into()),
        }
    }

    /// Returns what this broker has read, if the request may be answered from that without asking the leader.
    fn stale_view(&self, job: &Job) -> Option<View> {
        self.copy.loaded().filter(|view| job.may_be_stale(view, self.copy.is_leaderless()))
    }

    /// Answers a client of one of the broker's own listeners, with the rights that it has there.
    pub fn answer_tool(&self, call: RegistryCall, context: &wire::Context) -> BoxFuture<'_, RegistryAnswer> {
        let call = RegistryCall {
            user: context.session().principal.name.clone(),
            address: context.session().peer.to_string(),
            client_id: context.client_id().to_owned(),
            ..call.with_groups(&context.session().groups)
        };
        Box::pin(async move {
            let bytes = call.target.len() + call.body.len();
            let mut share = self.memory.bodies.share();
            let answered = if bytes > MAX_BODY_BYTES {
                Err(too_large().into())
            } else if share.grow_to(bytes) {
                self.answer(call).await
            } else {
                Err(Error::busy().into())
            };
            self.metrics.counted(answered.unwrap_or_else(|failure| failure.0))
        })
    }

    async fn attempt(&self, job: &Arc<Job>, is_forwarded: bool) -> Result<RegistryAnswer, Failure> {
        let mut view = self.copy.current().await?;
        if view.is_blank()
            && !is_forwarded
            && !job.sets_registry_mode()
            && let Some(source) = view.source
            && let Some(keeper) = self.find_keeper().await
        {
            return self.forward(job, keeper.node, source).await;
        }
        let mut decided = job.decide(job.state_in(&view)).await;
        let is_missing = matches!(decided, Err(Error { code: Code::NoSubject | Code::NoVersion | Code::NoSchema, .. }));
        if is_missing || view.source.is_none() {
            view = self.copy.confirmed().await?;
            decided = job.decide(job.state_in(&view)).await;
        }
        let decision = decided?;
        if decision.records.is_empty() {
            return Ok(success(decision.answer));
        }
        job.check_not_lost(&view)?;
        let Connector { metadata, controllers, .. } = &self.connector;
        let Some(source) = view.source else {
            let brokers = metadata.with_image(|image| image.brokers.size());
            controller::create_schemas(controllers, &metadata.config(), brokers).await.map_err(Failure::unavailable)?;
            return Err(Failure::unavailable("it is being created"));
        };
        self.check_not_mirrored()?;
        self.copy.check_policy()?;
        let answer = if source.leader == metadata.id() {
            let end = self.writer.at_end(&self.copy).await?;
            job.check_not_lost(&end.view)?;
            let mut decision =
                if end.view.is_same(&view) { decision } else { job.decide_at_once(job.state_in(&end.view)).await? };
            // `_schemas` is empty, perhaps because it has lost its records. By setting the mode, an operator confirms
            // that the registry should continue without the lost schemas. If another broker still has those schemas in
            // memory, store their highest ids. The ids must not be reused, or old records would be decoded with new
            // schemas.
            if end.view.is_blank()
                && job.sets_registry_mode()
                && let Some(keeper) = self.find_keeper().await
            {
                decision.records.push(keeper.highest_ids);
            }
            let changes = audit::PendingChanges::new(&job.caller, &end.view.state, &decision.records);
            end.append(&decision.records, job.is_repeatable()).await?;
            changes.commit();
            success(decision.answer)
        } else if is_forwarded {
            return Err(Failure::unavailable("its leader has changed"));
        } else {
            self.forward(job, source.leader, source).await?
        };
        // After a delete, read `_schemas` to its end before answering. Some reads are answered from memory without
        // asking the leader, and the client must not be given the schema that it has just deleted.
        if !job.is_repeatable() {
            let _ = host::task::timeout(STALE_AFTER, self.copy.current()).await;
        }
        Ok(answer)
    }

    /// Fails unless the topic takes the registry's writes.
    fn check_not_mirrored(&self) -> Result<(), Failure> {
        match self.connector.metadata.with_image(|image| Tag::of(image, TOPIC).map(|tag| tag.state)) {
            None | Some(State::Stopped) => Ok(()),
            // An id that is chosen before the stop record is in the log would not have jumped ahead.
            Some(State::Stopping) => Err(Failure::unavailable("its mirror is stopping")),
            Some(State::Mirroring | State::Paused) => {
                Err(Code::NotPermitted.with(format!("a mirror copies {TOPIC}, so the registry only reads")).into())
            }
        }
    }

    /// Returns the contexts whose ids are too high to jump ahead when a mirror of the topic stops.
    pub fn contexts_without_room(&self) -> Vec<String> {
        let state = self.copy.loaded().unwrap_or_default().state;
        state.contexts_without_room().into_iter().map(str::to_owned).collect()
    }

    /// Returns what this broker has read of `_schemas`.
    pub fn schemas(&self) -> Arc<SchemasCopy> {
        self.copy.clone()
    }

    fn address_of(&self, node: NodeId) -> Option<Address> {
        let metadata = &self.connector.metadata;
        let (host, port) = metadata.address_of(node, &metadata.config().listeners.inter_broker)?;
        Some(Address { node, host, port })
    }

    /// Keeps reading `_schemas`, so that this broker can answer from memory while the topic has no leader. Never
    /// returns.
    async fn follow(&self) {
        let (mut healthy_at, mut loss) = (host::clock::monotonic(), None);
        loop {
            match self.follow_once().await {
                Ok(()) => healthy_at = host::clock::monotonic(),
                Err(failure) if healthy_at.plus(STALE_AFTER) < host::clock::monotonic() => {
                    Trouble::Coordinator.recurs(TOPIC, failure.message(), 10 * FOLLOW_INTERVAL);
                }
                Err(_) => {}
            }
            if self.copy.loaded().is_some_and(|view| view.is_kept) {
                Trouble::SchemasLost.keep(
                    &mut loss,
                    TOPIC,
                    "the topic was emptied or deleted, so the registry only reads",
                );
            } else {
                loss = None;
            }
            host::task::sleep(FOLLOW_INTERVAL).await;
        }
    }

    async fn follow_once(&self) -> Result<(), Failure> {
        let view = self.copy.current().await?;
        let Some(source) = view.source else { return Ok(()) };
        if view.is_kept || self.check_not_mirrored().is_err() {
            return Ok(());
        }
        self.copy.check_policy()?;
        if source.leader == self.connector.metadata.id() && !view.state.upkeep().is_empty() {
            let end = self.writer.at_end(&self.copy).await?;
            if !end.view.is_kept {
                end.append(&end.view.state.upkeep(), true).await?;
            }
        }
        Ok(())
    }
}
