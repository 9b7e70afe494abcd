//! Detects *storms*: clients that create producer ids, groups, topics or connections by the thousand. This module
//! reports those clients, and limits the groups and the producer state that they leave behind.

mod producer_ids;
mod recent_ids;

use std::sync::Arc;
use std::time::Duration;

use coordinator_runtime::coordinator_result;
use groups::CountGroups;
use host::clock::uptime;
use host::task::Worker;
use host::troubles::{Held, Trouble};
use model::{ErrorCode, ProducerId};
use replicas::{Partition, ReplicaManager};
use telemetry::ClientIdentity;
use telemetry::creations::{Creations, Creator, WINDOW_MINUTES};
use wire::Context;
use wire::own_fields::{BusiestClients, BusyClient};

use crate::groups::GroupCoordinators;
pub use producer_ids::ProducerIds;

const TICK: Duration = Duration::from_secs(1);
/// How many clients the metrics and the console list for each kind of resource, such as producer ids or groups. They
/// list the clients that have created the most. A warning names only the first `NAMED` of them.
const LISTED: usize = 10;
const NAMED: usize = 3;

/// What clients create.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Created {
    ProducerIds,
    Groups,
    Topics,
    Connections,
}

impl Created {
    pub const ALL: [Self; 4] = [Self::ProducerIds, Self::Groups, Self::Topics, Self::Connections];

    /// Returns the label in the metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::ProducerIds => "producer_ids",
            Self::Groups => "groups",
            Self::Topics => "topics",
            Self::Connections => "connections",
        }
    }

    /// Returns how many of these one client must create within the window to count as a storm.
    fn storm(self) -> u64 {
        match self {
            Self::ProducerIds | Self::Groups => 1_000,
            Self::Topics => 2_000,
            Self::Connections => 10_000,
        }
    }
}

/// The counts and bounds of a broker.
pub struct Storms {
    replicas: Arc<ReplicaManager>,
    counts: [Creations; Created::ALL.len()],
    pub producer_ids: ProducerIds,
}

impl Storms {
    pub fn new(replicas: Arc<ReplicaManager>) -> Self {
        Self { producer_ids: ProducerIds::new(replicas.clone()), replicas, counts: Default::default() }
    }

    pub fn counts(&self, kind: Created) -> &Creations {
        &self.counts[kind as usize]
    }

    /// Counts what the client of a request creates. Returns its count in the window.
    pub fn count(&self, kind: Created, context: &Context, count: usize) -> u64 {
        let session = context.session();
        let client =
            ClientIdentity { client_id: context.client_id(), address: session.peer, principal: &session.principal };
        self.counts(kind).add(client, count as u64, uptime())
    }

    /// Counts a producer id that was handed out, or that is new to a partition. Returns true if the client is causing a
    /// storm, that is, has used at least 1,000 new producer ids in the last ten minutes.
    pub fn count_producer(&self, context: &Context, id: ProducerId) -> bool {
        let is_new = self.producer_ids.note(id);
        self.count(Created::ProducerIds, context, is_new.into()) >= Created::ProducerIds.storm()
    }

    /// Slows down a client that creates producer ids by the thousand, by delaying each of its batches whose producer is
    /// new to the partition. Call it only while the budget of producer ids is nearly used up
    /// ([`ProducerIds::is_tight`]).
    ///
    /// # Errors
    /// NOT_ENOUGH_REPLICAS if too many such batches are waiting. All clients retry after that error, and keep their
    /// batches in order.
    pub async fn admit_batch(&self, context: &Context, partition: &Partition, batch: &[u8]) -> Result<(), ErrorCode> {
        let Ok(batch) = model::batch::Batch::first(batch) else { return Ok(()) };
        let id = batch.producer_id();
        if id.0 < 0 || partition.log().knows_producer(id) || !self.count_producer(context, id) {
            return Ok(());
        }
        self.producer_ids.take_turn().await
    }

