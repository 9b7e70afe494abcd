//! Prepares this broker's leaders for planned changes, so that their successors have every record that was acknowledged
//! with acks=1. Meanwhile a leader refuses nothing, but answers acks=1 only when its ISR has the record
//! (`partition/successor.rs`). It is *drained* once the ISR also has the records that it acknowledged before.
//!
//! | change | how the leader learns of it | what waits until the leader is drained |
//! |---|---|---|
//! | A controlled shutdown | The broker begins it | The heartbeat that asks to shut down |
//! | A reassignment that ends when a follower joins the ISR | The leader proposes that ISR | The AlterPartition request (`isr.rs`) |
//! | An election, or a reassignment that ends at once | The controller announces it in heartbeat responses | The controller (`controller/handovers.rs`) |

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use model::{HANDOVER_WAIT_MS, Offset};
use replication::follower::TopicIdPartition;
use wire::own_fields::{self, PartitionId, PlannedHandover};

use crate::metadata_cache::MetadataCache;
use crate::partition::Partition;
use crate::partitions::Partitions;

/// How often to check whether a leader is drained.
pub(crate) const DRAIN_CHECK: Duration = Duration::from_millis(10);
/// A leader forgets an announcement that no controller has repeated for this long. The controller has then either
/// dropped it, or made the change long ago. The time is shorter than the timeout of the writes that wait.
const FORGET_MS: u64 = 10_000;

/// The planned changes of the leaders on this broker.
pub struct PlannedHandovers {
    metadata: Arc<MetadataCache>,
    partitions: Arc<Partitions>,
    announcements: Mutex<BTreeMap<TopicIdPartition, Announcement>>,
}

struct Announcement {
    partition: Arc<Partition>,
    /// When a heartbeat response last listed it.
    heard_at: Instant,
    stage: Stage,
}

#[derive(Clone, Copy)]
enum Stage {
    /// The controller lists the change, which it has announced at this metadata offset.
    Open { announced_at: Offset },
    /// The controller has made or dropped the change. The metadata up to this offset shows which.
    Decided { shown_at: Offset },
}

impl PlannedHandovers {
    pub(crate) fn new(metadata: Arc<MetadataCache>, partitions: Arc<Partitions>) -> Self {
        Self { metadata, partitions, announcements: Mutex::default() }
    }

    /// Waits until all leaders are drained, but at most three seconds. The shutdown must have begun.
    pub async fn drain_for_shutdown(&self) {
        let deadline = monotonic().plus_ms(HANDOVER_WAIT_MS.unsigned_abs());
        loop {
            let partitions = self.partitions.all().iter().filter(|it| it.successor_may_lack_records()).count();
            if partitions == 0 {
                return;
            }
            if monotonic() >= deadline {
                tracing::warn!(
                    partitions,
                    "the shutdown goes ahead after {HANDOVER_WAIT_MS} ms, although followers lack records that may \
                     have been acknowledged with acks=1"
                );
                return;
            }
            host::task::sleep(DRAIN_CHECK).await;
        }
    }

    /// Returns true while some partition has an announced change.
    pub fn are_announced(&self) -> bool {
        !self.announcements.lock().is_empty()
    }

    /// Ends the announcements that are over. Returns those whose leaders are drained, for the next heartbeat.
    pub fn report(&self) -> own_fields::PlannedHandovers {
        let applied = Offset(self.metadata.published().offset);
        let mut report = own_fields::PlannedHandovers::default();
        self.announcements.lock().retain(|(topic, index), Announcement { partition, heard_at, stage }| {
            let is_outcome_known = matches!(*stage, Stage::Decided { shown_at } if shown_at <= applied);
            if is_outcome_known || heard_at.elapsed_ms() >= FORGET_MS {
                partition.planned_change.is_announced.store(false, Relaxed);
                return false;
            }
            if let Stage::Open { announced_at } = *stage
                && partition.is_leader()
                && !partition.successor_may_lack_records()
            {
                let id = PartitionId::new(*topic, *index);
                report.handovers.push(PlannedHandover { id, announced_at, ..Default::default() });
            }
            true
        });
        report
    }

    /// Applies the announcements in a heartbeat response.
    pub fn note_response(&self, response: &own_fields::PlannedHandovers) {
        let mut announcements = self.announcements.lock();
        // All count as decided, except those that the response lists again.
        for announcement in announcements.values_mut() {
            if matches!(announcement.stage, Stage::Open { .. }) {
                announcement.stage = Stage::Decided { shown_at: response.metadata_offset };
            }
        }
        let heard_at = monotonic();
        for PlannedHandover { id, announced_at, .. } in &response.handovers {
            let Some(partition) = self.partitions.get(id.topic, id.partition) else { continue };
            partition.planned_change.is_announced.store(true, Relaxed);
            let stage = Stage::Open { announced_at: *announced_at };
            announcements.insert(id.key(), Announcement { partition, heard_at, stage });
        }
    }
}
