//! The operations that change several files of a log, and what each may show on its way.

use std::sync::Arc;

use model::Offset;

use super::history::{COMMITTED, END, History, LEADER_END, LEADER_EPOCH};
use super::replica::Kind::{self, Compacted, Holed, Mirrored, Plain, Replicated, Tiered, Trimmed};
use super::replica::{HOLE, Replica};
use crate::log::Filling;
use crate::log::tests::kit::NOW;
use Step::{EndAt, Restart, StartAt};

/// A change of a log's offsets, which readers must see all at once.
#[derive(Clone, Copy)]
pub(super) enum Step {
    StartAt(i64),
    EndAt(i64),
    /// All records go. The log then has this start and this end.
    Restart(i64, i64),
}

pub(super) struct Operation {
    pub(super) name: &'static str,
    pub(super) kinds: &'static [Kind],
    /// Runs first, and is not interrupted.
    pub(super) prepare: fn(&Replica),
    run: fn(&Replica),
    pub(super) steps: &'static [Step],
    /// True if the records of [`HOLE`] may be gone without a trace.
    pub(super) skips_hole: bool,
}

impl Operation {
    const fn new(name: &'static str, kinds: &'static [Kind], steps: &'static [Step], run: fn(&Replica)) -> Self {
        Self { name, kinds, prepare: |_| {}, run, steps, skips_hole: false }
    }

    const fn after(self, prepare: fn(&Replica)) -> Self {
        Self { prepare, ..self }
    }

    pub(super) fn on(&'static self, replica: &Arc<Replica>) -> impl FnOnce() + Send + use<> {
        let replica = replica.clone();
        move || (self.run)(&replica)
    }
}

fn settle(replica: &Replica) {
    replica.flush();
    replica.write_checkpoints();
}

fn catch_up(replica: &Replica) {
    replica.catch_up();
    settle(replica);
}

pub(super) static ALL: &[Operation] = &[
    Operation::new("roll and flush", Kind::ALL, &[], |replica| {
        replica.roll();
        replica.flush();
    }),
    Operation::new("shut down", Kind::ALL, &[], Replica::shut_down),
    Operation::new("trim", Kind::ALL, &[StartAt(8)], |replica| replica.trim(8)),
    Operation::new("trim to an unsynced offset", Kind::ALL, &[StartAt(COMMITTED)], |replica| replica.trim(COMMITTED)),
    Operation::new("trim an unsynced segment and flush", Kind::ALL, &[StartAt(COMMITTED)], |replica| {
        replica.log.increment_log_start_offset(Offset(COMMITTED)).unwrap();
        replica.log.flush_sealed_unless_trimmed().unwrap();
        replica.write_checkpoints();
        replica.flush();
    })
    .after(|replica| {
        replica.truncate(COMMITTED);
        replica.roll();
        replica.fetch(LEADER_END);
        replica.write_checkpoints();
    }),
    Operation::new("expire", &[Plain, Replicated, Trimmed, Compacted, Mirrored, Holed], &[StartAt(7)], |replica| {
        replica.expire(7)
    }),
    Operation::new("expire all", &[Plain, Trimmed], &[StartAt(LEADER_END)], |replica| replica.expire(LEADER_END))
        .after(catch_up),
    Operation::new("truncate and fetch", Kind::ALL, &[EndAt(COMMITTED), EndAt(LEADER_END)], |replica| {
        replica.catch_up();
        replica.flush();
    })
    .after(settle),
    Operation::new("truncate committed records", Kind::ALL, &[EndAt(6)], |replica| replica.truncate(6)),
    Operation::new("truncate into a hole", &[Holed], &[EndAt(8)], |replica| replica.truncate(8)),
    Operation::new("truncate the batch at the start", &[Trimmed], &[Restart(3, 3)], |replica| replica.truncate(4)),
    Operation::new("truncate below the start", &[Trimmed, Mirrored], &[Restart(2, 2)], |replica| replica.truncate(2)),
    Operation::new("truncate into the tier", &[Tiered], &[Restart(0, 0)], |replica| replica.truncate(2)),
    Operation::new("start over above the end", Kind::ALL, &[Restart(19, 19), EndAt(21)], |replica| {
        replica.start_over(19);
        replica.fetch(21);
    }),
    Operation::new("start over below the end", &[Replicated, Mirrored], &[Restart(15, 15)], |replica| {
        replica.start_over(15)
    }),
    Operation::new(
        "fetch the batch across the start",
        &[Replicated, Tiered, Mirrored],
        &[Restart(END, 19), EndAt(21)],
        |replica| replica.fetch(21),
    )
    .after(|replica| {
        replica.start_over(END);
        settle(replica);
    }),
    Operation::new("start behind the tier", &[Tiered], &[Restart(2, 20), EndAt(21)], |replica| {
        replica.start_behind_tier(2..20);
        replica.fetch(21);
    }),
    Operation::new("apply local retention", &[Tiered], &[], |replica| replica.offload(11)),
    Operation::new("leave the tier", &[Tiered], &[StartAt(3)], |replica| {
        replica.log.set_config(Replicated.config());
        replica.store_start();
    }),
    Operation::new("replace the tail", &[Mirrored], &[EndAt(COMMITTED), EndAt(15), EndAt(16)], |replica| {
        let bytes = History::Leader.bytes(COMMITTED..16);
        replica.log.replace_tail(Offset(COMMITTED), &bytes, LEADER_EPOCH, NOW).unwrap();
        replica.log.set_high_watermark(Offset(16));
        replica.log.set_mirrored_tail(false).unwrap();
    }),
    Operation::new("compact", &[Compacted, Mirrored], &[], Replica::compact).after(|replica| {
        catch_up(replica);
        replica.roll();
    }),
    Operation::new("mend", &[Plain, Replicated, Compacted, Tiered], &[], Replica::mend).after(Replica::damage),
    Operation::new("fill a hole", &[Holed], &[], Replica::heal).after(Replica::mend),
    Operation::new("restore the producers", &[Holed], &[], Replica::heal).after(|replica| {
        replica.log.repair().invalidate_producers(Some(Offset(HOLE.start))).unwrap();
    }),
    Operation {
        name: "skip a hole",
        kinds: &[Holed],
        prepare: Replica::mend,
        run: |replica| Filling::skip_hole(&replica.log, Offset(HOLE.start)..Offset(HOLE.end), NOW).unwrap(),
        steps: &[],
        skips_hole: true,
    },
];
