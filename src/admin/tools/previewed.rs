//! The values that a dry run has worked out, so that the real run can apply exactly those.
//!
//! A command such as `topic trim --all` or `cluster balance` decides what to do from the state of the cluster. Run a
//! minute after its dry run, it would delete newer records too, or move other replicas than the user has seen.

use std::collections::{BTreeMap, BTreeSet};

use model::TopicPartition;
use sorting::Collect as _;

use crate::partition::Move;
use crate::partition::outcome::Key;
use crate::report::Report;

/// What a dry run has worked out.
#[derive(Clone, Debug, Default)]
pub struct Previewed(pub(crate) Values);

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

impl Previewed {
    /// Returns the values of a dry run.
    pub fn of(report: &Report) -> Self {
        let json = report.json();
        let (Some(group), Some(rows)) = (json["group"].as_str(), json["offsets"].as_array()) else {
            return Self(report.previewed().clone());
        };
        let offset = |row: &serde_json::Value| {
            let partition = i32::try_from(row["partition"].as_i64()?).ok()?;
            Some((TopicPartition::new(row["topic"].as_str()?, partition), row["new_offset"].as_i64()?))
        };
        Self(Values::Seek { group: group.to_owned(), offsets: rows.iter().filter_map(offset).collect_map() })
    }

    /// Returns the topics that the values are for.
    pub fn topics(&self) -> BTreeSet<&str> {
        match &self.0 {
            Values::None => BTreeSet::new(),
            Values::Trim(offsets) | Values::Seek { offsets, .. } => {
                offsets.keys().map(|partition| partition.topic.as_str()).collect_set()
            }
            Values::Moves { moves, elections } => {
                let moved = moves.iter().map(|planned| planned.topic.as_str());
                moved.chain(elections.keys().map(|(topic, _)| topic.as_str())).collect_set()
            }
            Values::Cancel(moves) => moves.iter().map(|planned| planned.topic.as_str()).collect_set(),
        }
    }

    /// Returns the number of values. The memory that they take grows with it.
    pub fn count(&self) -> usize {
        match &self.0 {
            Values::None => 0,
            Values::Trim(offsets) | Values::Seek { offsets, .. } => offsets.len(),
            Values::Moves { moves, elections } => moves.len() + elections.len(),
            Values::Cancel(moves) => moves.len(),
        }
    }

    /// Returns true if the values are a plan for replicas. It is valid only while the replicas are where they were.
    pub fn moves_replicas(&self) -> bool {
        matches!(self.0, Values::Moves { .. })
    }
}
