//! Memory that fetchers divide among themselves, so that none has to wait for another.
//!
//! Half of the memory is divided among all fetchers, and the other half among the busy ones. For example, ten fetchers
//! share 60 MiB, and one of them has a backlog. That one may ask for 33 MiB, and each of the others for 3 MiB. With
//! equal parts, idle fetchers would slow down the busy one on a long link, where each response takes a round trip.

use std::sync::Arc;

use parking_lot::Mutex;

/// A number of bytes that fetchers divide. Clones share them.
#[derive(Clone, Debug)]
pub struct Division {
    bytes: usize,
    counts: Arc<Mutex<Counts>>,
}

#[derive(Debug, Default)]
struct Counts {
    all: usize,
    busy: usize,
}

/// One fetcher's part of a [`Division`]. It goes back to the others when this is dropped.
#[derive(Debug)]
pub struct Part {
    division: Division,
    is_busy: bool,
}

impl Division {
    /// Creates a division of `bytes`.
    pub fn new(bytes: usize) -> Self {
        Self { bytes, counts: Arc::default() }
    }

    /// Adds a fetcher. It counts as busy until a response shows otherwise.
    pub fn join(&self) -> Part {
        let mut counts = self.counts.lock();
        counts.all += 1;
        counts.busy += 1;
        Part { division: self.clone(), is_busy: true }
    }

    fn half_among(&self, fetchers: usize) -> usize {
        self.bytes / 2 / fetchers
    }
}

impl Part {
    /// Returns `wanted`, or less if this fetcher's part is smaller. The result is the size limit for its next response.
    pub fn limit(&self, wanted: i32) -> i32 {
        let counts = self.division.counts.lock();
        let mut bytes = self.division.half_among(counts.all);
        if self.is_busy {
            bytes += self.division.half_among(counts.busy);
        }
        i32::try_from(bytes).unwrap_or(i32::MAX).min(wanted)
    }

    /// Records the size of a response. The fetcher is busy if the response would half fill an idle fetcher's part.
    pub fn record_response(&mut self, bytes: usize) {
        let mut counts = self.division.counts.lock();
        let is_busy = bytes >= self.division.half_among(counts.all) / 2;
        counts.busy = counts.busy + usize::from(is_busy) - usize::from(self.is_busy);
        self.is_busy = is_busy;
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        let mut counts = self.division.counts.lock();
        counts.all -= 1;
        counts.busy -= usize::from(self.is_busy);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_fetchers_get_more_and_all_stay_within_the_memory() {
        let division = Division::new(6_000);
        let mut parts = Vec::from_iter((0..10).map(|_| division.join()));
        let limits = |parts: &[Part]| Vec::from_iter(parts.iter().map(|part| part.limit(5_000)));
        assert_eq!(limits(&parts), [600; 10]);
        for part in &mut parts {
            part.record_response(0);
        }
        parts[0].record_response(300);
        assert_eq!(limits(&parts), [3_300, 300, 300, 300, 300, 300, 300, 300, 300, 300]);
        parts.truncate(1);
        assert_eq!(limits(&parts), [5_000]);
    }

    #[test]
    fn without_a_memory_limit_each_fetcher_gets_what_it_wants() {
        let division = Division::new(usize::MAX);
        let mut parts = Vec::from_iter((0..1_000).map(|_| division.join()));
        parts[0].record_response(0);
        assert!(parts.iter().all(|part| part.limit(i32::MAX) == i32::MAX));
    }
}
