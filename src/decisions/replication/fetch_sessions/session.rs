//! One fetch session, with its partitions in the order in which they are read (`FetchSession`).

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;
use model::{ErrorCode, Offset, Timestamp, TopicId, TopicName};

use super::{INITIAL_EPOCH, PartitionKey, PartitionStatus, Quiet, SessionPartition, TopicKey, next_epoch};

/// A fetch session. A partition that returned records moves to the end of the read order, so that the response size
/// limit does not starve the other partitions.
#[derive(Clone, Debug)]
pub(super) struct FetchSession {
    /// The session epoch of the next request.
    pub(super) epoch: i32,
    pub(super) uses_topic_ids: bool,
    /// The partitions that each fetch reads.
    by_position: BTreeMap<u64, CachedPartition>,
    /// The idle partitions that fetches leave out, each with the time at which its rest ends.
    resting: BTreeMap<u64, (CachedPartition, Timestamp)>,
    rest_ends: BTreeSet<(Timestamp, u64)>,
    position_of: BTreeMap<PartitionKey, u64>,
    next_position: u64,
}

#[derive(Clone, Debug)]
struct CachedPartition {
    key: PartitionKey,
    fetch: SessionPartition,
    /// The name of a topic that is fetched by id, once it has been resolved.
    name: Option<TopicName>,
    /// The high watermark in the last response, or -1.
    high_watermark: Offset,
    /// The log start offset in the last response, or -1.
    log_start_offset: Offset,
    /// True if the last fetch read this partition and found nothing to report.
    is_quiet: bool,
}

impl CachedPartition {
    fn note_sent(&mut self, status: &PartitionStatus) {
        // A follower ignores the offsets that come with an error or a divergence, so the next response repeats them.
        let is_ignored = status.error != ErrorCode::None || status.diverging;
        self.high_watermark = if is_ignored { Offset::NONE } else { status.high_watermark };
        self.log_start_offset = status.log_start_offset;
    }
}

/// Removes duplicates. A partition that is listed more than once keeps the position of its first entry and the fetch
/// parameters of its last entry.
pub(super) fn last_of_each(partitions: Vec<(PartitionKey, SessionPartition)>) -> Vec<(PartitionKey, SessionPartition)> {
    partitions.into_iter().collect::<IndexMap<_, _>>().into_iter().collect()
}

impl FetchSession {
    /// Creates a session from a full fetch. `partitions` comes from the request, and `statuses` from the response.
    pub(super) fn new(
        partitions: &[(PartitionKey, SessionPartition)],
        statuses: &[(PartitionKey, PartitionStatus)],
        uses_topic_ids: bool,
    ) -> Self {
        let mut session = Self {
            epoch: next_epoch(INITIAL_EPOCH),
            uses_topic_ids,
            by_position: BTreeMap::new(),
            resting: BTreeMap::new(),
            rest_ends: BTreeSet::new(),
            position_of: BTreeMap::new(),
            next_position: 0,
        };
        session.update(partitions, &[]);
        for (key, status) in statuses {
            if let Some(cached) =
                session.position_of.get(key).and_then(|position| session.by_position.get_mut(position))
            {
                cached.note_sent(status);
            }
        }
        session
    }

    pub(super) fn len(&self) -> usize {
        self.position_of.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.position_of.is_empty()
    }

    pub(super) fn contains(&self, key: &PartitionKey) -> bool {
        self.position_of.contains_key(key)
    }

    /// Adds or updates `partitions`, then removes the forgotten ones.
    pub(super) fn update(&mut self, partitions: &[(PartitionKey, SessionPartition)], forgotten: &[PartitionKey]) {
        self.rouse(partitions.iter().map(|(key, _)| key).chain(forgotten));
        for (key, fetch) in partitions {
            match self.position_of.get(key).and_then(|position| self.by_position.get_mut(position)) {
                Some(cached) => {
                    // A follower ignores the response to a request from an earlier leader epoch, so it may have missed
                    // the high watermark. Send the high watermark again.
                    if fetch.log_start_offset != Offset::NONE && cached.fetch.leader_epoch != fetch.leader_epoch {
                        cached.high_watermark = Offset::NONE;
                    }
                    cached.fetch = *fetch;
                    cached.is_quiet = false;
                }
                None => self.push_back(CachedPartition {
                    key: key.clone(),
                    fetch: *fetch,
                    name: None,
                    high_watermark: Offset::NONE,
                    log_start_offset: Offset::NONE,
                    is_quiet: false,
                }),
            }
        }
        for key in forgotten {
            if let Some(position) = self.position_of.remove(key) {
                self.by_position.remove(&position);
            }
        }
    }

