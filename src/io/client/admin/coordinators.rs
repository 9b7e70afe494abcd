//! Asks about many groups or transactional ids at once, with one request to each coordinator.

use std::collections::BTreeMap;

use model::ErrorCode;
use sorting::Collect as _;
use wire::client::ClientRequest;

use super::{Answer, Gap, Listing};
use crate::ClientError;
use crate::cluster::{Cluster, CoordinatorType};

/// A result for each key. A key is the name of a group, or a transactional id.
pub type ByKey<T> = BTreeMap<String, Result<T, ClientError>>;
/// An answer for each key.
pub type Answers<T> = BTreeMap<String, Answer<T>>;

/// The node id of the coordinator of each key.
#[derive(Debug)]
pub struct Coordinators {
    kind: CoordinatorType,
    ids: ByKey<i32>,
    /// The most keys in one request. By default, there is no limit.
    pub keys_per_request: usize,
    /// If false, each coordinator is asked only once. That suits a caller that repeats all its work soon anyway.
    pub may_retry: bool,
}

impl Coordinators {
    /// Takes coordinators that are known already, for example because they have listed the keys.
    pub fn known(kind: CoordinatorType, ids: impl IntoIterator<Item = (String, i32)>) -> Self {
        Self::new(kind, ids.into_iter().map(|(key, id)| (key, Ok(id))).collect_map())
    }

    /// Looks up the coordinators of keys, which need not exist.
    ///
    /// # Errors
    /// No broker responds.
    pub async fn find(cluster: &mut Cluster, kind: CoordinatorType, keys: &[String]) -> Result<Self, ClientError> {
        Ok(Self::new(kind, cluster.coordinators(kind, keys).await?))
    }

    fn new(kind: CoordinatorType, ids: ByKey<i32>) -> Self {
        Self { kind, ids, keys_per_request: usize::MAX, may_retry: true }
    }

    /// Returns the coordinator of a key, if it is known.
    pub fn id(&self, key: &str) -> Option<i32> {
        self.ids.get(key)?.as_ref().ok().copied()
    }

    /// Sends each coordinator a request for its keys, and returns a result for every key. Retries while a coordinator
    /// is loading, has moved or is unreachable. `request` builds the request for some keys, and `entries` extracts
    /// their results from the response. For a question, pass the results on through [`answers`].
    pub async fn call<R: ClientRequest, T>(
        &mut self,
        cluster: &mut Cluster,
        request: impl Fn(&[String]) -> R,
        entries: impl Fn(R::Response) -> ByKey<T>,
    ) -> ByKey<T> {
        let retries = cluster.patience.start_retries();
        let mut results = ByKey::new();
        let mut pending = Vec::from_iter(self.ids.keys().cloned());
        let mut is_last_round = !self.may_retry;
        while !pending.is_empty() {
            let mut batches = self.batches(pending, &mut results);
            let mut failures = Failures::default();
            while !batches.is_empty() {
                let requests = Vec::from_iter(batches.iter().map(|(id, keys)| (*id, request(keys))));
                let responses = cluster.call_spread(&requests).await;
                for ((id, keys), response) in std::mem::take(&mut batches).into_iter().zip(responses) {
                    let mut found = response.map(&entries);
                    match &found {
                        // An older broker may take only one key in a request, as in OffsetFetch before Kafka 3.0.
                        Err(error) if keys.len() > 1 && error.is(ErrorCode::UnsupportedVersion) => {
                            batches.extend(keys.into_iter().map(|key| (id, vec![key])));
                            continue;
                        }
                        Err(error @ ClientError::Connection(_)) => failures.unreachable.push((id, error.clone())),
                        _ => {}
                    }
                    for key in keys {
                        let result = match &mut found {
                            Ok(found) => found.remove(&key).unwrap_or_else(|| Err(left_out(&key))),
                            Err(error) => Err(error.clone()),
                        };
                        if result.as_ref().is_err_and(ClientError::is_transient) {
                            failures.keys.push((key.clone(), id));
                        }
                        results.insert(key, result);
                    }
                }
            }
            if failures.keys.is_empty() || is_last_round {
                break;
            }
            let is_worth_waiting = failures.keys.iter().any(|(_, id)| cluster.patience.given_up(*id).is_none());
            is_last_round = !(is_worth_waiting && cluster.patience.backs_off(retries).await);
            pending = self.find_again(cluster, failures, is_last_round).await;
        }
        results
    }

    /// Splits keys into those of each request, with the broker to ask. A key without a coordinator fails at once.
    fn batches<T>(&self, keys: Vec<String>, results: &mut ByKey<T>) -> Vec<(i32, Vec<String>)> {
        let mut by_coordinator = BTreeMap::<i32, Vec<String>>::new();
        for key in keys {
            match &self.ids[&key] {
                Ok(id) => by_coordinator.entry(*id).or_default().push(key),
                Err(error) => drop(results.insert(key, Err(error.clone()))),
            }
        }
        let mut batches = Vec::new();
        for (id, keys) in by_coordinator {
            batches.extend(keys.chunks(self.keys_per_request).map(|keys| (id, keys.to_vec())));
        }
        batches
    }

