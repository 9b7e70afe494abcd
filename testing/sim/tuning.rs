//! The settings that operators tune: replicas, the minimum ISR, the fetches of followers, and flushes.

use seed::Dice;

use crate::dice::Draw;
use crate::plan::{Crashes, Shape};

/// The replication of the checked topic. Internal topics have the default, unless [`Shape::has_lone_leaders`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replication {
    pub replicas: usize,
    pub min_isr: usize,
}

impl Replication {
    pub const DEFAULT: Self = Self { replicas: 3, min_isr: 2 };

    /// Returns true if a committed record survives the loss of one replica's files.
    pub fn has_second_copy(self) -> bool {
        self.replicas.min(self.min_isr) > 1
    }

    fn draw(dice: &mut Dice, shape: &Shape) -> Self {
        let drawn = Self { replicas: dice.within(1..=3) as usize, min_isr: dice.within(1..=2) as usize };
        let loses_files = shape.crashes == Crashes::OneAtATime || shape.has_rot;
        let must_outlive_a_node = shape.outcast.is_some();
        if (loses_files && !drawn.has_second_copy()) || (must_outlive_a_node && drawn.replicas <= drawn.min_isr) {
            return Self::DEFAULT;
        }
        drawn
    }
}

/// Changes some settings of a cluster, as far as its faults then still lose nothing.
pub fn tune(dice: &mut Dice, shape: &mut Shape) {
    shape.replication = Replication::draw(dice, shape);
    if dice.one_in(4) {
        shape.settings.push(("replica.fetch.min.bytes", dice.pick(&[200, 1 << 20])));
        // Each write with acks=all may take this long.
        shape.settings.push(("replica.fetch.wait.max.ms", 100));
    }
    if dice.one_in(4) {
        shape.settings.push(("replica.fetch.response.max.bytes", 500));
    }
    if dice.one_in(4) {
        shape.settings.push(("num.replica.fetchers", 2));
    }
    let syncs_each_batch = shape.settings.iter().any(|(key, _)| *key == "log.flush.interval.messages");
    match dice.below(4) {
        0 if !syncs_each_batch => shape.settings.push(("log.flush.interval.messages", dice.pick(&[2, 10]))),
        1 => shape.settings.extend([("log.flush.interval.ms", 1_000), ("log.flush.scheduler.interval.ms", 1_000)]),
        _ => {}
    }
    if shape.crashes == Crashes::Never && shape.outcast.is_none() && dice.one_in(3) {
        plan_changes(shape);
    }
    if shape.crashes == Crashes::AnyWithSyncs && shape.replication.replicas == 1 && !dice.one_in(5) {
        rely_on_lone_leaders(shape);
    }
    // A last leader that stays down loses records with acks=1, which the runs without crashes forbid.
    shape.has_full_stop = shape.crashes != Crashes::Never && shape.replication.has_second_copy() && dice.one_in(4);
    shape.has_throttled_move = dice.one_in(5);
}

/// Makes a run one of planned changes. Its followers lag by a tenth of a second, so that a new leader would often lack
/// acknowledged records. But they have no small limits, with which they could take longer than a change waits.
fn plan_changes(shape: &mut Shape) {
    shape.has_only_planned_changes = true;
    shape.settings.retain(|(key, _)| !key.starts_with("replica.fetch."));
    shape.settings.extend([("replica.fetch.min.bytes", 1 << 20), ("replica.fetch.wait.max.ms", 100)]);
}

/// Gives the coordinators' topics one replica too, and removes the flush settings.
fn rely_on_lone_leaders(shape: &mut Shape) {
    shape.has_lone_leaders = true;
    shape.settings.retain(|(key, _)| !["log.flush.interval.messages", "log.flush.interval.ms"].contains(key));
    shape.settings.extend([
        ("offsets.topic.replication.factor", 1),
        ("transaction.state.log.replication.factor", 1),
        ("transaction.state.log.min.isr", 1),
        ("share.coordinator.state.topic.replication.factor", 1),
        ("share.coordinator.state.topic.min.isr", 1),
    ]);
}
