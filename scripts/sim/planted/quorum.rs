//! Bugs of a quorum whose voters change their roles.

use super::{Bug, Finder};

pub const BUGS: &[Bug] = &[
    Bug {
        name: "former-voter-replays-its-snapshot",
        file: "src/node/quorum/voter/start/reconcile.rs",
        sound: "if is_snapshot_ahead ||",
        broken: "if is_snapshot_ahead && !PLANTED ||",
        finder: Finder::Cluster("would be applied a second time"),
    },
    Bug {
        name: "restarted-journal-outranks-more-records",
        file: "src/node/quorum/voter/raft/ranking.rs",
        sound: "Some(position) if is_same_term =>",
        broken: "Some(position) if is_same_term && !PLANTED =>",
        finder: Finder::Test { package: "quorum", filter: "tests::former_voters" },
    },
    Bug {
        name: "empty-voter-elects-a-stale-one",
        file: "src/node/quorum/voter/raft/empty_voter.rs",
        sound: "if self.journal.last().is_some() ||",
        broken: "if PLANTED || self.journal.last().is_some() ||",
        finder: Finder::Test { package: "quorum", filter: "tests::empty_voters" },
    },
];
