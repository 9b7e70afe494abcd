//! The bugs in mirrors that the simulation of two clusters, or the random histories of a fetcher, must find.

use super::{Bug, Finder};

const TRANSITIONS: &str = "src/decisions/mirroring/fetcher/partition.rs";
const HISTORIES: Finder = Finder::Test { package: "mirroring", filter: "fetcher::tests::histories" };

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
        file: TRANSITIONS,
        sound: "if is_last_holder {",
        broken: "if PLANTED || is_last_holder {",
        finder: Finder::Mirror("a mirror gives up without a reason"),
    },
    Bug {
        name: "tiered-copy-is-spliced",
        file: TRANSITIONS,
        sound: "(_, Found::InTier) =>",
        broken: "(_, Found::InTier) if PLANTED => Stage::Source { tail: crate::TailSearch::new(Offset(0)..Offset(0))\
                 .finish(), silence: None }, (_, Found::InTier) =>",
        finder: HISTORIES,
    },
    Bug {
        name: "copy-is-not-compared-after-a-restart",
        file: TRANSITIONS,
        sound: "(state @ State::Resting { .. }, _) => state,",
        broken: "(state @ State::Resting { .. }, _) => state, \
                 (state @ State::Copying { .. }, Event::Disconnected(_)) if PLANTED => state,",
        finder: HISTORIES,
    },
    Bug {
        name: "compacted-tail-fails-a-healthy-copy",
        file: TRANSITIONS,
        sound: "Fit::Unknown if cx.copies.has_diverged(cx.key)",
        broken: "Fit::Unknown if (PLANTED && cx.has_records()) || cx.copies.has_diverged(cx.key)",
        finder: HISTORIES,
    },
    Bug {
        name: "new-records-wait-for-idle-partitions",
        file: TRANSITIONS,
        sound: "check.lane = cx.lane_for_new_records();",
        broken: "if !PLANTED { check.lane = cx.lane_for_new_records(); }",
        finder: HISTORIES,
    },
];
