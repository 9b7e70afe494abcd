//! Simulates random write-back: the kernel may flush any file to disk at any moment, so later records may be on disk
//! while earlier ones are not.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use seed::Dice;

use crate::pause;

/// Syncs random files of a log directory until `stop` is set.
pub fn run(dir: &Path, mut rng: Dice, stop: &AtomicBool) {
    // Pick a random frequency, so that some rounds of the test sync no files and others sync many.
    let frequency = rng.below(4);
    while !stop.load(Ordering::Relaxed) {
        if rng.below(12) < frequency * frequency {
            write(dir, &mut rng);
        }
        pause::short();
    }
}

/// Syncs one file of a random partition.
pub fn write(dir: &Path, rng: &mut Dice) {
    let file = random_entry(dir, rng).and_then(|partition| random_entry(&partition, rng));
    // Ignore errors: the file may have been deleted meanwhile, or the test may have cut the disk's power.
    let _ = file.and_then(|path| std::fs::File::open(path).ok()).map(|file| file.sync_data());
}

fn random_entry(dir: &Path, rng: &mut Dice) -> Option<PathBuf> {
    let mut paths: Vec<PathBuf> = std::fs::read_dir(dir).ok()?.filter_map(|entry| Some(entry.ok()?.path())).collect();
    paths.sort();
    let at = rng.index(paths.len());
    paths.into_iter().nth(at)
}
