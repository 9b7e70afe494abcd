//! Tells a fetch session when one of the idle partitions that its fetches leave out has changed.

use std::sync::{Arc, Weak};

use host::sync::Mutex;
use replication::follower::TopicIdPartition;
use tokio::sync::Notify;

/// The alarm of one fetch session.
#[derive(Debug, Default)]
pub struct Alarm {
    changed: Mutex<Vec<TopicIdPartition>>,
    has_rung: Notify,
}

impl Alarm {
    /// Returns the partitions that have changed since the last call.
    pub fn take(&self) -> Vec<TopicIdPartition> {
        std::mem::take(&mut self.changed.lock())
    }

    /// Waits until a partition has changed. Cancel-safe.
    pub async fn rung(&self) {
        while self.changed.lock().is_empty() {
            self.has_rung.notified().await;
        }
    }
}

/// The alarms that are set on one partition.
#[derive(Default)]
pub(crate) struct Alarms(Mutex<Vec<Weak<Alarm>>>);

impl Alarms {
    /// Makes the next change of the partition notify the fetch session that owns `alarm`. Check the partition's state
    /// after this call, not before, so that no change is missed.
    pub(crate) fn set(&self, alarm: &Arc<Alarm>) {
        let mut alarms = self.0.lock();
        alarms.retain(|other| other.strong_count() > 0 && other.as_ptr() != Arc::as_ptr(alarm));
        alarms.push(Arc::downgrade(alarm));
    }

    pub(crate) fn ring(&self, partition: TopicIdPartition) {
        for alarm in self.0.lock().drain(..).filter_map(|alarm| alarm.upgrade()) {
            alarm.changed.lock().push(partition);
            alarm.has_rung.notify_one();
        }
    }
}
