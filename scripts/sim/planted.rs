//! `cargo x planted`: checks that the simulation finds bugs. They are planted in a copy of the sources, each behind an
//! environment variable, so one build serves for all.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use checks::{Tally, paths, shell};

use super::{BUILD, command};

const VARIABLE: &str = "OTTLA_PLANTED";
const SEEDS: u64 = 1_000;

struct Bug {
    name: &'static str,
    file: &'static str,
    /// Code that occurs once in the file.
    sound: &'static str,
    /// What replaces it. `PLANTED` stands for a condition that is true if this bug is chosen.
    broken: &'static str,
    /// Part of the violation that must reveal it.
    found_as: &'static str,
}

const BUGS: &[Bug] = &[
    Bug {
        name: "follower-skips-truncation",
        file: "src/replicas/partition/following.rs",
        sound: "Ok(self.log().truncate_to(offset, now).map(drop)?)",
        broken: "if PLANTED { Ok(()) } else { Ok(self.log().truncate_to(offset, now).map(drop)?) }",
        found_as: "the cluster does not heal",
    },
    Bug {
        name: "stable-before-marker-commits",
        file: "src/replication/producers.rs",
        sound: "let ended = self.unreplicated.keys().next();",
        broken: "let ended = self.unreplicated.keys().next().filter(|_| !PLANTED);",
        found_as: "last stable offset",
    },
    Bug {
        name: "isr-grows-without-epoch-check",
        file: "src/replication/leader/isr.rs",
        sound: "progress.end() >= self.epoch_start;",
        broken: "(PLANTED || progress.end() >= self.epoch_start);",
        found_as: "should join the ISR",
    },
    Bug {
        name: "reply-before-commit",
        file: "src/replication/leader/high_watermark.rs",
        sound: "if self.high_watermark < end_offset {",
        broken: "if self.high_watermark < end_offset && !PLANTED {",
        found_as: "before its commit",
    },
    Bug {
        name: "vote-not-synced",
        file: "src/quorum/files/quorum_state.rs",
        sound: "host::fs::write_atomically(dir.join(",
        broken: "(if PLANTED { host::fs::replace } else { host::fs::write_atomically })(dir.join(",
        found_as: "a vote is lost",
    },
    Bug {
        name: "snapshot-forgets-batches",
        file: "src/replication/producers/snapshot.rs",
        sound: "entry.batches.splice(..0, earlier.batches);",
        broken: "entry.batches.splice(..0, earlier.batches.into_iter().filter(|_| !PLANTED));",
        found_as: "OUT_OF_ORDER_SEQUENCE_NUMBER",
    },
    Bug {
        name: "marker-still-in-flight",
        file: "src/broker/transactions/markers.rs",
        sound: "attempt.unanswered.filter(|_| marker.transaction_version < 2)",
        broken: "attempt.unanswered.filter(|_| marker.transaction_version < 2 && !PLANTED)",
        found_as: "before its producer does",
    },
    Bug {
        name: "deleted-before-copy-is-recorded",
        file: "src/replicas/remote/copy.rs",
        sound: "metrics.copy_bytes.add(segment.size);",
        broken: "metrics.copy_bytes.add(segment.size);
            if let Some((epoch, _)) = segment.leader_epochs.last().filter(|_| PLANTED) {
                partition.log().set_highest_remote_offset(*epoch, segment.end_offset);
            }",
        found_as: "before its copy is recorded",
    },
    Bug {
        name: "recovery-forgets-aborts",
        file: "src/storage/log/derived.rs",
        sound: "Some(ended) if ended.aborted =>",
        broken: "Some(ended) if ended.aborted && !PLANTED =>",
        found_as: "read_committed gets an open or aborted record",
    },
    Bug {
        name: "recovery-forgets-producers",
        file: "src/storage/log/derived.rs",
        sound: "update_producers(producers, &mut self.aborted, batch)?;",
        broken: "if !PLANTED || batch.is_transactional() { update_producers(producers, &mut self.aborted, batch)?; }",
        found_as: "is duplicated",
    },
    Bug {
        name: "compaction-counts-aborted-keys",
        file: "src/storage/log/cleaner.rs",
        sound: "} else if !transactions.on_data(&batch) {",
        broken: "} else if !transactions.on_data(&batch) || PLANTED {",
        found_as: "a committed record is missing",
    },
    Bug {
        name: "compaction-drops-new-tombstones",
        file: "src/storage/log/cleaner/record_filter.rs",
        sound: "is_latest && !is_expired_tombstone",
        broken: "is_latest && !is_expired_tombstone && !(PLANTED && record.value.is_none())",
        found_as: "a committed record is missing",
    },
    Bug {
        name: "compaction-drops-needed-markers",
        file: "src/storage/log/cleaner/transactions.rs",
        sound: "ControlRecordType::Commit => self.committed.remove(&batch.producer_id()),",
        broken: "ControlRecordType::Commit => self.committed.remove(&batch.producer_id()) && !PLANTED,",
        found_as: "a tombstone or marker too soon",
    },
    Bug {
        name: "group-assigns-before-revocation",
        file: "src/groups/consumer/reconcile.rs",
        sound: "if was_revoking || !(input.is_owned)(*topic, *partition) {",
        broken: "if was_revoking || PLANTED || !(input.is_owned)(*topic, *partition) {",
        found_as: "a partition should have one owner",
    },
    Bug {
        name: "group-keeps-aborted-offsets",
        file: "src/groups/state.rs",
        sound: "replay_end_transaction(producer.id, *commit)",
        broken: "replay_end_transaction(producer.id, *commit || PLANTED)",
        found_as: "covers the input up to",
    },
    Bug {
        name: "committed-before-sync",
        file: "src/replicas/partition.rs",
        sound: "leader.on_appended(end, ",
        broken: "leader.on_appended(if PLANTED { log.end_offset() } else { end }, ",
        found_as: "committed before its sync",
    },
    Bug {
        name: "deposed-leader-acknowledges",
        file: "src/replicas/partition/standing.rs",
        sound: "(is_handing_over && (!acks_all ||",
        broken: "(is_handing_over && !PLANTED && (!acks_all ||",
        found_as: "acks=1 is lost without a crash",
    },
    Bug {
        name: "consumers-stay-with-stalled-disk",
        file: "src/replicas/manager/fetch/fold.rs",
        sound: "if partition.keeps_up() =>",
        broken: "if partition.keeps_up() || PLANTED =>",
        found_as: "a healthy majority does not serve",
    },
];

