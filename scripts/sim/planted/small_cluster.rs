//! Bugs of elections and followers that the exhaustive search of a small cluster must find. It lacks brokers of
//! earlier releases, which do not report `was_found_empty`, so direct tests must find the bugs that only those meet.

use super::{Bug, Finder};

pub const BUGS: &[Bug] = &[
    Bug {
        name: "new-disk-is-elected",
        file: "src/decisions/controller/partition_change.rs",
        sound: "let doubted = self.short.or(recreated);",
        broken: "let doubted = if PLANTED { self.short } else { self.short.or(recreated) };",
        finder: Finder::Test { package: "controller", filter: "small_cluster::one_fault_without" },
    },
    Bug {
        name: "skip-counts-as-commit",
        file: "src/decisions/controller/recovery/evidence.rs",
        sound: "other.committed_end() > log.end",
        broken: "(if PLANTED { other.high_watermark } else { other.committed_end() }) > log.end",
        finder: Finder::Test { package: "controller", filter: "recovery::offsets_that_a_mirror" },
    },
    Bug {
        name: "unreached-replicas-count-as-lost-disks",
        file: "src/decisions/controller/recovery/evidence.rs",
        sound: "self.has_heard_all() || self.are_all_blank()",
        broken: "(self.has_heard_all() && !PLANTED) || self.are_all_blank()",
        finder: Finder::Test { package: "controller", filter: "recovery::replicas_that_the_first" },
    },
    Bug {
        name: "intact-empty-leader-is-not-believed",
        file: "src/decisions/controller/recovery/evidence.rs",
        sound: "last.is_blank() && !self.is_intact(id, last);",
        broken: "last.is_blank() && (PLANTED || !self.is_intact(id, last));",
        finder: Finder::Test { package: "controller", filter: "small_cluster::two_kills" },
    },
    Bug {
        name: "election-ignores-deletions",
        file: "src/decisions/controller/recovery/evidence.rs",
        sound: "(start > best.start).then_some(start)",
        broken: "(start > best.start && !PLANTED).then_some(start)",
        finder: Finder::Test { package: "controller", filter: "small_cluster::two_kills" },
    },
    Bug {
        name: "later-epoch-wins-a-fork",
        file: "src/decisions/controller/recovery/evidence.rs",
        sound: "self.last_commit.unwrap_or(last_led)..=last_led",
        broken: "(if PLANTED { LeaderEpoch(0) } else { self.last_commit.unwrap_or(last_led) })..=last_led",
        finder: Finder::Test { package: "controller", filter: "small_cluster::three_kills" },
    },
    Bug {
        name: "short-replica-stays-eligible",
        file: "src/decisions/controller/recovery/doubts.rs",
        sound: "if !is_trusted ||",
        broken: "if PLANTED || !is_trusted ||",
        finder: Finder::Test { package: "controller", filter: "small_cluster::one_fault_without" },
    },
    Bug {
        name: "follower-drops-committed-records",
        file: "src/decisions/replication/follower/truncation.rs",
        sound: "if self.to >= committed ||",
        broken: "if PLANTED || self.to >= committed ||",
        finder: Finder::Test { package: "controller", filter: "small_cluster::one_fault_without" },
    },
    Bug {
        name: "follower-keeps-records-below-the-start",
        file: "src/decisions/replication/follower.rs",
        sound: "if !self.is_matched &&",
        broken: "if !PLANTED && !self.is_matched &&",
        finder: Finder::Test { package: "controller", filter: "small_cluster::two_kills" },
    },
];
