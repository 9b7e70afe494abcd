//! The schema ids that are taken. Each context numbers its schemas on its own.
//!
//! When a mirror of `_schemas` stops, the source's registry may go on giving out ids, and records with those ids may
//! still be copied here. If this registry gave the same ids to other schemas, such records would be decoded wrongly,
//! without any error. So at the mirror's stop record, the ids here jump ahead. For example, if the highest id is 7, the
//! source goes on with 8, and this registry with 1,000,008.
//!
//! The jump follows from the log alone, and compaction keeps stop records. So every broker makes the same jump, before
//! it can decide on a write.

use crate::index::Map;
use crate::{State, Subject};

/// How far the ids jump at a stop record.
const JUMP: i32 = 1_000_000;
/// Higher ids do not jump, because too few ids would be left afterwards.
const MAX_BEFORE_JUMP: i32 = i32::MAX - 2 * JUMP;

/// Both maps have the highest id of each context. The global context cannot have schemas, so its entry stands for the
/// contexts that are created later. Their ids must jump too, because the source may create the same contexts.
#[derive(Clone, Default)]
pub(crate) struct Ids {
    /// The highest ids that this broker has ever seen.
    pub(crate) ever: Map<Subject, i32>,
    /// The highest ids since this broker last began to read the log from its start. A jump starts from these ids.
    /// Starting from `ever` would add another jump each time that the log is read again.
    replayed: Map<Subject, i32>,
}

fn highest_in(ids: &Map<Subject, i32>, context: &Subject) -> i32 {
    let own = ids.get(context).copied().unwrap_or(0);
    let of_new_contexts = ids.get(&Subject::global()).copied().unwrap_or(0);
    own.max(of_new_contexts)
}

impl Ids {
    /// Returns the id after which the context's next id follows.
    pub(crate) fn highest(&self, context: &Subject) -> i32 {
        highest_in(&self.ever, context)
    }

    pub(crate) fn note(&mut self, context: &Subject, id: i32) {
        for ids in [&mut self.ever, &mut self.replayed] {
            if id > ids.get(context).copied().unwrap_or(0) {
                ids.insert_mut(context.clone(), id);
            }
        }
    }

    /// Returns the ids with which to read the log again from its start.
    pub(crate) fn for_replay(&self) -> Self {
        Self { ever: self.ever.clone(), replayed: Map::default() }
    }
}

impl State {
    /// Applies the stop record of a mirror. The ids jump ahead, except in [`State::contexts_without_room`].
    pub fn replay_stop_record(&mut self) {
        let ids = &mut self.upkeep.ids;
        let before = ids.replayed.clone();
        for context in before.keys().chain(&[Subject::default(), Subject::global()]) {
            let highest = highest_in(&before, context);
            if highest <= MAX_BEFORE_JUMP {
                ids.note(context, highest + JUMP);
            }
        }
    }

    /// Returns the names of the contexts whose schema ids are too high to jump ahead when a mirror of `_schemas` stops.
    /// The jump keeps this registry from giving out the same ids as the source's.
    pub fn contexts_without_room(&self) -> Vec<&str> {
        let too_high = self.upkeep.ids.replayed.iter().filter(|(_, id)| **id > MAX_BEFORE_JUMP);
        too_high.map(|(context, _)| context.context_name()).collect()
    }
}