#[derive(clap::Args)]
pub struct Options {
    /// Only these bugs
    #[arg(value_parser = clap::builder::PossibleValuesParser::new(BUGS.iter().map(|bug| bug.name)))]
    names: Vec<String>,
    /// The number of seeds within which each must be found
    #[arg(long, value_name = "N", default_value_t = SEEDS)]
    seeds: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self { names: Vec::new(), seeds: SEEDS }
    }
}

/// Returns the bugs that no longer fit the code.
pub fn stale() -> Result<Vec<String>> {
    let root = paths::checkout()?;
    let fits =
        |bug: &Bug| std::fs::read_to_string(root.join(bug.file)).is_ok_and(|it| it.matches(bug.sound).count() == 1);
    let stale = BUGS.iter().filter(|bug| !fits(bug));
    Ok(stale
        .map(|bug| format!("{} must have `{}` once; or edit scripts/sim/planted.rs", bug.file, bug.sound))
        .collect())
}

pub fn run(options: &Options) -> Result<Tally> {
    let program = build()?;
    let mut tally = Tally::default();
    for bug in BUGS.iter().filter(|bug| options.names.is_empty() || options.names.iter().any(|it| it == bug.name)) {
        println!("== {}", bug.name);
        let mut search =
            command(&program, &["--seeds", &options.seeds.to_string(), "--until", bug.found_as, "--shrink", "0"])?;
        search.env(VARIABLE, bug.name);
        let mut found = None;
        shell::watched(search, |line| {
            let violation = line.strip_prefix("seed ").and_then(|rest| rest.split_once(':'));
            let seed = violation.filter(|(_, violation)| violation.contains(bug.found_as)).map(|(seed, _)| seed);
            found = found.take().or(seed.map(str::to_owned));
        })?;
        let verdict = match &found {
            None => Err("NOT FOUND"),
            Some(seed) if shell::output(command(&program, &["--seed", seed, "--shrink", "0"])?).is_ok() => Ok("found"),
            Some(_) => Err("FAILED: the seed also fails without the bug"),
        };
        println!("== {}: {}", bug.name, verdict.unwrap_or_else(|failure| failure));
        tally += Tally::one(verdict.is_ok());
    }
    println!("{tally}");
    Ok(tally)
}

/// Copies the sources to `target/planted`, plants all bugs there, and builds the simulation.
fn build() -> Result<PathBuf> {
    let stale = stale()?;
    ensure!(stale.is_empty(), "{}", stale.join("\n"));
    let target = paths::target()?;
    let (copy, program) = (target.join("planted/sources"), target.join("planted/sim"));
    for (path, mut text) in crate::tidy::files(|_| true)? {
        for bug in BUGS.iter().filter(|bug| bug.file == path) {
            let is_chosen = format!("std::env::var({VARIABLE:?}).is_ok_and(|it| it == {:?})", bug.name);
            text = text.replace(bug.sound, &bug.broken.replace("PLANTED", &is_chosen));
        }
        write_if_changed(&copy.join(path), &text)?;
    }
    let mut cargo = shell::cargo(&["build", "--quiet"])?;
    // Other crates are shared with the checkout's builds. Its own are kept apart by a profile that differs.
    cargo.args(BUILD).args(["--config", "profile.sim.overflow-checks=false"]);
    cargo.arg("--target-dir").arg(&target).current_dir(copy);
    ensure!(shell::succeeds(cargo)?, "the sources with the planted bugs do not compile");
    std::fs::rename(target.join("sim/sim"), &program)?;
    Ok(program)
}

/// Leaves an unchanged file alone, so that cargo does not compile it again.
fn write_if_changed(path: &Path, text: &str) -> Result<()> {
    if !std::fs::read_to_string(path).is_ok_and(|old| old == text) {
        path.parent().map(std::fs::create_dir_all).transpose()?;
        std::fs::write(path, text)?;
    }
    Ok(())
}
