//! Quota entities, and the precedence of their quotas (`ClientQuotaManager.DefaultQuotaCallback`).

use std::hash::{DefaultHasher, Hasher};

/// The number of bytes of a name that are kept in [`MetricTags`].
const MAX_NAME: usize = 200;

/// The identity by which a client's quota is looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Client<'a> {
    /// The name of its principal.
    pub user: &'a str,
    /// Its `client.id`; empty if it sent none. An empty client id gets the default client-id quota, whereas Kafka
    /// applies no quota to it.
    pub client_id: &'a str,
}

/// The user or the client id of a quota entity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntityPart<'a> {
    /// The entity omits this part: all users, or all client ids, share the quota.
    Absent,
    /// The default entity: applies to every name that has no entity of its own.
    Default,
    /// This name only.
    Name(&'a str),
}

/// The key of a sensor, which measures the combined usage of all clients with this user and client id. `None` matches
/// any name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MetricTags {
    /// The user.
    pub user: Option<String>,
    /// The client id.
    pub client_id: Option<String>,
}

/// Returns the quota of a client, and the tags of its sensor. `quota_of` returns the quota of the entity with a given
/// user and client id. The most specific entity that has a quota wins.
pub fn find_quota<'a>(
    client: Client<'a>,
    quota_of: impl Fn(EntityPart<'a>, EntityPart<'a>) -> Option<f64>,
) -> Option<(MetricTags, f64)> {
    use EntityPart::{Absent, Default, Name};
    let (user, client_id) = (Name(client.user), Name(client.client_id));
    let entities = [
        (user, client_id),
        (user, Default),
        (user, Absent),
        (Default, client_id),
        (Default, Default),
        (Default, Absent),
        (Absent, client_id),
        (Absent, Default),
    ];
    entities.into_iter().find_map(|(user_part, client_part)| {
        let quota = quota_of(user_part, client_part)?;
        let tags = MetricTags {
            user: (user_part != Absent).then(|| tag(client.user)),
            client_id: (client_part != Absent).then(|| tag(client.client_id)),
        };
        Some((tags, quota))
    })
}

/// Converts a name to a tag of bounded length. A long name is truncated, and ends with a hash that keeps it distinct.
pub(crate) fn tag(name: &str) -> String {
    if name.len() <= MAX_NAME {
        return name.to_owned();
    }
    let mut hasher = DefaultHasher::new();
    hasher.write(name.as_bytes());
    format!("{}{:016x}", model::cut(name, MAX_NAME), hasher.finish())
}
