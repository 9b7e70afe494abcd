//! The output of `ottla partition move` and `ottla broker drain`.

use std::collections::BTreeMap;

use client::protocol::joined;
use planning::plan::{Key, Move, key};
use serde::Serialize;

use super::log_dirs::DirMove;
use super::reassignment_file::ReassignmentFile;
use crate::frame::error::{ErrorReport, ToolError};
use crate::frame::report::{DRY_RUN, Report, Table};

/// The output of a move.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Moves {
    /// True if nothing was moved, because of `--dry-run`.
    is_dry_run: bool,
    moves: Vec<MoveReport>,
    /// The moves between the log directories of a broker.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    log_dirs: Vec<DirMoveReport>,
    /// The assignment before the move. To roll back, save it and pass the file to `--reassignment-json-file`.
    previous: ReassignmentFile,
    /// What may not go as expected, such as a throttle that is too low.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// The move of a partition, with its state.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct MoveReport {
    topic: String,
    partition: i32,
    from: Vec<i32>,
    to: Vec<i32>,
    state: MoveState,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<ErrorReport>,
}

/// The move of a replica to another log directory, with its state.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct DirMoveReport {
    topic: String,
    partition: i32,
    broker: i32,
    log_dir: String,
    state: MoveState,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<ErrorReport>,
}

/// The state of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum MoveState {
    Planned,
    Started,
    Moved,
    Cancelled,
    Failed,
}

/// The moves that failed, and the warnings. A warning does not make the command fail.
#[derive(Debug, Default)]
pub struct Errors {
    pub moves: BTreeMap<Key, ToolError>,
    pub dir_moves: BTreeMap<DirMove, ToolError>,
    pub warnings: Vec<String>,
}

/// Builds the report for a plan. `state` applies to every move that has no error.
pub fn report(plan: &[Move], dir_moves: &[DirMove], state: MoveState, errors: &Errors, is_dry_run: bool) -> Report {
    let mut table = Table::new(["TOPIC", "PARTITION", "FROM", "TO", "STATE"]);
    let outcome = |error: Option<&ToolError>| {
        let state = if error.is_some() { MoveState::Failed } else { state };
        (state, error.map_or_else(|| format!("{state:?}").to_lowercase(), |error| format!("error: {error}")))
    };
    let mut moves = Vec::new();
    for planned in plan {
        let error = errors.moves.get(&key(planned));
        let (state, text) = outcome(error);
        let (from, to) = (joined(&planned.from), joined(&planned.to));
        table.row([planned.topic.clone(), planned.partition.to_string(), from, to, text]);
        moves.push(MoveReport {
            topic: planned.topic.clone(),
            partition: planned.partition,
            from: planned.from.clone(),
            to: planned.to.clone(),
            state,
            error: error.map(ErrorReport::from),
        });
    }
    let mut log_dirs = Vec::new();
    for planned in dir_moves {
        let error = errors.dir_moves.get(planned);
        let (state, text) = outcome(error);
        let (topic, partition, broker) = (planned.topic.clone(), planned.partition, planned.broker);
        let to = format!("{broker}:{}", planned.log_dir);
        table.row([topic.clone(), partition.to_string(), broker.to_string(), to, text]);
        let (log_dir, error) = (planned.log_dir.clone(), error.map(ErrorReport::from));
        log_dirs.push(DirMoveReport { topic, partition, broker, log_dir, state, error });
    }
    let is_empty = moves.is_empty() && log_dirs.is_empty();
    let text = match (is_empty, is_dry_run) {
        (true, _) => "nothing to move\n".to_owned(),
        (false, true) => table.to_string() + DRY_RUN,
        (false, false) => table.to_string(),
    };
    let previous = ReassignmentFile::new(plan, |planned| &planned.from);
    let has_errors = !(errors.moves.is_empty() && errors.dir_moves.is_empty());
    Report::new(text, &Moves { is_dry_run, moves, log_dirs, previous, warnings: errors.warnings.clone() })
        .failed_if(has_errors)
}
