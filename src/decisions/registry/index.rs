//! A persistent map from a key to several versions.

use std::sync::Arc;

use crate::Version;

pub(crate) type Map<K, V> = rpds::RedBlackTreeMapSync<K, V>;

/// An index of versions by a key `K`. Versions with the same key are ordered by a second key `P`, their place.
#[derive(Clone)]
pub(crate) struct Index<K: Ord, P: Ord>(Map<K, Map<P, Arc<Version>>>);

impl<K: Ord, P: Ord> Default for Index<K, P> {
    fn default() -> Self {
        Self(Map::default())
    }
}

impl<K: Ord + Clone, P: Ord + Clone> Index<K, P> {
    /// Adds, replaces or removes a version.
    pub(crate) fn set(&mut self, key: K, place: P, version: Option<&Arc<Version>>) {
        match (self.0.get_mut(&key), version) {
            (Some(places), Some(version)) => places.insert_mut(place, version.clone()),
            (None, Some(version)) => self.0.insert_mut(key, Map::default().insert(place, version.clone())),
            (Some(places), None) => {
                places.remove_mut(&place);
                if places.is_empty() {
                    self.0.remove_mut(&key);
                }
            }
            (None, None) => {}
        }
    }

    pub(crate) fn get(&self, key: &K, place: &P) -> Option<&Arc<Version>> {
        self.0.get(key)?.get(place)
    }

    pub(crate) fn all<'a>(&'a self, key: &K) -> impl DoubleEndedIterator<Item = &'a Version> + use<'a, K, P> {
        self.0.get(key).into_iter().flat_map(Map::values).map(Arc::as_ref)
    }

    pub(crate) fn keys_from(&self, first: K) -> impl Iterator<Item = &K> {
        self.0.range(first..).map(|(key, _)| key)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.size()
    }
}
