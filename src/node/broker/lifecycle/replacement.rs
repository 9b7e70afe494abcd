//! Detects that another process has registered with this broker's id. That process is called the *successor*.
//!
//! The metadata assigns partitions to broker ids, not to processes. So a replaced broker must never apply metadata that
//! includes its successor's registration. Otherwise it would lead the successor's partitions with its own logs, and
//! delete its own replicas when the successor's replicas are moved. The metadata publisher therefore checks for a
//! successor before it applies any metadata. Once a successor is found, the broker stays replaced.
//!
//! A registration belongs to a successor if its broker epoch is higher than this broker's, and this process did not
//! send it. These cases are not mistaken for a successor:
//!
//! - While this broker starts, the metadata still has the previous process's registration. But this broker has no epoch
//!   yet, or has a higher one.
//! - This broker registers a second time, and sees the new registration before it gets the response. But the
//!   registration has an incarnation id of this process.
//! - The metadata has no registration for the id, so no other process has taken it.

use client::protocol::joined;
use host::task::Failure;
use host::troubles::Trouble;
use metadata::Image;
use model::{BrokerEpoch, NodeId, Uuid};
use parking_lot::Mutex;
use replicas::MetadataCache;

/// Whether this process has lost its broker id.
#[derive(Default)]
pub struct Replacement {
    /// The incarnation ids of all registrations that this process has sent.
    own_incarnations: Mutex<Vec<Uuid>>,
    /// The successor's addresses, once it is known.
    successor: Failure,
}

impl Replacement {
    /// Notes a registration of this process. Call it before the request is sent.
    pub(super) fn note_own(&self, incarnation: Uuid) {
        self.own_incarnations.lock().push(incarnation);
    }

    /// Looks for a successor in `image`. Returns true if this image or an earlier image has shown a successor.
    pub fn check(&self, metadata: &MetadataCache, image: &Image) -> bool {
        let id = metadata.id();
        if let Some(addresses) = self.find_successor(id, metadata.epoch(), image)
            && self.successor.set(&addresses)
        {
            tracing::error!(
                "another process, at {addresses}, has registered as broker {id}; this broker stops serving, and keeps \
                 its logs. Restart it only if that process is gone for good, because a restart can take the id back"
            );
            Trouble::Replaced.begin(id, format_args!("its successor is at {addresses}"));
        }
        self.has_happened()
    }

    /// Returns true once [`Replacement::check`] has found a successor.
    pub fn has_happened(&self) -> bool {
        self.successor.get().is_some()
    }

    /// Waits until [`Replacement::check`] has found a successor.
    pub async fn happened(&self) {
        self.successor.wait().await;
    }

    /// Runs `work`, unless the broker is replaced first. Returns `None` in that case.
    pub async fn interrupts<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.happened() => None,
            result = work => Some(result),
        }
    }

    /// Returns the addresses of the successor, if `image` has one.
    fn find_successor(&self, id: NodeId, own_epoch: BrokerEpoch, image: &Image) -> Option<String> {
        let registered = image.brokers.get(&id)?;
        let has_registered = own_epoch.0 >= 0;
        let is_later = has_registered && registered.broker_epoch > own_epoch;
        if !is_later || self.own_incarnations.lock().contains(&registered.incarnation_id) {
            return None;
        }
        Some(joined(registered.end_points.iter().map(|endpoint| format!("{}:{}", endpoint.host, endpoint.port))))
    }
}

#[cfg(test)]
mod tests {
    use metadata::records::{BrokerEndpoint, RegisterBrokerRecord};

    use super::*;

    #[test]
    fn only_a_later_registration_by_another_process_is_a_successor() {
        let (id, own, other): (_, Uuid, Uuid) = (NodeId(3), host::random::uuid(), host::random::uuid());
        let replacement = Replacement::default();
        replacement.note_own(own);
        let successor = |own_epoch, epoch, incarnation_id| {
            let end_points = vec![BrokerEndpoint { host: "new".into(), port: 9092, ..Default::default() }];
            let broker_epoch = BrokerEpoch(epoch);
            let record =
                RegisterBrokerRecord { broker_id: id, broker_epoch, incarnation_id, end_points, ..Default::default() };
            let mut image = Image::default();
            image.brokers.insert_mut(id, record.into());
            replacement.find_successor(id, BrokerEpoch(own_epoch), &image)
        };
        assert_eq!(successor(10, 20, other).as_deref(), Some("new:9092"));
        assert_eq!(successor(-1, 5, other), None, "the predecessor, before this broker has registered");
        assert_eq!(successor(10, 5, other), None, "the predecessor, in metadata that is behind or was rebuilt");
        assert_eq!(successor(10, 20, own), None, "the second registration, before its response");
        assert_eq!(replacement.find_successor(id, BrokerEpoch(10), &Image::default()), None);
    }
}
