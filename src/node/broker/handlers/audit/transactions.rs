//! The audit lines for transactions that somebody other than their producer ends.

use model::ErrorCode;
use model::acl::AclOperation;
use requests::audit::{Caller, Outcome};
use requests::client_ids::broker_named_in;
use wire::Context;
use wire::txn_markers::WriteTxnMarkersResponse;

use crate::node::Node;

/// Returns the sender of a WriteTxnMarkers request for the audit log, or `None` if the sender is a transaction
/// coordinator.
pub fn forcing_caller(node: &Node, context: &Context) -> Option<Caller> {
    let is_broker = broker_named_in(context.client_id()).is_some()
        && node.authorization(context).cluster(AclOperation::ClusterAction);
    if context.session().is_own || is_broker { None } else { Some(Caller::of(context)) }
}

/// Logs each partition of a response. `commits` says for each marker whether it commits.
pub fn log_markers(caller: &Caller, commits: &[bool], response: &WriteTxnMarkersResponse) {
    for (marker, commits) in response.markers.iter().zip(commits) {
        let new =
            format!("producer_id={} state={}", marker.producer_id, if *commits { "committed" } else { "aborted" });
        for topic in &marker.topics {
            for partition in &topic.partitions {
                let resource = format!("partition {}-{}", topic.name, partition.partition_index);
                match ErrorCode::from_code(partition.error_code) {
                    // The marker may have been replicated before the leadership moved.
                    None | Some(ErrorCode::NotLeaderOrFollower) => caller.log(Outcome::Unknown, &resource, "", &new),
                    Some(code) => super::log(caller, code, &resource, "", &new),
                }
            }
        }
    }
}

/// Logs that a new producer has taken over a transactional id with an open transaction, as `ottla txn terminate` does.
pub fn log_fencing(caller: Caller, id: &str, open: &transactions::Transaction, code: ErrorCode) {
    let partitions = Vec::from_iter(open.partitions.iter().map(ToString::to_string)).join(",");
    let old = format!("state=open producer_id={} partitions={partitions}", open.producer.id);
    // CONCURRENT_TRANSACTIONS counts as success: the abort has begun, and the client is only told to wait for the
    // markers.
    let code = if code == ErrorCode::ConcurrentTransactions { ErrorCode::None } else { code };
    super::log(&caller.perhaps_routine(), code, &format!("transaction {id}"), &old, "state=aborted");
}
