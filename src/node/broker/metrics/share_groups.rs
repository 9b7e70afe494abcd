//! The share groups that this broker coordinates, and its share coordinators (`GroupCoordinatorMetrics`,
//! `ShareCoordinatorMetrics`).

use telemetry::{Page, metrics};

use super::groups::write_states;
use crate::groups::GroupCoordinators;
use crate::share::ShareCoordinators;

/// Writes the metrics. Groups whose coordinator is still loading are not counted.
pub async fn write(page: &mut Page, groups: &GroupCoordinators, coordinators: &ShareCoordinators) {
    write_states(page, &metrics::SHARE_GROUPS, groups, "share", &["Empty", "Stable"]).await;
    page.value(&metrics::SHARE_REBALANCES, groups.share_rebalances.get() as f64);
    page.value(&metrics::SHARE_STATE_WRITES, coordinators.writes.get() as f64);
}
