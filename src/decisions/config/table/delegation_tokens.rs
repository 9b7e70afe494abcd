//! Delegation tokens (KIP-48).

use crate::key::keys;
use crate::validator::{any, at_least};

keys! {
    pub(crate) ROWS;
    "delegation.token.secret.key" Password null any(), Medium ReadOnly,
        "Secret that signs delegation tokens; the same on all nodes. Without it, delegation tokens are disabled.";
    "delegation.token.max.lifetime.ms" Long "604800000" at_least(1), Medium ReadOnly,
        "Maximum lifetime of a delegation token, beyond which it cannot be renewed.";
    "delegation.token.expiry.time.ms" Long "86400000" at_least(1), Medium ReadOnly,
        "Time for which a delegation token is valid before it must be renewed.";
    "delegation.token.expiry.check.interval.ms" Long "3600000" at_least(1), Low ReadOnly,
        "Interval between removals of expired delegation tokens.";
}
