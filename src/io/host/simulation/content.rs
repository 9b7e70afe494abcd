//! Tracks a file's synced content and the writes since the last sync, and computes what survives a power cut.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};

/// The simulated page size. It is smaller than a real page, so that even small files span several pages.
const PAGE: usize = 512;

#[derive(Clone, Debug, Default)]
pub(super) struct Node {
    pub(super) is_dir: bool,
    /// The content at the last sync.
    pub(super) synced: Vec<u8>,
    /// Writes and truncations since the last sync. Each is paired with the number of entries that the simulated file
    /// system's journal had when the change was made.
    pub(super) since: Vec<(usize, Data)>,
}

#[derive(Clone, Debug)]
pub(super) enum Data {
    Write(usize, Vec<u8>),
    Truncate(usize),
}

impl Data {
    pub(super) fn apply(&self, content: &mut Vec<u8>) {
        match self {
            Self::Truncate(len) => content.truncate(*len),
            Self::Write(at, bytes) => {
                let end = at + bytes.len();
                if *at == content.len() {
                    return content.extend_from_slice(bytes);
                }
                content.resize(content.len().max(end), 0);
                content[*at..end].copy_from_slice(bytes);
            }
        }
    }
}

impl Node {
    /// Makes the file's content durable. A real sync also commits the file system's journal, up to the last change of
    /// this file's length. Returns the number of journal entries that become durable in this way.
    pub(super) fn sync(&mut self) -> usize {
        let mut durable = 0;
        for (journal_len, data) in std::mem::take(&mut self.since) {
            match &data {
                Data::Write(at, bytes) if at + bytes.len() > self.synced.len() => durable = durable.max(journal_len),
                Data::Write(..) => {}
                Data::Truncate(_) => durable = durable.max(journal_len + 1),
            }
            data.apply(&mut self.synced);
        }
        durable
    }

    /// Takes the bytes out of the first `count` changes, which a sync has failed to write. The disk keeps what it had
    /// there, and has zeros where the file has grown.
    pub(super) fn lose_writes(&mut self, count: usize) {
        let mut on_disk = self.synced.clone();
        for (_, data) in self.since.iter_mut().take(count) {
            if let Data::Write(at, bytes) = data {
                for (index, byte) in bytes.iter_mut().enumerate() {
                    *byte = on_disk.get(*at + index).copied().unwrap_or(0);
                }
            }
            data.apply(&mut on_disk);
        }
    }

    /// Returns what the disk has once all pending changes are written.
    pub(super) fn written_back(&self) -> Vec<u8> {
        let mut content = self.synced.clone();
        for (_, data) in &self.since {
            data.apply(&mut content);
        }
        content
    }

    /// Returns the file's content after a power cut. `surviving` is the number of entries that survive the cut, counted
    /// from the start of the journal.
    pub(super) fn leave(&self, surviving: usize, dice: &mut Dice) -> Vec<u8> {
        // Version n of the file is its content after the first n changes in `since`.
        let mut content = self.synced.clone();
        let (mut shortest, mut longest, mut truncated_version, mut last_version) =
            (content.len(), content.len(), 0, self.since.len());
        let mut split_page = None;
        for (at, (journal_len, data)) in self.since.iter().enumerate() {
            match data {
                Data::Truncate(len) if *journal_len < surviving => {
                    (shortest, longest, truncated_version) = (*len, *len, at + 1);
                }
                // The power cut undoes this truncation, so the file keeps its old pages. Later writes are lost too,
                // with one exception: if the truncation fell in the middle of a page, writes to that page can survive.
                Data::Truncate(len) => {
                    last_version = at;
                    split_page = (len % PAGE > 0).then_some(*len / PAGE);
                    break;
                }
                Data::Write(position, bytes) if *journal_len <= surviving => {
                    longest = longest.max(position + bytes.len());
                }
                Data::Write(..) => {}
            }
        }
        let ends = self.since.iter().take(last_version).skip(truncated_version).filter_map(|(_, data)| match data {
            Data::Write(position, bytes) => Some(position + bytes.len()),
            Data::Truncate(_) => None,
        });
        let ends: Vec<usize> = ends.filter(|end| (shortest..=longest).contains(end)).chain([shortest]).collect();
        let len = match dice.below(4) {
            0 => longest,
            1 => shortest + dice.below(longest - shortest + 1),
            _ => ends[dice.below(ends.len())],
        };
        // For each page, pick which version of its content reached the disk. In half of the power cuts, all pages get
        // the newest version that can survive. In the other half, each page gets a random version. If the power cut
        // undoes a truncation in the middle of a page, that page (`split_page`) always gets a random version.
        let keeps_latest = dice.below(2) == 0;
        let versions = (0..len.div_ceil(PAGE)).map(|page| match split_page == Some(page) {
            true => dice.below(self.since.len() + 1),
            false if keeps_latest => last_version,
            false => dice.below(last_version + 1),
        });
        let versions: Vec<usize> = versions.collect();
        let mut file = vec![0; len];
        for version in 0..=self.since.len() {
            // Limit the copied length, so that bytes removed by a surviving truncation do not reappear.
            let copy_len = content.len().min(if version < truncated_version { shortest } else { len });
            for (page, _) in versions.iter().enumerate().filter(|(_, version_of_page)| **version_of_page == version) {
                let (from, to) = (page * PAGE, ((page + 1) * PAGE).min(len).min(copy_len));
                if from < to {
                    file[from..to].copy_from_slice(&content[from..to]);
                }
            }
            if let Some((_, data)) = self.since.get(version) {
                data.apply(&mut content);
            }
        }
        file
    }
}

/// Seeded random numbers, so that a seed reproduces the same power cut on every machine.
#[derive(Debug)]
pub(super) struct Dice(SplitMix64);

impl Dice {
    pub(super) fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    /// Returns how many entries of a journal survive a power cut.
    pub(super) fn surviving(&mut self, durable: usize, len: usize) -> usize {
        match self.below(3) {
            0 => len,
            1 => durable,
            _ => durable + self.below(len - durable + 1),
        }
    }

    pub(super) fn below(&mut self, end: usize) -> usize {
        (self.0.next_u64() % end.max(1) as u64) as usize
    }
}
