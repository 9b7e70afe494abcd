//! The periodic tasks of the active controller (`PeriodicTaskControlManager`): fencing brokers with expired sessions,
//! preferred leader elections, unclean leader elections, and removing expired delegation tokens.

use machine::EventContext;
use metadata::Image;
use model::{HANDOVER_WAIT_MS, NodeId, Timestamp};

use crate::configs::respelled_configs;
use crate::default_replicas::end_of_wait;
use crate::delegation_tokens::expired_tokens;
use crate::draft::Draft;
use crate::sessions::Elapsed;
use crate::{Controller, Decision, HANDOVER_CHECK_MS, Reply};

/// The maximum number of configs of each kind that one tick corrects.
const MAX_CORRECTED: usize = 100;

/// The times at which the periodic tasks are due; `None` before the first tick.
#[derive(Default)]
pub(crate) struct PeriodicTasks {
    next_leader_balance: Option<Elapsed>,
    /// The time since which the preferred leader elections that are due have waited for their leaders to be drained.
    balance_waits_since: Option<Elapsed>,
    next_unclean_election: Option<Elapsed>,
    next_token_expiration: Option<Elapsed>,
    /// True once a tick has found no config to correct.
    are_configs_correct: bool,
}

impl Controller {
    /// Runs the tasks that are due. The reply contains the delay until the next tick.
    pub(crate) fn tick(&mut self, image: &Image, at: EventContext) -> Decision {
        let now = self.sessions.advance(image, at.now);
        let mut draft = Draft::new(image);
        for broker in self.sessions.expired(image) {
            self.fence_expired(&mut draft, broker);
        }
        self.correct_configs(&mut draft);
        draft.next_step().1.extend(end_of_wait(image, at.wall, now));
        let delays_ms = [
            self.sessions.check_interval_ms(),
            self.balance_leaders_if_due(&mut draft, now, at) - now,
            self.elect_unclean_leaders_if_due(&mut draft, now) - now,
            self.expire_tokens_if_due(&mut draft, now, at.wall) - now,
        ];
        let next_tick_ms = delays_ms.into_iter().min().unwrap_or(0).max(0);
        Decision::of(draft.into_records(), Reply::Tick { next_tick_ms })
    }

    /// Fences one broker. Applies this tick's earlier records first, because fencing another broker may have just made
    /// this one a leader.
    fn fence_expired(&mut self, draft: &mut Draft, id: NodeId) {
        let (image, records) = draft.next_step();
        if let Some(broker) = image.brokers.get(&id) {
            self.write_fenced(image, broker, records);
        }
    }

    /// Corrects the configs that earlier controllers have left: values that Apache Kafka cannot read, and the automatic
    /// minimums of topics.
    fn correct_configs(&mut self, draft: &mut Draft) {
        if self.periodic.are_configs_correct {
            return;
        }
        let (image, records) = draft.next_step();
        let respelled = respelled_configs(image);
        let minimums = self.overdue_min_isrs(image, MAX_CORRECTED);
        self.periodic.are_configs_correct = respelled.is_empty() && minimums.is_empty();
        records.extend(respelled.into_iter().take(MAX_CORRECTED).map(Into::into));
        records.extend(minimums);
    }

    /// Runs the preferred leader election if it is due, and returns the time of the next one.
    /// `leader.imbalance.per.broker.percentage` has no effect, as in KRaft controllers of Apache Kafka.
    fn balance_leaders_if_due(&mut self, draft: &mut Draft, now: Elapsed, at: EventContext) -> Elapsed {
        let settings = &self.config.node.replication;
        if !settings.auto_leader_rebalance_enable {
            return Elapsed::MAX;
        }
        let interval = settings.leader_imbalance_check_interval_seconds.saturating_mul(1000);
        let due = *self.periodic.next_leader_balance.get_or_insert(now.saturating_add(interval));
        if now < due {
            return due;
        }
        let (image, records) = draft.next_step();
        let mut elections = Vec::new();
        let more = self.balance_leaders(image, &mut elections);
        let undrained = self.take_undrained(image, at, &mut elections, records);
        let waits_since = self.periodic.balance_waits_since.take().unwrap_or(now);
        if undrained > 0 && now - waits_since < HANDOVER_WAIT_MS {
            self.periodic.balance_waits_since = Some(waits_since);
            return *self.periodic.next_leader_balance.insert(now + HANDOVER_CHECK_MS);
        }
        // The elections of leaders that are still not drained are put off.
        let goes_on = more && !elections.is_empty();
        records.extend(elections);
        *self.periodic.next_leader_balance.insert(if goes_on { now } else { now.saturating_add(interval) })
    }

    fn elect_unclean_leaders_if_due(&mut self, draft: &mut Draft, now: Elapsed) -> Elapsed {
        let interval = self.config.node.replication.unclean_leader_election_interval_ms;
        let due = *self.periodic.next_unclean_election.get_or_insert(now.saturating_add(interval));
        if now < due {
            return due;
        }
        let (image, records) = draft.next_step();
        let more = self.elect_unclean_leaders(image, records);
        *self.periodic.next_unclean_election.insert(if more { now } else { now.saturating_add(interval) })
    }

    fn expire_tokens_if_due(&mut self, draft: &mut Draft, now: Elapsed, wall: Timestamp) -> Elapsed {
        let interval = self.config.node.delegation_tokens.expiry_check_interval_ms;
        let due = *self.periodic.next_token_expiration.get_or_insert(now.saturating_add(interval));
        if now < due {
            return due;
        }
        let (image, records) = draft.next_step();
        records.extend(expired_tokens(image, wall));
        *self.periodic.next_token_expiration.insert(now.saturating_add(interval))
    }
}
