//! Finds out whether a list of transactions is complete, by asking the brokers about made-up transactional ids.
//!
//! ListTransactions silently leaves out the ids that ACLs hide, and those of a partition of `__transaction_state` that
//! is between two coordinators. DescribeTransactions shows both, because it answers for each id, and changes nothing:
//!
//! - Any broker refuses an id that the login may not describe. So the brokers apply their own rules, including super
//!   users, DENY ACLs and `allow.everyone.if.no.acl.found`, most of which a client could not work out.
//! - Only the coordinator of an id says that the id does not exist, and only after it has loaded the id's partition.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::{DescribeTransactionsResponse, MetadataResponse};
use model::acl::{Acl, AclFilter, PatternType, ResourceType, WILDCARD};
use model::{ErrorCode, PartitionIndex, coordinator_partition};
use sorting::Collect as _;

use super::description;
use crate::admin::{Gap, Listing, acls};
use crate::cluster::Cluster;
use crate::{ClientError, error};

/// A part of each made-up id. It tells the reader of an authorizer's log where the id comes from.
const PROBE: &str = "ottla-probe";

/// The loaded coordinators of all partitions of `__transaction_state`, seen by a login that may describe every id.
pub struct Coverage {
    brokers: Vec<i32>,
    /// One id for each partition.
    ids: Vec<String>,
    coordinators: BTreeSet<(PartitionIndex, i32)>,
}

impl Coverage {
    /// Finds the coordinators. `metadata` describes `__transaction_state`.
    pub async fn read(cluster: &mut Cluster, metadata: &MetadataResponse) -> Result<Self, Gap> {
        let brokers = Vec::from_iter(metadata.brokers.iter().map(|broker| broker.node_id.0));
        check_rights(cluster, &brokers).await?;
        let mut count = 0;
        // Without the topic, no transactional id has been used yet.
        for topic in metadata.topics.iter().filter(|it| it.error_code != ErrorCode::UnknownTopicOrPartition.code()) {
            let checked = error::check(topic.error_code, Some("the topic __transaction_state cannot be described"));
            checked.map_err(|error| gap(-1, error))?;
            count = topic.partitions.len();
        }
        let ids = one_for_each_partition(count);
        let coordinators = coordinators(cluster, &brokers, &ids).await?;
        let uncovered = count - coordinators.iter().map(|(partition, _)| partition).collect_set().len();
        if uncovered > 0 {
            let message = format!("no coordinator for {uncovered} of the {count} partitions of __transaction_state");
            return Err(gap(-1, ClientError::kafka(ErrorCode::CoordinatorNotAvailable, message)));
        }
        Ok(Self { brokers, ids, coordinators })
    }

    /// Checks that the partitions still have the same coordinators. If a partition has moved from broker 1 to broker 2,
    /// broker 2 may have answered a request before the move, and broker 1 after it. Neither has then listed its ids.
    pub async fn confirm(&self, cluster: &mut Cluster) -> Result<(), Gap> {
        if coordinators(cluster, &self.brokers, &self.ids).await? == self.coordinators {
            return Ok(());
        }
        Err(gap(-1, ClientError::kafka(ErrorCode::NotCoordinator, "the coordinators of transactions keep moving")))
    }
}

/// Checks that the login may describe every possible transactional id.
async fn check_rights(cluster: &mut Cluster, brokers: &[i32]) -> Result<(), Gap> {
    // Most logins that lack a right lack it for this id too. Stop there, because the brokers log each denial.
    probe(cluster, brokers, &[PROBE.to_owned()]).await?;
    let filter = AclFilter { resource_type: ResourceType::TransactionalId, ..acls::ANY };
    let acls = match acls::describe(cluster, &[filter]).await.and_then(Listing::complete) {
        Ok(acls) => acls,
        Err(error) if error.is(ErrorCode::SecurityDisabled) => return Ok(()),
        Err(ClientError::Kafka { code, .. }) => {
            let message = Some("the ACLs of transactional ids cannot be read".to_owned());
            return Err(gap(-1, ClientError::Kafka { code, message }));
        }
        Err(error) => return Err(gap(-1, error)),
    };
    probe(cluster, brokers, &representatives(&names_in(&acls))).await.map(drop)
}

/// Returns the resource names in the ACLs, without the wildcard.
///
/// Kafka's authorizer does not apply the wildcard to an id that begins with `*` and goes on. So it would refuse such a
/// made-up id even to a login that has Describe on `*`, which is the usual way to allow all ids.
fn names_in(acls: &[Acl]) -> Vec<&str> {
    let named = acls.iter().filter(|acl| acl.pattern_type != PatternType::Literal || acl.resource_name != WILDCARD);
    Vec::from_iter(named.map(|acl| acl.resource_name.as_str()).collect_set())
}

