//! Retries of transaction verification by partition leaders (KIP-890).

use crate::key::keys;
use crate::validator::at_least;

keys! {
    pub(crate) ROWS;
    "add.partitions.to.txn.retry.backoff.max.ms" Int "100" at_least(0), High ReadOnly,
        "How long a leader retries adding a partition to a transaction while the previous transaction is completing.";
    "add.partitions.to.txn.retry.backoff.ms" Int "20" at_least(1), High ReadOnly,
        "Maximum delay between attempts to add a partition to a transaction.";
}
