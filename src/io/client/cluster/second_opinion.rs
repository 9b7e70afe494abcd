//! Finds out whether the bootstrap broker is cut off from its cluster.
//!
//! Such a broker keeps answering from its last metadata, and serves the partitions that it used to lead without any
//! error. Only the other brokers reveal the problem: their metadata no longer lists that broker.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use host::clock::{Instant, monotonic};
use host::task::compiled_once;
use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use sorting::{Collect as _, Order as _};

use super::{Address, Cluster, Patience, call, without_topics};
use crate::error::ClientError;

/// The least time between two checks of one connection.
const INTERVAL_MS: u64 = 5_000;
/// The number of brokers that a check asks.
const SAMPLE: usize = 2;
/// How long to wait for the other brokers that a check asks. The time is short because one of them may be dead: the
/// metadata still lists a dead broker for some seconds.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(2);

fn ids(response: &MetadataResponse) -> BTreeSet<i32> {
    response.brokers.iter().map(|broker| broker.node_id.0).collect_set()
}

/// Returns the brokers in an answer, if it is of the same cluster as `own` and has any.
fn testimony(answer: Result<MetadataResponse, ClientError>, own: &MetadataResponse) -> Option<BTreeSet<i32>> {
    answer.ok().filter(|it| it.cluster_id == own.cluster_id && !it.brokers.is_empty()).as_ref().map(ids)
}

impl Cluster {
    /// Works like [`Cluster::metadata`], but from time to time also asks other brokers for their metadata. If broker 2,
    /// say, no longer lists the bootstrap broker, this client makes broker 2 its bootstrap broker and repeats the
    /// request.
    ///
    /// # Errors
    /// As for [`Cluster::call`].
    #[compiled_once]
    pub async fn current_metadata(&mut self, request: &MetadataRequest) -> Result<MetadataResponse, ClientError> {
        let response = self.metadata(request).await?;
        if self.checked_at.is_some_and(|at| at.elapsed_ms() < INTERVAL_MS) {
            return Ok(response);
        }
        let (own, question) = (self.own_ids(&response), without_topics());
        let mut others = Vec::from_iter(ids(&response).into_iter().filter(|id| !own.iter().eq([id])));
        others.order_by_cached_key(|_| host::random::below(u64::MAX));
        let patience = std::mem::replace(&mut self.patience, Patience::new(SAMPLE_TIMEOUT));
        let answers = self.call_brokers(others.iter().take(SAMPLE).map(|id| (*id, &question)).collect()).await;
        (self.patience, self.checked_at) = (patience, Some(monotonic()));
        for (id, answer) in answers {
            // A broker that does not list itself is starting or stopping.
            if testimony(answer, &response).is_some_and(|listed| listed.contains(&id) && !own.is_subset(&listed))
                && let Some(other_broker) = self.brokers.get(&id).cloned().zip(self.connections.remove(&id))
            {
                self.set_bootstrap(other_broker);
                return self.metadata(request).await;
            }
        }
        Ok(response)
    }

    /// Asks all known brokers, and returns a reason why the bootstrap broker's answers after `since` may be outdated.
    /// Returns `None` if three conditions hold: the bootstrap connection has not changed, most of the brokers that the
    /// bootstrap broker lists respond, and every response lists the bootstrap broker.
    ///
    /// # Errors
    /// As for [`Cluster::call`].
    #[compiled_once]
    pub async fn sign_of_split(&mut self, since: Instant) -> Result<Option<String>, ClientError> {
        let response = self.metadata(&without_topics()).await?;
        if self.changed_at > Some(since) {
            return Ok(Some(format!("the connection has just moved to {}", self.bootstrap.0)));
        }
        let (own, dialer, timeout) = (self.own_ids(&response), &self.dialer, self.patience.for_response());
        let listed = Vec::from_iter(ids(&response).iter().filter_map(|id| self.brokers.get(id)));
        let unlisted = self.addresses.iter().filter(|address| !listed.contains(address));
        let asked = listed.iter().map(|it| (*it, timeout)).chain(unlisted.map(|it| (it, SAMPLE_TIMEOUT)));
        let asked: Vec<(&Address, Duration)> = asked.collect();
        let mut answers = Vec::new();
        for (address, timeout) in asked.iter().copied() {
            answers.push(async move {
                call(&mut dialer.connect(address, timeout).await?, &without_topics(), timeout).await
            });
        }
        let mut agreeing = 0;
        for ((address, _), answer) in asked.iter().zip(join_all(answers).await) {
            let Some(theirs) = testimony(answer, &response) else { continue };
            if let Some(id) = own.difference(&theirs).next() {
                return Ok(Some(format!("{} lists broker {id}, and {address} does not", self.bootstrap.0)));
            }
            agreeing += usize::from(listed.contains(address));
        }
        Ok((2 * agreeing <= listed.len()).then(|| format!("only {agreeing} of {} brokers answer", listed.len())))
    }

    /// Returns the id of the bootstrap broker. If the bootstrap address matches no advertised address, it could be any
    /// broker, so all ids are returned.
    fn own_ids(&self, response: &MetadataResponse) -> BTreeSet<i32> {
        let own = ids(response).into_iter().find(|id| self.brokers.get(id) == Some(&self.bootstrap.0));
        own.map_or_else(|| ids(response), |id| [id].collect_set())
    }
}
