//! Limits the copying of logs to a disk, for moves or new replicas, so that all running copies fit there together.
//!
//! Otherwise all copies could stop halfway, each lacking the space that the others have taken.

use std::collections::BTreeMap;
use std::path::PathBuf;

use host::clock::{self, Instant};

use super::{NoRoom, Volume, Work};

/// A claim expires if it is not renewed for this long, because its copy has ended or is stuck.
const CLAIM_MS: u64 = 15_000;

/// The space that each running copy has claimed, by the directory of its log.
pub(super) type Claims = BTreeMap<PathBuf, KeptRoom>;

#[derive(Debug)]
pub(super) struct KeptRoom {
    bytes: u64,
    renewed: Instant,
}

impl Volume {
    /// Like [`Volume::check_room`], for a log that is being copied to `log_dir`. Also reserves the `left` bytes, so
    /// that the copying of other logs cannot count on that space.
    pub fn claim_room(&self, log_dir: PathBuf, done: u64, left: u64) -> Result<(), NoRoom> {
        let mut claims = self.claims.lock();
        claims.remove(&log_dir);
        if left == 0 {
            return Ok(());
        }
        claims.retain(|_, claim| claim.renewed.elapsed_ms() < CLAIM_MS);
        let claimed = claims.values().fold(left, |sum, claim| sum.saturating_add(claim.bytes));
        if let Err(refused) = self.check_room(Work::Copy, done, claimed) {
            return Err(NoRoom { size: done.saturating_add(left), ..refused });
        }
        claims.insert(log_dir, KeptRoom { bytes: left, renewed: clock::monotonic() });
        Ok(())
    }
}
