//! A run in which one node, the outcast, has faults for minutes on end, and nothing else goes wrong. The other nodes are
//! a healthy majority, so they must serve every client while the faults go on, and not only after them.

use seed::Dice;

use crate::dice::Draw;
use crate::plan::Crashes;

/// The time during which there are faults.
pub const SIEGE_MS: u64 = 130_000;
/// The time before the first fault, in which the clients have the internal topics created. That needs three brokers.
pub const PEACE_MS: u64 = 8_000;
/// The brokers' session, lag and socket timeouts, and the longest timeout of a client.
pub const TIMEOUT_MS: u64 = 3_000;
/// The longest that a client may go unserved. A piece of its work takes several requests, and each may run into a
/// timeout of its own. The longest timeout of all is that of a stalled disk, five seconds.
pub const LIMIT_MS: u64 = 25_000;

/// Decides whether a run is a siege, and returns its outcast. That is never the only controller.
pub fn draw_outcast(dice: &mut Dice, crashes: Crashes, controllers: &[i32], brokers: &[i32]) -> Option<i32> {
    let has_majority_left = controllers.len() > 1;
    let candidates = if has_majority_left && dice.one_in(4) { controllers } else { brokers };
    let outcast = dice.pick(candidates);
    (matches!(crashes, Crashes::OneAtATime | Crashes::AnyWithSyncs) && dice.one_in(4)).then_some(outcast)
}
