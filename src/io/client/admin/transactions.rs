//! The transactions that coordinators know (ListTransactions and DescribeTransactions, KIP-664).

mod probes;

use host::task::compiled_once;
use kafka_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ListTransactionsRequest, ListTransactionsResponse,
    TransactionalId, describe_transactions_response, list_transactions_response,
};

use super::coordinators::{self, Answers, ByKey, Coordinators};
use super::{Gap, Listing};
use crate::cluster::{Cluster, CoordinatorType};
use crate::protocol::string;
use crate::{ClientError, error};
use probes::Coverage;

/// The node id of a coordinator, and the last transaction of one of its transactional ids.
pub type Listed = (i32, list_transactions_response::TransactionState);
/// The same in detail. The partitions of topics that the login may not describe are left out.
pub type Described = (i32, describe_transactions_response::TransactionState);

/// Lists the transactions that match a filter. The list is complete only if the login may describe every possible
/// transactional id, and each partition of `__transaction_state` had the same loaded coordinator throughout.
///
/// # Errors
/// The metadata cannot be read.
#[compiled_once]
pub async fn list(cluster: &mut Cluster, filter: &ListTransactionsRequest) -> Result<Listing<Listed>, ClientError> {
    let kind = CoordinatorType::Transaction;
    let retries = cluster.patience.start_retries();
    loop {
        let metadata = cluster.coordinator_metadata(kind).await?;
        let before = Coverage::read(cluster, &metadata).await;
        let (responses, mut gaps) = coordinators::ask_all(cluster, kind, filter, |it| it.error_code).await?.partial();
        let checked = match before {
            Ok(before) if gaps.is_empty() => before.confirm(cluster).await,
            before => before.map(drop),
        };
        match checked {
            Ok(()) => {}
            Err(gap @ Gap::Hidden(_)) => gaps.push(gap),
            // The list already says which coordinators are missing.
            Err(_) if !gaps.is_empty() => {}
            Err(gap) => {
                if cluster.patience.backs_off(retries).await {
                    continue;
                }
                gaps.push(gap);
            }
        }
        return Ok(Listing::new(listed_in(responses), gaps));
    }
}

/// Lists the transactions of some brokers, as far as the login may describe them. Unlike [`list`], this does not find
/// out whether ACLs hide others, so it suits a check that is repeated often. Do not conclude from it that a transaction
/// does not exist.
#[compiled_once]
pub async fn visible_on(cluster: &mut Cluster, brokers: &[i32], filter: &ListTransactionsRequest) -> Listing<Listed> {
    let mut responses = Vec::new();
    let mut gaps = Vec::new();
    for (broker, response) in cluster.call_each(brokers.to_vec(), filter, |it| it.error_code).await {
        match response {
            Ok(response) => responses.push((broker, response)),
            Err(error) => gaps.push(Gap::Unreachable { broker, error }),
        }
    }
    Listing::new(listed_in(responses), gaps)
}

fn listed_in(responses: Vec<(i32, ListTransactionsResponse)>) -> Vec<Listed> {
    let mut listed = Vec::new();
    for (broker, response) in responses {
        listed.extend(response.transaction_states.into_iter().map(|transaction| (broker, transaction)));
    }
    listed
}

/// Describes the last transaction of each transactional id.
///
/// # Errors
/// No broker responds.
#[compiled_once]
pub async fn describe(cluster: &mut Cluster, ids: &[String]) -> Result<Answers<Described>, ClientError> {
    let mut found = Coordinators::find(cluster, CoordinatorType::Transaction, ids).await?;
    let mut described = ByKey::new();
    for (id, result) in found.call(cluster, description, described_in).await {
        let coordinator = found.id(&id).unwrap_or(-1);
        described.insert(id, result.map(|transaction| (coordinator, transaction)));
    }
    Ok(coordinators::answers(described))
}

fn description(ids: &[String]) -> DescribeTransactionsRequest {
    let ids = ids.iter().map(|id| TransactionalId(string(id)));
    DescribeTransactionsRequest::default().with_transactional_ids(ids.collect())
}

fn described_in(response: DescribeTransactionsResponse) -> ByKey<describe_transactions_response::TransactionState> {
    let mut all = ByKey::new();
    for described in response.transaction_states {
        let id = described.transactional_id.to_string();
        let checked = error::check(described.error_code, Some(&format!("transactional id {id}")));
        all.insert(id, checked.map(|()| described));
    }
    all
}
