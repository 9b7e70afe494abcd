//! Quota entities, and the precedence of their quotas (`ClientQuotaManager.DefaultQuotaCallback`).

use std::hash::{DefaultHasher, Hasher};

/// [`MetricTags`] keeps at most this many bytes of a user name or client id.
const MAX_NAME: usize = 200;

/// The identity by which a client's quota is looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Client<'a> {
    /// The name of its principal.
    pub user: &'a str,
    /// Its `client.id`; empty if it sent none. Ottla applies the default client-id quota to an empty client id,
    /// whereas Kafka applies no quota.
    pub client_id: &'a str,
}

/// One of the two parts of a quota entity: the user or the client id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntityPart<'a> {
    /// The entity omits this part: all users, or all client ids, share the quota.
    Absent,
    /// The default entity: applies to every name that has no entity of its own.
    Default,
    /// This name only.
    Name(&'a str),
}

/// Identifies a quota sensor, which measures the combined usage of all clients with this user and client id. A field
/// that is `None` matches any name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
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

/// Converts a name to a tag of bounded length. A long name is truncated. A hash of the full name is then appended, so
/// that different names get different tags.
pub(crate) fn tag(name: &str) -> String {
    if name.len() <= MAX_NAME {
        return name.to_owned();
    }
    let mut hasher = DefaultHasher::new();
    hasher.write(name.as_bytes());
    format!("{}{:016x}", model::cut(name, MAX_NAME), hasher.finish())
}
