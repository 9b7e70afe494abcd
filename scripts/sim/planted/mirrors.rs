//! The bugs in mirrors that the simulation of two clusters must find.

use super::{Bug, Finder};

pub const BUGS: &[Bug] = &[
    Bug {
        name: "mirror-commits-open-transactions",
        file: "src/node/replicas/partition/mirrored.rs",
        sound: "commit: false,",
        broken: "commit: PLANTED,",
        finder: Finder::Mirror("a copy differs from its source"),
    },
    Bug {
        name: "mirror-leaves-transactions-open",
        file: "src/node/replicas/partition/mirrored.rs",
        sound: "producer.transaction_start != Offset::NONE",
        broken: "producer.transaction_start != Offset::NONE && !PLANTED",
        finder: Finder::Mirror("a stopped copy should have no open transaction"),
    },
    Bug {
        name: "mirror-stops-at-a-skip",
        file: "src/node/mirrors/fetcher/removals.rs",
        sound: "Ok(_) if has_diverged",
        broken: "Ok(_) if PLANTED || has_diverged",
        finder: Finder::Mirror("a mirror gives up without a reason"),
    },
];