    /// Resolves the names of topics that have none yet (`CachedPartition.maybeResolveUnknownName`).
    pub(super) fn resolve_names(&mut self, name_of: impl Fn(TopicId) -> Option<TopicName>) {
        for cached in self.by_position.values_mut().filter(|cached| cached.name.is_none()) {
            if let TopicKey::Id(id) = cached.key.topic {
                cached.name = name_of(id);
            }
        }
    }

    /// Returns the resolved name of a partition's topic.
    pub(super) fn name_of(&self, key: &PartitionKey) -> Option<&TopicName> {
        self.by_position.get(self.position_of.get(key)?)?.name.as_ref()
    }

    /// Returns the partitions that do not rest, in order.
    pub(super) fn partitions(&self) -> Vec<(PartitionKey, SessionPartition)> {
        self.by_position.values().map(|cached| (cached.key.clone(), cached.fetch)).collect()
    }

    /// Returns true if the response must contain this partition, and caches its high watermark and log start offset
    /// (`FetchSession.CachedPartition.maybeUpdateResponseData`). Returns false for a partition that is no longer in the
    /// session. If the partition returned records, also moves it to the end of the read order.
    pub(super) fn must_respond(&mut self, key: &PartitionKey, status: &PartitionStatus) -> bool {
        let Some(position) = self.position_of.get(key).copied() else { return false };
        let Some(cached) = self.by_position.get_mut(&position) else { return false };
        let failed = status.error != ErrorCode::None;
        let must = status.has_records
            || cached.high_watermark != status.high_watermark
            || cached.log_start_offset != status.log_start_offset
            || status.preferred_replica
            || status.diverging
            || failed;
        cached.note_sent(status);
        cached.is_quiet = !must;
        if status.has_records
            && let Some(cached) = self.by_position.remove(&position)
        {
            self.push_back(cached);
        }
        must
    }

    /// Returns the partitions that had nothing new in the last fetch, and so could be left out of the next ones. The
    /// first partition in the read order is never left out, because a fetch without partitions would return at once
    /// instead of waiting.
    pub(super) fn quiet(&self) -> Vec<Quiet> {
        let quiet = self.by_position.values().skip(1).filter(|cached| cached.is_quiet);
        let describe = |cached: &CachedPartition| Quiet {
            key: cached.key.clone(),
            fetch: cached.fetch,
            high_watermark: cached.high_watermark,
            log_start_offset: cached.log_start_offset,
        };
        quiet.map(describe).collect()
    }

    pub(super) fn rest(&mut self, key: &PartitionKey, until: Timestamp) {
        if let Some((position, cached)) = self.position_of.get(key).and_then(|at| self.by_position.remove_entry(at)) {
            self.resting.insert(position, (cached, until));
            self.rest_ends.insert((until, position));
        }
    }

    /// Ends the rest of partitions that have changed. Each is read before it can rest again.
    pub(super) fn rouse<'k>(&mut self, keys: impl IntoIterator<Item = &'k PartitionKey>) {
        if self.resting.is_empty() {
            return;
        }
        for key in keys {
            let resting = self.position_of.get(key).and_then(|at| self.resting.remove_entry(at));
            if let Some((position, (cached, until))) = resting {
                self.rest_ends.remove(&(until, position));
                self.by_position.insert(position, CachedPartition { is_quiet: false, ..cached });
            }
        }
    }

    pub(super) fn rests_over(&self, now: Timestamp) -> usize {
        self.rest_ends.iter().take_while(|(until, _)| *until <= now).count()
    }

    /// Puts idle partitions back into the fetches. Each was left out until a certain time (the end of its *rest*), and
    /// returns if that time has come. If a fetch would still have no partition to read, the one that is due next
    /// returns early. With `must_read`, the returning partitions are read once before they can be left out again.
    pub(super) fn end_rests(&mut self, now: Timestamp, must_read: bool) {
        while let Some(&(until, position)) = self.rest_ends.first()
            && (until <= now || self.by_position.is_empty())
        {
            self.rest_ends.pop_first();
            if let Some((mut cached, _)) = self.resting.remove(&position) {
                cached.is_quiet = !must_read;
                self.by_position.insert(position, cached);
            }
        }
    }

    fn push_back(&mut self, cached: CachedPartition) {
        self.position_of.insert(cached.key.clone(), self.next_position);
        self.by_position.insert(self.next_position, cached);
        self.next_position += 1;
    }
}
