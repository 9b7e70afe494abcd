//! Lets a request see the writes that were sent before it on the same connection.
//!
//! Apache Kafka handles one request of a connection at a time. So a ListOffsets that is sent right after a Produce
//! includes the new records, and an OffsetFetch after an OffsetCommit returns the new offset. Ottla, in contrast, can
//! handle the next request while a write is still being replicated. To keep Kafka's guarantee, it does so only if that
//! request is of the same API, or reads neither records nor offsets.

use net::RequestOutcome;
use tokio::sync::watch;
use wire::ApiKey;

/// The unfinished writes of one connection.
#[derive(Default)]
pub struct WriteOrder {
    /// The API key of the unfinished writes, and a channel for waiting until they have finished. Each write holds a
    /// receiver, so the channel closes when the last write finishes.
    unfinished: Option<(ApiKey, watch::Sender<()>)>,
}

impl WriteOrder {
    /// Waits until a request of API `key` may be handled.
    pub async fn wait_for_turn(&self, key: ApiKey) {
        if let Some((api, writes)) = &self.unfinished
            && *api != key
            && !ignores_writes(key)
        {
            Box::pin(writes.closed()).await;
        }
    }

    /// Makes requests of other APIs wait for `outcome`, if it is an unfinished write.
    pub fn track(&mut self, key: ApiKey, outcome: RequestOutcome) -> RequestOutcome {
        // Never make other requests wait for these: they wait for other clients, which may take minutes.
        let is_long_poll = matches!(key, ApiKey::Fetch | ApiKey::ShareFetch | ApiKey::JoinGroup | ApiKey::SyncGroup);
        match outcome {
            RequestOutcome::Later(response) if !is_long_poll && !ignores_writes(key) => {
                let (api, writes) = self.unfinished.get_or_insert_with(|| (key, watch::Sender::new(())));
                *api = key;
                let write = writes.subscribe();
                RequestOutcome::Later(Box::pin(async move {
                    let response = response.await;
                    drop(write);
                    response
                }))
            }
            outcome => outcome,
        }
    }
}

/// Returns true for requests that read no records and no offsets. They never wait for earlier writes on their
/// connection. So a group member's heartbeats get through even while its offset commits are timing out.
fn ignores_writes(key: ApiKey) -> bool {
    use ApiKey as K;
    matches!(
        key,
        K::ApiVersions
            | K::Metadata
            | K::FindCoordinator
            | K::Heartbeat
            | K::ConsumerGroupHeartbeat
            | K::StreamsGroupHeartbeat
    )
}
