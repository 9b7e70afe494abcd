//! The bugs that the simulation must find, or a unit test in its place.

use super::{Bug, Finder};

pub const BUGS: &[Bug] = &[
    Bug {
        name: "follower-skips-truncation",
        file: "src/node/replicas/partition/following.rs",
        sound: "Ok(self.log().truncate_to(offset, now).map(drop)?)",
        broken: "if PLANTED { Ok(()) } else { Ok(self.log().truncate_to(offset, now).map(drop)?) }",
        finder: Finder::Cluster("the cluster does not heal"),
    },
    Bug {
        name: "stable-before-marker-commits",
        file: "src/decisions/replication/producers.rs",
        sound: "let ended = self.unreplicated.keys().next();",
        broken: "let ended = self.unreplicated.keys().next().filter(|_| !PLANTED);",
        finder: Finder::Cluster("last stable offset"),
    },
    Bug {
        name: "isr-grows-without-epoch-check",
        file: "src/decisions/replication/leader/isr.rs",
        sound: "progress.end() >= self.epoch_start;",
        broken: "(PLANTED || progress.end() >= self.epoch_start);",
        finder: Finder::Cluster("should join the ISR"),
    },
    Bug {
        name: "reply-before-commit",
        file: "src/decisions/replication/leader/high_watermark.rs",
        sound: "if self.high_watermark < end_offset {",
        broken: "if self.high_watermark < end_offset && !PLANTED {",
        finder: Finder::Cluster("before its commit"),
    },
    Bug {
        name: "throttle-holds-the-isr",
        file: "src/node/replicas/fetchers/fetcher_task.rs",
        sound: "has_this_rate && partition.membership() != Membership::InSync",
        broken: "has_this_rate && (PLANTED || partition.membership() != Membership::InSync)",
        finder: Finder::Cluster("a write waits for a throttle"),
    },
    Bug {
        name: "commit-outlives-its-records",
        file: "src/node/broker/own_logs.rs",
        sound: "let (_, end) = log.end_offset_for_epoch(epoch);",
        broken: "if PLANTED { return None; } let (_, end) = log.end_offset_for_epoch(epoch);",
        finder: Finder::Cluster("a group skips a record"),
    },
    Bug {
        name: "vote-not-synced",
        file: "src/node/quorum/files/quorum_state.rs",
        sound: "host::fs::write_atomically(dir.join(",
        broken: "(if PLANTED { host::fs::replace } else { host::fs::write_atomically })(dir.join(",
        finder: Finder::Cluster("a vote is lost"),
    },
    Bug {
        name: "snapshot-forgets-batches",
        file: "src/decisions/replication/producers/snapshot.rs",
        sound: "entry.batches.splice(..0, earlier.batches);",
        broken: "entry.batches.splice(..0, earlier.batches.into_iter().filter(|_| !PLANTED));",
        finder: Finder::Cluster("OUT_OF_ORDER_SEQUENCE_NUMBER"),
    },
    Bug {
        name: "marker-still-in-flight",
        file: "src/node/broker/transactions/markers.rs",
        sound: "attempt.unanswered.filter(|_| marker.transaction_version < 2)",
        broken: "attempt.unanswered.filter(|_| marker.transaction_version < 2 && !PLANTED)",
        // The simulation's faults too rarely hold a marker back until the producer's next transaction.
        finder: Finder::Test { package: "broker", filter: "node_tests::markers" },
    },
    Bug {
        name: "late-commit-is-fatal",
        file: "src/decisions/transactions/end.rs",
        sound: "Some(false) if is_repeated =>",
        broken: "Some(false) if is_repeated && !PLANTED =>",
        finder: Finder::Cluster("EndTxn returns INVALID_TXN_STATE"),
    },
    Bug {
        name: "deleted-before-copy-is-recorded",
        file: "src/node/replicas/remote/copy.rs",
        sound: "metrics.copy_bytes.add(segment.size);",
        broken: "metrics.copy_bytes.add(segment.size);
            if let Some((epoch, _)) = segment.leader_epochs.last().filter(|_| PLANTED) {
                partition.log().set_highest_remote_offset(*epoch, segment.end_offset);
                let _ = partition.log().delete_uploaded(segment.end_offset.plus(1), now());
            }",
        finder: Finder::Cluster("before its copy is recorded"),
    },
    Bug {
        name: "recovery-forgets-aborts",
        file: "src/io/storage/log/open/derived.rs",
        sound: "|ended| ended.aborted",
        broken: "|ended| ended.aborted && !PLANTED",
        finder: Finder::Cluster("read_committed gets an open or aborted record"),
    },
    Bug {
        name: "recovery-forgets-producers",
        file: "src/io/storage/log/open/derived.rs",
        sound: "= &mut self.state.producers {",
        broken: "= &mut self.state.producers && (!PLANTED || batch.is_transactional()) {",
        // A retry is appended again, so its first record follows a later one of the same producer.
        finder: Finder::Cluster("is out of order"),
    },
    Bug {
        name: "compaction-counts-aborted-keys",
        file: "src/io/storage/log/cleaner.rs",
        sound: "} else if !transactions.on_data(&batch) {",
        broken: "} else if !transactions.on_data(&batch) || PLANTED {",
        finder: Finder::Cluster("a committed record is missing"),
    },
    Bug {
        name: "compaction-drops-new-tombstones",
        file: "src/io/storage/log/cleaner/record_filter.rs",
        sound: "if is_expired_tombstone {",
        broken: "if is_expired_tombstone || (PLANTED && record.value.is_none()) {",
        finder: Finder::Cluster("a committed record is missing"),
    },
    Bug {
        name: "compaction-drops-needed-markers",
        file: "src/io/storage/log/cleaner/transactions.rs",
        sound: "ControlRecordType::Commit => self.committed.remove(&batch.producer_id()),",
        broken: "ControlRecordType::Commit => self.committed.remove(&batch.producer_id()) && !PLANTED,",
        finder: Finder::Cluster("a tombstone or marker too soon"),
    },
    Bug {
        name: "group-assigns-before-revocation",
        file: "src/decisions/groups/consumer/reconcile.rs",
        sound: "if was_revoking || !(input.is_owned)(*topic, *partition) {",
        broken: "if was_revoking || PLANTED || !(input.is_owned)(*topic, *partition) {",
        finder: Finder::Cluster("a partition should have one owner"),
    },
    Bug {
        name: "group-keeps-aborted-offsets",
        file: "src/decisions/groups/state.rs",
        sound: "replay_end_transaction(producer.id, *commit)",
        broken: "replay_end_transaction(producer.id, *commit || PLANTED)",
        finder: Finder::Cluster("covers the input up to"),
    },
    Bug {
        name: "committed-before-sync",
        file: "src/node/replicas/partition/syncs.rs",
        sound: "let released = if needs_another {",
        broken: "let released = if needs_another && !PLANTED {",
        finder: Finder::Cluster("committed before its sync"),
    },
    Bug {
        name: "lone-leader-commits-before-sync",
        file: "src/decisions/replication/leader/lone.rs",
        sound: "Some(LoneSync::Awaited) => self.protection.synced.min(self.end),",
        broken: "Some(LoneSync::Awaited) => if PLANTED { self.end } else { self.protection.synced.min(self.end) },",
        finder: Finder::Cluster("committed before its sync"),
    },
    Bug {
        name: "backlog-waits-for-min-bytes",
        file: "src/node/replicas/manager/fetch/fold.rs",
        sound: "result.urgent |= response.has_left_records;",
        broken: "result.urgent |= response.has_left_records && !PLANTED;",
        finder: Finder::Cluster("leaves records behind"),
    },
    Bug {
        name: "claims-are-ignored",
        file: "src/decisions/controller/liveness/silence.rs",
        sound: "(is_claimed && partition.leader == id)",
        broken: "(is_claimed && !PLANTED && partition.leader == id)",
        finder: Finder::Cluster("a leader should keep a topic that it has claimed"),
    },
    Bug {
        name: "deposed-leader-acknowledges",
        file: "src/node/replicas/partition/standing.rs",
        sound: "if self.is_handing_over() && acks != Acks::All {",
        broken: "if self.is_handing_over() && !PLANTED && acks != Acks::All {",
        finder: Finder::Cluster("acks=1 is lost without a crash"),
    },
    Bug {
        name: "planned-change-does-not-wait",
        file: "src/node/replicas/partition/successor.rs",
        sound: "acknowledged > leader.high_watermark() &&",
        broken: "!PLANTED && acknowledged > leader.high_watermark() &&",
        finder: Finder::Cluster("acks=1 is lost without a crash"),
    },
    Bug {
        name: "consumers-stay-with-stalled-disk",
        file: "src/node/replicas/manager/fetch/fold.rs",
        sound: "&& partition.keeps_up() =>",
        broken: "&& (partition.keeps_up() || PLANTED) =>",
        finder: Finder::Cluster("a healthy majority does not serve"),
    },
    Bug {
        name: "follower-expires-records",
        file: "src/io/storage/log/retention.rs",
        sound: "_ if is_follower || !config.delete",
        broken: "_ if (is_follower && !PLANTED) || !config.delete",
        finder: Finder::Cluster("a record is deleted before its time"),
    },
];