    /// Looks up the coordinators of the keys that have failed, and returns the keys to ask about again.
    async fn find_again(&mut self, cluster: &mut Cluster, mut failures: Failures, is_last_round: bool) -> Vec<String> {
        let keys = Vec::from_iter(failures.keys.iter().map(|(key, _)| key.clone()));
        // If the lookup fails, the keys keep their last errors.
        let Ok(found) = cluster.coordinators(self.kind, &keys).await else { return Vec::new() };
        self.ids.extend(found);
        if is_last_round {
            for (id, error) in &failures.unreachable {
                cluster.patience.give_up_on(*id, error);
            }
            // The time is up, but a broker that has taken over during the wait can still be asked.
            failures.keys.retain(|(key, asked)| self.id(key) != Some(*asked));
        }
        failures.keys.into_iter().map(|(key, _)| key).collect()
    }
}

/// What has failed in one round of requests, and may succeed in another.
#[derive(Default)]
struct Failures {
    /// Each key with the broker that was asked.
    keys: Vec<(String, i32)>,
    unreachable: Vec<(i32, ClientError)>,
}

fn left_out(key: &str) -> ClientError {
    ClientError::Connection(format!("the response lacks {key}"))
}

/// Converts the results of a question. A key is absent if its coordinator has not found it.
pub fn answers<T>(results: ByKey<T>) -> Answers<T> {
    let mut answers = Answers::new();
    for (key, result) in results {
        let answer = match result {
            Err(error) if error.is(ErrorCode::GroupIdNotFound) => Answer::Absent,
            Err(error) if error.is(ErrorCode::TransactionalIdNotFound) => Answer::Absent,
            result => Answer::from(result),
        };
        answers.insert(key, answer);
    }
    answers
}

/// Removes the answer for a key from `answers`, and returns it.
pub fn take<T>(answers: &mut Answers<T>, key: &str) -> Answer<T> {
    answers.remove(key).unwrap_or_else(|| Answer::Unreachable(left_out(key)))
}

/// Sends a request to all coordinators of a kind concurrently, and returns their node ids and responses. `code`
/// extracts the error code from a response. If some partitions of the coordinators' topic have no leader, the list has
/// a gap for broker -1.
///
/// # Errors
/// The metadata cannot be read.
pub async fn ask_all<R: ClientRequest>(
    cluster: &mut Cluster,
    kind: CoordinatorType,
    request: &R,
    code: fn(&R::Response) -> i16,
) -> Result<Listing<(i32, R::Response)>, ClientError> {
    let metadata = cluster.coordinator_metadata(kind).await?;
    let ids = Vec::from_iter(metadata.brokers.iter().map(|broker| broker.node_id.0));
    let partitions = Vec::from_iter(metadata.topics.iter().flat_map(|topic| &topic.partitions));
    let offline = partitions.iter().filter(|partition| !ids.contains(&partition.leader_id.0)).count();
    let mut gaps = Vec::new();
    if offline > 0 {
        let message = format!("no leader for {offline} of the {} partitions of {}", partitions.len(), kind.topic());
        let error = ClientError::kafka(ErrorCode::CoordinatorNotAvailable, message);
        gaps.push(Gap::Unreachable { broker: -1, error });
    }
    let mut responses = Vec::new();
    for (broker, response) in cluster.call_each(ids, request, code).await {
        match response {
            Ok(response) => responses.push((broker, response)),
            Err(error) => gaps.push(Gap::Unreachable { broker, error }),
        }
    }
    Ok(Listing::new(responses, gaps))
}

/// Returns the items that coordinators have listed, and records the gaps in [`Cluster::missing`]. `what` names the
/// items, such as "groups". Items that ACLs may hide count as a detail, because the login has all that it may see.
///
/// # Errors
/// A coordinator has not listed its items, and [`Cluster::tolerate`] does not accept that.
pub fn tolerate<T>(cluster: &Cluster, what: &str, listing: Listing<T>) -> Result<Vec<T>, ClientError> {
    let (items, gaps) = listing.partial();
    for gap in gaps {
        match gap {
            Gap::Hidden(error) => cluster.missing().add_detail(format!("any {what} that ACLs hide"), &error),
            Gap::Unreachable { broker: -1, error } => {
                cluster.tolerate::<(), _>(format!("the {what} whose coordinator is offline"), Err(error))?;
            }
            Gap::Unreachable { broker, error } => {
                cluster.tolerate::<(), _>(format!("the {what} of broker {broker}"), Err(error))?;
            }
        }
    }
    Ok(items)
}
