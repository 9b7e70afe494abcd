//! The metrics of the clients that have a quota.

use quotas::ClientUsage;
use sorting::Order as _;
use telemetry::{Page, metrics};

use super::QuotaManagers;

/// The maximum number of clients in the metrics for each kind of quota. Clients choose their own client ids, so without
/// a limit they could create any number of series.
const MAX_CLIENTS: usize = 100;

impl QuotaManagers {
    /// Writes the rates and throttle times of the most throttled and the busiest clients.
    pub fn write_metrics(&self, page: &mut Page) {
        let max_request_ms = self.max_request_throttle.as_millis() as f64;
        for (quotas, rate, throttle_time, max_ms) in [
            (&self.produce, &metrics::PRODUCE_BYTE_RATE, &metrics::PRODUCE_THROTTLE_TIME, f64::MAX),
            (&self.fetch, &metrics::FETCH_BYTE_RATE, &metrics::FETCH_THROTTLE_TIME, f64::MAX),
            (&self.request, &metrics::REQUEST_TIME, &metrics::REQUEST_THROTTLE_TIME, max_request_ms),
        ] {
            let mut clients = Vec::from_iter(quotas.rates.iter().flat_map(|it| it.lock().usage(host::clock::uptime())));
            clients.order_by(|a, b| b.throttle_ms.total_cmp(&a.throttle_ms).then(b.rate.total_cmp(&a.rate)));
            clients.truncate(MAX_CLIENTS);
            // Remove duplicate labels, which arise because an empty name and a missing name both give an empty label.
            clients.order_by(|a, b| labels(a).cmp(&labels(b)));
            clients.dedup_by(|a, b| labels(a) == labels(b));
            let mut family = page.family(rate);
            clients.iter().for_each(|client| family.add(&labels(client), client.rate));
            let mut family = page.family(throttle_time);
            clients.iter().for_each(|client| family.add(&labels(client), client.throttle_ms.min(max_ms)));
        }
    }
}

fn labels(ClientUsage { tags, .. }: &ClientUsage) -> [(&str, &str); 2] {
    [("user", tags.user.as_deref().unwrap_or_default()), ("client_id", tags.client_id.as_deref().unwrap_or_default())]
}
