//! Decides whether a cluster is new. Only a new cluster gets the whole file of `OTTLA_APPLY`.

use metadata::{ConfigResource, Image, ResourceType};
use model::{InternalTopic, Timestamp};

/// The time after which [`config::APPLIED_INCOMPLETE`] is ignored. Without a limit, the mark of an attempt that the
/// operator has given up could let a start shorten a retention months later.
const MARK_LIFETIME_MS: u64 = 3_600_000;

/// Returns true if the cluster has no ACL and no user's topic. Topics do not count while the first application of a
/// file is incomplete. ACLs always count, because they are the last step of that application.
pub fn is_new(image: &Image, now: Timestamp) -> bool {
    if image.acls.iter().next().is_some() {
        return false;
    }
    let has_user_topic = image.topics().any(|topic| InternalTopic::named_or_schemas(&topic.name).is_none());
    !has_user_topic || is_marked(image, now)
}

fn is_marked(image: &Image, now: Timestamp) -> bool {
    let Some(defaults) = image.config(&ConfigResource::new(ResourceType::BROKER, "")) else { return false };
    let Some(mark) = defaults.get(config::APPLIED_INCOMPLETE) else { return false };
    mark.parse().is_ok_and(|marked_at| now.0.abs_diff(marked_at) < MARK_LIFETIME_MS)
}
