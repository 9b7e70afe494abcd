//! The bugs in mirrors that the simulation of two clusters must find.

use super::{Bug, Finder};

pub const BUGS: &[Bug] = &[
    Bug {
        name: "mirror-commits-open-transactions",
        file: "src/replicas/partition/mirrored.rs",
        sound: "commit: false,",
        broken: "commit: PLANTED,",
        finder: Finder::Mirror("a copy differs from its source"),
    },
    Bug {
        name: "mirror-leaves-transactions-open",
        file: "src/replicas/partition/mirrored.rs",
        sound: "producer.transaction_start != Offset::NONE",
        broken: "producer.transaction_start != Offset::NONE && !PLANTED",
        finder: Finder::Mirror("a sealed copy should have no open transaction"),
    },
    Bug {
        name: "mirror-skips-unasked",
        file: "src/mirrors/fetcher/removals.rs",
        sound: "if position.log_end == Offset(0)",
        broken: "if PLANTED || position.log_end == Offset(0)",
        finder: Finder::Mirror("a committed record is missing"),
    },
];