    /// Counts a group that a request is about to create. Does nothing if the group exists.
    ///
    /// # Errors
    /// POLICY_VIOLATION if the broker has reached `ottla.max.groups.per.broker`. While that limit is set, this also
    /// fails if a coordinator cannot count its groups. The error is then the coordinator's, and clients retry after it.
    pub async fn admit_group(
        &self,
        context: &Context,
        groups: &GroupCoordinators,
        group: &str,
    ) -> Result<(), ErrorCode> {
        let cap = usize::try_from(self.replicas.metadata.config().guards.max_groups).ok();
        match coordinator_result(groups.send(group, CountGroups(group.to_owned()))).await {
            Ok(count) if count.exists => return Ok(()),
            Ok(_) => self.count(Created::Groups, context, 1),
            Err(error) if cap.is_some() => return Err(error),
            Err(_) => return Ok(()),
        };
        let Some(cap) = cap else { return Ok(()) };
        let mut count = 0;
        for pending in groups.send_to_all(&CountGroups(String::new())) {
            match coordinator_result(pending).await {
                Ok(counted) => count += counted.groups,
                Err(ErrorCode::NotCoordinator) => {}
                Err(error) => return Err(error),
            }
        }
        if count < cap {
            return Ok(());
        }
        let principal = &context.session().principal;
        let latest = format!("the latest for {principal} with the client id {:.200}", context.client_id());
        let cause = format!("it has {count}, and ottla.max.groups.per.broker is {cap}; {latest}");
        Trouble::GroupCap.recurs("", cause, Duration::from_secs(30));
        Err(ErrorCode::PolicyViolation)
    }

    /// Returns the clients that have created the most.
    pub fn busiest(&self) -> BusiestClients {
        let mut clients = Vec::new();
        for kind in Created::ALL {
            clients.extend(self.counts(kind).busiest(LISTED, uptime()).into_iter().map(|creator| BusyClient {
                kind: kind.name().to_owned(),
                is_storm: creator.count >= kind.storm(),
                count: creator.count as i64,
                host: creator.address.to_string(),
                principal: creator.principal,
                client_id: creator.client_id,
                ..BusyClient::default()
            }));
        }
        BusiestClients { clients, ..BusiestClients::default() }
    }

    /// Starts the task that warns of storms, and keeps the producer state within its budget.
    pub fn start(self: &Arc<Self>) -> Worker {
        let storms = self.clone();
        Worker::restarted("storms", move |stop| {
            let storms = storms.clone();
            async move {
                let mut warnings: [Option<Held>; Created::ALL.len()] = Default::default();
                let mut sweeper = producer_ids::Sweeper::default();
                while stop.sleep_about(TICK).await {
                    for (kind, warning) in Created::ALL.into_iter().zip(&mut warnings) {
                        storms.warn(kind, warning);
                    }
                    let mut busiest = storms.counts(Created::ProducerIds).busiest(1, uptime());
                    busiest.retain(|creator| creator.count >= Created::ProducerIds.storm() / 10);
                    sweeper.run(&storms.producer_ids, busiest.first().map(describe)).await;
                }
            }
        })
    }

    fn warn(&self, kind: Created, warning: &mut Option<Held>) {
        let mut worst = self.counts(kind).busiest(NAMED, uptime());
        worst.retain(|creator| creator.count >= kind.storm());
        if worst.is_empty() {
            *warning = None;
            return;
        }
        let what = kind.name().replace('_', " ");
        let cause = Vec::from_iter(worst.iter().map(describe)).join(", ");
        if warning.is_none() {
            tracing::warn!(clients = ?cause, "a storm of new {what} has begun");
        }
        Trouble::Storm.keep(warning, what, cause);
    }
}

fn describe(Creator { principal, client_id, address, count }: &Creator) -> String {
    format!("{count} in {WINDOW_MINUTES} minutes from {principal} with the client id \"{client_id}\" at {address}")
}
