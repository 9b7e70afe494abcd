//! Quotas for new connections (`ConnectionQuotas`, KIP-612): server-wide, per listener, and per client address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use host::clock::uptime;
use model::Timestamp;
use parking_lot::Mutex;
use quotas::{Client, ClientQuotas, Rate};

use crate::limits::Limits;

/// The measured rates of new connections.
#[derive(Debug)]
pub(crate) struct ConnectionRates(Mutex<Rates>);

#[derive(Debug)]
struct Rates {
    total: Rate,
    by_listener: BTreeMap<Arc<str>, Rate>,
    by_ip: ClientQuotas,
    /// The limits last applied to `by_ip`, kept to detect changes.
    ip_limits: Arc<quotas::Limits>,
}

/// The result of checking a new connection against the rate quotas. Delays are capped at
/// `quota.window.size.seconds`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    /// Serve the connection. The listener then stops accepting connections for this duration, which may be zero.
    Serve(Duration),
    /// The address exceeds its quota: close the connection after this time.
    Reject(Duration),
}

impl ConnectionRates {
    pub(crate) fn new(limits: &Limits) -> Self {
        let by_ip = ClientQuotas::new(limits.connection_rate_window);
        let ip_limits = Arc::default();
        Self(Mutex::new(Rates { total: Rate::default(), by_listener: BTreeMap::new(), by_ip, ip_limits }))
    }

    /// Counts a new connection. The server-wide quota does not apply to the inter-broker listener (`is_protected`).
    pub(crate) fn record(&self, limits: &Limits, listener: &Arc<str>, is_protected: bool, ip: IpAddr) -> Admission {
        if !limits.has_connection_rates() {
            return Admission::Serve(Duration::ZERO);
        }
        let (window, now) = (limits.connection_rate_window, uptime());
        let capped_delay = |ms: i64| Duration::from_millis(ms.clamp(0, window.sample_ms()).unsigned_abs());
        let mut guard = self.0.lock();
        let rates = &mut *guard;
        if !limits.connection_creation_rate_per_ip.is_empty() {
            if !Arc::ptr_eq(&rates.ip_limits, &limits.connection_creation_rate_per_ip) {
                rates.ip_limits = Arc::clone(&limits.connection_creation_rate_per_ip);
                rates.by_ip.set_limits(quotas::Limits::clone(&rates.ip_limits));
            }
            let ip = ip.to_canonical().to_string();
            let client = Client { user: "", client_id: &ip };
            let throttle_ms = rates.by_ip.record(client, 1.0, now);
            if throttle_ms > 0 {
                rates.by_ip.record(client, -1.0, now);
                return Admission::Reject(capped_delay(throttle_ms));
            }
        }
        let record = |rate: &mut Rate, quota: u32, now: Timestamp| {
            rate.record(1.0, window, now);
            rate.throttle_ms(quota.into(), window, now)
        };
        let server_delay_ms = match is_protected {
            true => 0,
            false => record(&mut rates.total, limits.max_connection_creation_rate, now),
        };
        let quota = limits.max_connection_creation_rate_per_listener.get(&**listener).copied().unwrap_or(u32::MAX);
        let listener_delay_ms = record(rates.by_listener.entry(Arc::clone(listener)).or_default(), quota, now);
        Admission::Serve(capped_delay(server_delay_ms.max(listener_delay_ms)))
    }
}

#[cfg(test)]
mod tests {
    use quotas::EntityPart;

    use super::*;

    #[test]
    fn connections_are_delayed_or_rejected_above_their_rates() {
        let mut per_ip = quotas::Limits::default();
        per_ip.set(EntityPart::Absent, EntityPart::Name("10.0.0.1"), 1.0);
        let limits = Limits {
            max_connection_creation_rate: 3,
            max_connection_creation_rate_per_listener: [("A".to_owned(), 2)].into(),
            connection_creation_rate_per_ip: Arc::new(per_ip),
            ..Limits::default()
        };
        let rates = ConnectionRates::new(&limits);
        let accept = |listener: &str, is_protected, ip: u8, count| {
            let admissions =
                (0..count).map(|_| rates.record(&limits, &listener.into(), is_protected, [10, 0, 0, ip].into()));
            admissions.last().unwrap()
        };
        let (no_delay, one_second) = (Admission::Serve(Duration::ZERO), Duration::from_secs(1));
        // Rates are averaged over at least 10 seconds, so a quota of 1 per second admits a burst of 10 connections.
        assert_eq!(accept("A", false, 1, 10), no_delay);
        assert!(matches!(accept("A", false, 1, 1), Admission::Reject(time) if time > one_second / 2));
        assert_eq!(accept("A", false, 2, 10), no_delay);
        assert!(matches!(accept("A", false, 2, 10), Admission::Serve(time) if time > one_second / 2));
        assert!(matches!(accept("B", false, 2, 5), Admission::Serve(time) if time > one_second / 2));
        assert_eq!(accept("BROKERS", true, 2, 100), no_delay);
        assert_eq!(rates.record(&Limits::default(), &"A".into(), false, [10, 0, 0, 1].into()), no_delay);
    }
}
