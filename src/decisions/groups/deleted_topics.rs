//! The ids of the most recently deleted topics.

use std::collections::VecDeque;
use std::sync::Arc;

use model::TopicId;

/// At least this many topics are remembered.
const REMEMBERED: usize = 10_000;
const IDS_IN_BLOCK: usize = 250;

/// Blocks of ids, oldest first. Clones share the blocks, so adding an id copies only the last block.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct DeletedTopics(VecDeque<Arc<Vec<TopicId>>>);

impl DeletedTopics {
    pub(crate) fn push(&mut self, id: TopicId) {
        if let Some(last) = self.0.back_mut()
            && last.len() < IDS_IN_BLOCK
        {
            let ids = Arc::make_mut(last);
            ids.reserve_exact(IDS_IN_BLOCK - ids.len());
            ids.push(id);
            return;
        }
        if self.0.len() > REMEMBERED / IDS_IN_BLOCK {
            self.0.pop_front();
        }
        self.0.push_back(Arc::new(vec![id]));
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = TopicId> {
        self.0.iter().flat_map(|block| block.iter().copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_ids_are_remembered_and_a_clone_keeps_its_own() {
        let id = |number: usize| TopicId::from_bytes((number as u128).to_be_bytes());
        let mut deleted = DeletedTopics::default();
        for count in 1..=11_000 {
            let before = deleted.clone();
            deleted.push(id(count));
            assert_eq!(before.0.back().and_then(|block| block.last()).copied(), (count > 1).then(|| id(count - 1)));
            let held: usize = deleted.0.iter().map(|block| block.len()).sum();
            assert!((count.min(REMEMBERED)..=REMEMBERED + IDS_IN_BLOCK).contains(&held), "{held} of {count}");
        }
        assert!(deleted.iter().eq((751..=11_000).map(id)));
    }
}
