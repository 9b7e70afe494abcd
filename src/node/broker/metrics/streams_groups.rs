//! The states and rebalances of the streams groups that this broker coordinates (`GroupCoordinatorMetrics`).

use telemetry::{Page, metrics};

use super::groups::write_states;
use crate::groups::GroupCoordinators;

const STATES: [&str; 5] = ["Empty", "NotReady", "Assigning", "Reconciling", "Stable"];

pub async fn write(page: &mut Page, groups: &GroupCoordinators) {
    write_states(page, &metrics::STREAMS_GROUPS, groups, "streams", &STATES).await;
    page.value(&metrics::STREAMS_REBALANCES, groups.streams_rebalances.get() as f64);
}
