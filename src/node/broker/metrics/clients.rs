//! The metrics about misbehaving clients: groups that need attention, storms (clients that create resources by the
//! thousand), and the budget of producer ids.

use telemetry::{Page, metrics};

use crate::group_watch::GroupWatch;
use crate::storms::{Created, Storms};

/// Writes the metrics.
pub fn write(page: &mut Page, storms: &Storms, watch: &GroupWatch) {
    let mut family = page.family(&metrics::GROUP_WARNING);
    for warning in &watch.warnings().warnings {
        let partition = if warning.topic.is_empty() { String::new() } else { warning.partition.to_string() };
        let offset = if warning.topic.is_empty() { String::new() } else { warning.offset.to_string() };
        let labels = [
            ("consumergroup", warning.group.as_str()),
            ("kind", &warning.kind),
            ("topic", &warning.topic),
            ("partition", &partition),
            ("offset", &offset),
            ("host", &warning.host),
        ];
        let abandoned = warning.is_abandoned.then_some(("abandoned", "true"));
        family.add(&[&labels[..], abandoned.as_slice()].concat(), 1.0);
    }
    let mut family = page.family(&metrics::CREATED);
    for kind in Created::ALL {
        family.add(&[("kind", kind.name())], storms.counts(kind).total() as f64);
    }
    let mut family = page.family(&metrics::CREATED_BY_CLIENT);
    for client in storms.busiest().clients {
        let labels =
            [("kind", client.kind.as_str()), ("principal", &client.principal), ("client_id", &client.client_id)];
        family.add(&labels, client.count as f64);
    }
    let ids = &storms.producer_ids;
    page.value(&metrics::PRODUCER_IDS, ids.held() as f64);
    page.value(&metrics::PRODUCER_IDS_FORGOTTEN, ids.forgotten.get() as f64);
    page.value(&metrics::PRODUCER_IDS_DELAYED, ids.delayed.get() as f64);
    if let Some(budget) = ids.budget() {
        page.value(&metrics::PRODUCER_IDS_BUDGET, budget as f64);
    }
}
