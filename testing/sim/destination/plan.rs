//! What a seed stands for at the destination: its cluster, and the life of its mirror.

use std::fmt;

use seed::Dice;

use crate::dice::Draw;
use crate::faults::STORM_MS;
use crate::journal::Seconds;
use crate::plan::{Crashes, Shape};
use crate::site::Site;

/// The time for which the mirror runs in the storm, at least.
const SHORTEST_MS: u64 = 10_000;

/// Times count from the beginning of the storm.
#[derive(Clone, Debug)]
pub struct MirrorPlan {
    pub shape: Shape,
    /// When the nodes start. The mirror is created as soon as they serve.
    pub begin_ms: u64,
    /// `None` if the mirror is promoted, after the source's calm.
    pub failover_ms: Option<u64>,
    pub skips_deleted: bool,
    /// Decides the details.
    pub seed: u64,
}

impl MirrorPlan {
    pub fn draw(dice: &mut Dice, source: &Shape) -> Self {
        let fits = |it: &Shape| {
            let is_stormy = it.crashes != Crashes::Never && it.outcast.is_none();
            is_stormy && it.nodes().len() == 3 && !(it.has_store && source.cleanup.compacts)
        };
        let drawn = std::iter::repeat_with(|| Shape::draw(dice, false)).find(fits).expect("the draws never end");
        let Shape { partitions, cleanup, .. } = *source;
        let shape = Shape { site: Site::Destination, partitions, cleanup, has_old_transactions: false, ..drawn };
        let begin_ms = dice.below(STORM_MS - 2 * SHORTEST_MS);
        let failover_ms = dice.one_in(2).then(|| dice.within(begin_ms + SHORTEST_MS..=STORM_MS));
        Self { shape, begin_ms, failover_ms, seed: dice.next_u64(), skips_deleted: dice.one_in(2) }
    }
}

impl fmt::Display for MirrorPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let skips = if self.skips_deleted { "skips what is deleted, " } else { "" };
        write!(f, "  the destination starts after {} s, {skips}and ", Seconds(self.begin_ms))?;
        match self.failover_ms {
            Some(ms) => writeln!(f, "fails over after {} s:", Seconds(ms))?,
            None => writeln!(f, "is promoted:")?,
        }
        write!(f, "{}", self.shape)
    }
}
