//! The share groups that this broker coordinates, and its share coordinators (`GroupCoordinatorMetrics`,
//! `ShareCoordinatorMetrics`).

use coordinator_runtime::coordinator_result;
use groups::ListGroups;
use telemetry::{Page, metrics};

use crate::groups::GroupCoordinators;
use crate::share::ShareCoordinators;

/// Writes the metrics. Groups whose coordinator is still loading are not counted.
pub async fn write(page: &mut Page, groups: &GroupCoordinators, coordinators: &ShareCoordinators) {
    let mut listed = Vec::new();
    for pending in groups.send_to_all(&ListGroups::new(&[], &["share"])) {
        listed.extend(coordinator_result(pending).await.unwrap_or_default());
    }
    let mut family = page.family(&metrics::SHARE_GROUPS);
    for state in ["Empty", "Stable"] {
        family.add(&[("state", state)], listed.iter().filter(|group| group.state == state).count() as f64);
    }
    page.value(&metrics::SHARE_REBALANCES, groups.share_rebalances.get() as f64);
    page.value(&metrics::SHARE_STATE_WRITES, coordinators.writes.get() as f64);
}
