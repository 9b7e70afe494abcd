//! Asks about many groups at once, with one request to each coordinator. A transactional id can take the place of a
//! group.

use std::collections::BTreeMap;

use client::ClientError;
use client::cluster::{Cluster, CoordinatorType};
use model::ErrorCode;
use sorting::Collect as _;
use wire::client::ClientRequest;

use super::list::ListedGroup;

/// A result for each group, by name.
pub type ByGroup<T> = BTreeMap<String, Result<T, ClientError>>;

/// The node id of the coordinator of each group.
pub struct Coordinators {
    kind: CoordinatorType,
    ids: ByGroup<i32>,
}

impl Coordinators {
    /// Takes the coordinators that have listed the groups.
    pub fn of<'a>(groups: impl IntoIterator<Item = &'a ListedGroup>) -> Self {
        let ids = groups.into_iter().map(|group| (group.name.clone(), Ok(group.coordinator))).collect_map();
        Self { kind: CoordinatorType::Group, ids }
    }

    /// Looks up the coordinators of groups, which need not exist.
    ///
    /// # Errors
    /// No broker responds.
    pub async fn find(cluster: &mut Cluster, kind: CoordinatorType, names: &[String]) -> Result<Self, ClientError> {
        Ok(Self { kind, ids: cluster.coordinators(kind, names).await? })
    }

    /// Returns the coordinator of a group, if it is known.
    pub fn id(&self, group: &str) -> Option<i32> {
        self.ids.get(group)?.as_ref().ok().copied()
    }

    /// Sends each coordinator a request for its groups, and returns a result for every group. Retries while a
    /// coordinator is loading, has moved or is unreachable. `request` builds the request for some groups, and `entries`
    /// extracts their results from the response.
    pub async fn call<R: ClientRequest, T>(
        &mut self,
        cluster: &mut Cluster,
        request: impl Fn(&[String]) -> R,
        entries: fn(R::Response) -> ByGroup<T>,
    ) -> ByGroup<T> {
        let retries = cluster.patience.start_retries();
        let mut results = ByGroup::new();
        let mut pending = Vec::from_iter(self.ids.keys().cloned());
        let mut is_last_round = false;
        while !pending.is_empty() {
            let mut by_coordinator = BTreeMap::<i32, Vec<String>>::new();
            for name in pending {
                match &self.ids[&name] {
                    Ok(id) => by_coordinator.entry(*id).or_default().push(name),
                    Err(error) => drop(results.insert(name, Err(error.clone()))),
                }
            }
            let requests = Vec::from_iter(by_coordinator.values().map(|names| request(names)));
            let responses = cluster.call_brokers(by_coordinator.keys().copied().zip(&requests).collect()).await;
            let mut failures = Failures::default();
            for ((id, response), names) in responses.into_iter().zip(by_coordinator.into_values()) {
                let mut found = response.map(entries);
                if let Err(error @ ClientError::Connection(_)) = &found {
                    failures.unreachable.push((id, error.clone()));
                }
                let may_take_only_one = names.len() > 1;
                for name in names {
                    let result = match &mut found {
                        Ok(found) => take(found, &name),
                        // Before Kafka 3.0, an OffsetFetch request has only one group.
                        Err(error) if may_take_only_one && error.is(ErrorCode::UnsupportedVersion) => {
                            let response = cluster.call_broker(id, &request(std::slice::from_ref(&name))).await;
                            response.and_then(|response| take(&mut entries(response), &name))
                        }
                        Err(error) => Err(error.clone()),
                    };
                    if result.as_ref().is_err_and(ClientError::is_transient) {
                        failures.groups.push((name.clone(), id));
                    }
                    results.insert(name, result);
                }
            }
            if failures.groups.is_empty() || is_last_round {
                break;
            }
            let is_worth_waiting = failures.groups.iter().any(|(_, id)| cluster.patience.given_up(*id).is_none());
            is_last_round = !(is_worth_waiting && cluster.patience.backs_off(retries).await);
            pending = self.find_again(cluster, failures, is_last_round).await;
        }
        results
    }

    /// Looks up the coordinators of the groups that have failed, and returns the groups to ask about again.
    async fn find_again(&mut self, cluster: &mut Cluster, mut failures: Failures, is_last_round: bool) -> Vec<String> {
        let names = Vec::from_iter(failures.groups.iter().map(|(name, _)| name.clone()));
        // If the lookup fails, the groups keep their last errors.
        let Ok(found) = Self::find(cluster, self.kind, &names).await else { return Vec::new() };
        self.ids.extend(found.ids);
        if is_last_round {
            for (id, error) in &failures.unreachable {
                cluster.patience.give_up_on(*id, error);
            }
            // The time is up, but a broker that has taken over during the wait can still be asked.
            failures.groups.retain(|(name, asked)| self.id(name) != Some(*asked));
        }
        failures.groups.into_iter().map(|(name, _)| name).collect()
    }
}

/// What has failed in one round of requests, and may succeed in another.
#[derive(Default)]
struct Failures {
    /// Each group with the broker that was asked.
    groups: Vec<(String, i32)>,
    unreachable: Vec<(i32, ClientError)>,
}

/// Removes the result of a group from `results`, and returns it.
///
/// # Errors
/// The result is an error, or there is none.
pub fn take<T>(results: &mut ByGroup<T>, group: &str) -> Result<T, ClientError> {
    let lacks = || Err(ClientError::Connection(format!("the response lacks {group}")));
    results.remove(group).unwrap_or_else(lacks)
}

/// Converts names to the type that the requests of the codec crate take.
pub fn ids(names: &[String]) -> Vec<kafka_protocol::messages::GroupId> {
    names.iter().map(|name| client::protocol::string(name).into()).collect()
}