/// Returns ids that stand for all possible ids, given the resource names in the ACLs.
///
/// The authorizer decides alike for ids that match the same ACLs. An id either equals one of the names, or it matches
/// the same ACLs as every other id with the same longest prefix among the names. For the name `pay`, three ids suffice:
/// `pay`, `pay~ottla-probe` and `~ottla-probe`.
fn representatives(names: &[&str]) -> Vec<String> {
    // No name has the separator, so an id that goes on with it cannot match a longer name by chance.
    let used = names.iter().flat_map(|name| name.chars()).collect_set();
    let separator = ('~'..=char::MAX).find(|it| !it.is_control() && !used.contains(it)).unwrap_or('\0');
    let mut ids = vec![format!("{separator}{PROBE}")];
    for name in names {
        ids.push((*name).to_owned());
        ids.push(format!("{name}{separator}{PROBE}"));
    }
    ids
}

fn one_for_each_partition(count: usize) -> Vec<String> {
    let mut ids = BTreeMap::new();
    let mut number = 0_u64;
    while ids.len() < count {
        let id = format!("{PROBE}-{number}");
        ids.insert(coordinator_partition(&id, count), id);
        number += 1;
    }
    ids.into_values().collect()
}

/// Returns each partition that a broker has loaded, with that broker. `ids` has one id for each partition.
async fn coordinators(
    cluster: &mut Cluster,
    brokers: &[i32],
    ids: &[String],
) -> Result<BTreeSet<(PartitionIndex, i32)>, Gap> {
    let mut coordinators = BTreeSet::new();
    for (broker, response) in probe(cluster, brokers, ids).await? {
        for answer in response.transaction_states {
            if answer.error_code == 0 || answer.error_code == ErrorCode::TransactionalIdNotFound.code() {
                coordinators.insert((coordinator_partition(&answer.transactional_id, ids.len()), broker));
            }
        }
    }
    Ok(coordinators)
}

/// Asks all brokers about `ids`. Fails if a broker refuses an id, or does not answer.
async fn probe(
    cluster: &mut Cluster,
    brokers: &[i32],
    ids: &[String],
) -> Result<Vec<(i32, DescribeTransactionsResponse)>, Gap> {
    let denied = ErrorCode::TransactionalIdAuthorizationFailed;
    let mut responses = Vec::new();
    let mut failure = None;
    for (broker, response) in cluster.call_each(brokers.to_vec(), &description(ids), |_| 0).await {
        match response {
            Ok(response) if response.transaction_states.iter().any(|answer| answer.error_code == denied.code()) => {
                return Err(Gap::Hidden(ClientError::kafka(
                    denied,
                    "the login may not describe all transactional ids",
                )));
            }
            Ok(response) => responses.push((broker, response)),
            Err(error) => failure = Some(gap(broker, error)),
        }
    }
    failure.map_or(Ok(responses), Err)
}

/// An error that will not pass means that this login cannot find out what is hidden from it.
fn gap(broker: i32, error: ClientError) -> Gap {
    if error.is_transient() { Gap::Unreachable { broker, error } } else { Gap::Hidden(error) }
}

#[cfg(test)]
mod tests {
    use model::acl::{AclOperation, AclPermissionType};

    use super::*;

    #[test]
    fn the_wildcard_is_not_taken_for_the_start_of_an_id() {
        let acl = |name: &str, pattern_type| Acl {
            resource_type: ResourceType::TransactionalId,
            resource_name: name.to_owned(),
            pattern_type,
            principal: "User:alice".to_owned(),
            host: WILDCARD.to_owned(),
            operation: AclOperation::Describe,
            permission_type: AclPermissionType::Allow,
        };
        assert_eq!(names_in(&[acl(WILDCARD, PatternType::Literal), acl("pay", PatternType::Literal)]), ["pay"]);
        assert_eq!(names_in(&[acl(WILDCARD, PatternType::Prefixed)]), [WILDCARD]);
    }

    #[test]
    fn every_id_matches_the_same_acls_as_one_of_the_representatives() {
        let names = ["a", "ab", "a~", "~ottla", "a~ottla-probe"];
        // Each name may be that of a literal ACL, and that of a prefixed one.
        let matches = |id: &str| names.map(|name| (id == name, id.starts_with(name)));
        let represented = representatives(&names).iter().map(|id| matches(id)).collect_set();
        for id in ["a", "ab", "abc", "ac", "a~", "a~x", "b", "~", "~ottla", "~ottla!", "a~ottla-probe-1"] {
            assert!(represented.contains(&matches(id)), "{id}");
        }
    }
}
