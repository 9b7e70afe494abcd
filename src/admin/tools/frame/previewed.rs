//! The values that a dry run has worked out, so that the real run can apply exactly those.
//!
//! A command such as `topic trim --all` or `cluster balance` decides what to do from the state of the cluster. Run a
//! minute after its dry run, it would delete newer records too, or move other replicas than the user has seen.

use std::collections::BTreeMap;

use model::TopicPartition;
use planning::plan::{Key, Move};

#[derive(Clone, Debug, Default)]
pub(crate) enum Values {
    /// The command's arguments say all that it does.
    #[default]
    None,
    /// The offsets before which records are deleted.
    Trim(BTreeMap<TopicPartition, i64>),
    /// The new offsets of a group.
    Seek { group: String, offsets: BTreeMap<TopicPartition, i64> },
    /// The moves to start, and the leaders to elect afterwards.
    Moves { moves: Vec<Move>, elections: BTreeMap<Key, i32> },
    /// The moves to cancel. If some of them end meanwhile, the others are still cancelled.
    Cancel(Vec<Move>),
}
