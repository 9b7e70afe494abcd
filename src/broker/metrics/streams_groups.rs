//! The states and rebalances of the streams groups that this broker coordinates (`GroupCoordinatorMetrics`).

use coordinator_runtime::coordinator_result;
use groups::ListGroups;
use telemetry::{Page, metrics};

use crate::groups::GroupCoordinators;

const STATES: [&str; 5] = ["Empty", "NotReady", "Assigning", "Reconciling", "Stable"];

/// A snapshot of the streams groups.
pub struct StreamsGroups {
    /// The number of groups in each of [`STATES`].
    counts: [usize; STATES.len()],
    rebalances: u64,
}

impl StreamsGroups {
    /// Counts the groups of the coordinators that have finished loading.
    pub async fn collect(coordinators: &GroupCoordinators) -> Self {
        let mut groups = Vec::new();
        for pending in coordinators.send_to_all(&ListGroups::new(&[], &["streams"])) {
            groups.extend(coordinator_result(pending).await.unwrap_or_default());
        }
        let counts = STATES.map(|state| groups.iter().filter(|group| group.state == state).count());
        Self { counts, rebalances: coordinators.streams_rebalances.get() }
    }

    pub fn write(&self, page: &mut Page) {
        page.value(&metrics::STREAMS_REBALANCES, self.rebalances as f64);
        let mut family = page.family(&metrics::STREAMS_GROUPS);
        STATES.iter().zip(self.counts).for_each(|(state, count)| family.add(&[("state", state)], count as f64));
    }
}
