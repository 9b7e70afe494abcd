//! The quota on partition creations and deletions (`controller_mutation_rate`, `ControllerMutationQuotaManager`,
//! KIP-599).

use config::NodeConfig;
use metadata::Image;
use model::{ErrorCode, Timestamp};
use quotas::{Client, EntityPart, PartitionChangeQuotas, Window};
use sorting::Collect as _;

use crate::{ApiError, Controller, Decision, Event, EventContext, LimitedClient, Reply};

/// The config key of this quota.
const CONTROLLER_MUTATION_RATE: &str = "controller_mutation_rate";

/// The quotas of all clients, and the client whose event is being processed.
pub(crate) struct PartitionQuota {
    quotas: PartitionChangeQuotas,
    current: Option<Current>,
}

/// The quota context of the event being processed.
struct Current {
    client: LimitedClient,
    now: Timestamp,
    throttle_ms: i64,
}

impl PartitionQuota {
    pub(crate) fn new(config: &NodeConfig) -> Self {
        let quotas = &config.quotas;
        let window = Window::new(quotas.controller_window_num, quotas.controller_window_size_seconds);
        Self { quotas: PartitionChangeQuotas::new(window), current: None }
    }

    /// Charges the client's quota for the partitions that the current event creates or deletes
    /// (`ControllerRequestContext.applyPartitionChangeQuota`).
    ///
    /// # Errors
    /// THROTTLING_QUOTA_EXCEEDED: the quota of the client is used up.
    pub(crate) fn take(&mut self, image: &Image, partitions: usize) -> Result<(), ApiError> {
        let Some(current) = &mut self.current else { return Ok(()) };
        let LimitedClient { user, client_id, strictness } = &current.client;
        let quota_of = |user, client_id| quota_of(image, user, client_id);
        match self.quotas.take(Client { user, client_id }, partitions, *strictness, quota_of, current.now) {
            Ok(0) => {}
            Ok(throttle_ms) => current.throttle_ms = throttle_ms,
            Err(throttle_ms) => {
                current.throttle_ms = throttle_ms;
                let message = "The throttling quota has been exceeded.";
                return Err(ApiError::new(ErrorCode::ThrottlingQuotaExceeded, message));
            }
        }
        Ok(())
    }
}

impl Controller {
    /// Processes an event while enforcing the client's quota, and adds the throttle time to the reply.
    pub(crate) fn decide_limited(
        &mut self,
        image: &Image,
        context: EventContext,
        client: LimitedClient,
        event: Event,
    ) -> Decision {
        self.partition_quota.current = Some(Current { client, now: context.now, throttle_ms: 0 });
        let decision = self.decide_event(image, context, event);
        let throttle_ms = self.partition_quota.current.take().map_or(0, |current| current.throttle_ms);
        Decision { reply: Reply::Limited { reply: Box::new(decision.reply), throttle_ms }, ..decision }
    }
}

fn quota_of(image: &Image, user: EntityPart<'_>, client_id: EntityPart<'_>) -> Option<f64> {
    let parts = [("user", user), ("client-id", client_id)].into_iter().filter_map(|(kind, part)| {
        let name = match part {
            EntityPart::Absent => return None,
            EntityPart::Default => None,
            EntityPart::Name(name) => Some(name.to_owned()),
        };
        Some((kind.to_owned(), name))
    });
    image.client_quotas.get(&parts.collect_map())?.get(CONTROLLER_MUTATION_RATE).copied()
}

/// Returns true if any client has a `controller_mutation_rate` quota.
pub fn has_partition_quotas(image: &Image) -> bool {
    image.client_quotas.values().any(|quotas| quotas.get(CONTROLLER_MUTATION_RATE).is_some())
}
