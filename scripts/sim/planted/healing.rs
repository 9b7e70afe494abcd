//! The bugs in repairs and elections that the simulation must find.

use super::{Bug, Finder};

pub const BUGS: &[Bug] = &[
    Bug {
        name: "repair-deletes-what-it-cannot-find",
        file: "src/node/replicas/healing/answers.rs",
        sound: "if self.starts_later && has_heard_all {",
        broken: "if PLANTED || (self.starts_later && has_heard_all) {",
        finder: Finder::Cluster("a record is deleted before its time"),
    },
    Bug {
        name: "reads-pass-over-damage",
        file: "src/io/storage/log/damage/on_read.rs",
        sound: "if position == bytes.end {",
        broken: "if PLANTED || position == bytes.end {",
        finder: Finder::Cluster("a damaged record is read"),
    },
    Bug {
        name: "repair-forgets-producers",
        file: "src/node/replicas/healing/repairs.rs",
        sound: "self.restore_producers(partition, log).await?;",
        broken: "if !PLANTED { self.restore_producers(partition, log).await?; }",
        finder: Finder::Cluster("does not heal"),
    },
    Bug {
        name: "copies-are-not-repaired",
        file: "src/node/replicas/healing/repairs.rs",
        sound: "for hole in log.repair().holes() {",
        broken: "for hole in log.repair().holes() {
            if PLANTED && partition.writers() == replication::validate::Writers::Mirror { continue; }",
        finder: Finder::Mirror("damage to a copy does not heal"),
    },
    Bug {
        name: "election-takes-first-replica",
        file: "src/decisions/controller/recovery.rs",
        sound: "let best = evidence.log_of(leader)?;",
        broken: "let best = evidence.log_of(leader)?;
            let leader = if PLANTED { evidence.logs[0].0 } else { leader };",
        finder: Finder::Cluster("a committed record is lost"),
    },
];
