//! Hands the values of a dry run to the front end that will confirm it.

use std::collections::BTreeSet;

use model::TopicPartition;
use sorting::Collect as _;

use crate::frame::previewed::Values;
use crate::frame::report::Report;

/// What a dry run has worked out.
#[derive(Clone, Debug, Default)]
pub struct Previewed(pub(crate) Values);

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
