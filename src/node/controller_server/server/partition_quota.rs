//! The controller mutation quota, which limits partition creations and deletions (KIP-599). The controller's state
//! machine enforces it; see `controller::Event::Limited`.

use std::time::Duration;

use controller::{Event, LimitedClient, Reply, has_partition_quotas};
use quorum::SubmitError;
use quotas::Strictness;
use wire::Context;

use super::ControllerNode;

impl ControllerNode {
    /// Like [`ControllerNode::submit`], but subject to the client's controller mutation quota. Also returns the
    /// throttle time.
    pub async fn submit_limited(&self, context: &Context, event: Event) -> (Result<Reply, SubmitError>, Duration) {
        if !has_partition_quotas(&self.image()) {
            return (self.submit_for(context, event).await, Duration::ZERO);
        }
        let client = LimitedClient {
            user: context.session().principal.name.clone(),
            client_id: context.client_id().to_owned(),
            strictness: match context.knows_throttling_quota_exceeded() {
                true => Strictness::Strict,
                false => Strictness::Permissive,
            },
        };
        match self.submit_for(context, Event::Limited(client, Box::new(event))).await {
            Ok(Reply::Limited { reply, throttle_ms }) => {
                (Ok(*reply), Duration::from_millis(u64::try_from(throttle_ms).unwrap_or(0)))
            }
            reply => (reply, Duration::ZERO),
        }
    }
}
