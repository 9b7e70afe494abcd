//! The config keys in which Ottla stores its own state, and how they differ from settings.
//!
//! The state is stored in configs so that Apache Kafka can read the metadata. But tools treat every config as a setting:
//! they list it, copy it to other clusters, and delete it if their own files lack it. Each row of the table says which
//! of that may happen to a key. Give every new key for state a row.

use crate::topic_rule::RULE_PREFIX;
use crate::{MIN_FREE_CONFIRMED, automatic};

/// Exists while a new cluster gets the whole file of `OTTLA_APPLY`, so that the next start can complete an application
/// that was interrupted. The value is the time of the latest attempt.
pub const APPLIED_INCOMPLETE: &str = "ottla.applied.incomplete";
/// The prefix of the broker defaults that define mirrors.
pub const MIRROR_DEFINITIONS: &str = "ottla.mirrors.";
/// The topic config that ties a topic to its mirror.
pub const MIRROR_TAG: &str = "ottla.mirror";
/// The prefix of the topic configs that hold a mirror's offsets for each partition.
pub const MIRROR_MARKS: &str = "ottla.mirror.starts.";

/// What clients may do to a key. Except with [`Protection::Open`], the key stays if the old request AlterConfigs omits
/// it, although that request replaces all configs of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// Clients change the key like any setting.
    Open,
    /// Only a request that names the key changes it. Ottla's tools write such a key as ordinary clients.
    ByName,
    /// Only the controller sets the key. A client's deletion is ignored, and not refused: Apache Kafka's brokers list
    /// the key, so a tool that syncs configs may send one.
    Controller,
    /// Only the orders of `ottla mirror` change the key. Every other change is refused.
    Mirror,
}

/// A row of the table.
#[derive(Clone, Copy, Debug)]
pub struct StateKey {
    /// The key. A name that ends with a dot stands for all keys that begin with it.
    name: &'static str,
    /// True if DescribeConfigs lists the key only to a client that asks for it by name.
    pub hidden: bool,
    /// True if descriptions and the audit log withhold the value of a broker config with this key.
    pub secret: bool,
    /// What clients may do to the key.
    pub protected: Protection,
    /// True if `ottla export` writes the key among a resource's configs, and `ottla apply` compares and prunes it.
    pub exported: bool,
    /// True if a topic may inherit the key from the topic that it is a copy of: through a mirror, a refill of a mirrored
    /// topic, `ottla topic copy` or a restore.
    pub mirrored: bool,
}

#[rustfmt::skip]
const TABLE: [StateKey; 7] = {
    use Protection::{ByName, Controller, Mirror, Open};
    const fn row(
        name: &'static str, hidden: bool, secret: bool, protected: Protection, exported: bool, mirrored: bool,
    ) -> StateKey {
        StateKey { name, hidden, secret, protected, exported, mirrored }
    }
    [
        //  name                hidden  secret  protected   exported  mirrored
        // `ottla rule list` finds the rules by listing the broker defaults. An export has a section of its own for them.
        row(RULE_PREFIX,        false,  false,  ByName,     false,    false),
        // Besides `APPLIED_INCOMPLETE`, a cluster may have a history that Ottla 0.6.0 has stored under this prefix.
        row("ottla.applied.",   true,   false,  ByName,     false,    false),
        row(automatic::PREFIX,  true,   false,  Controller, false,    false),
        // Under Apache Kafka's controllers, the operator has to set this key by hand.
        row(MIN_FREE_CONFIRMED, false,  false,  Open,       false,    false),
        // A definition contains the encrypted login for the source.
        row(MIRROR_DEFINITIONS, true,   true,   Mirror,     false,    false),
        row(MIRROR_TAG,         true,   true,   Mirror,     false,    false),
        row(MIRROR_MARKS,       true,   true,   Mirror,     false,    false),
    ]
};

/// Returns the row of a key; `None` if the key holds no state.
pub fn find(key: &str) -> Option<&'static StateKey> {
    TABLE.iter().find(|row| if row.name.ends_with('.') { key.starts_with(row.name) } else { key == row.name })
}

/// Returns [`StateKey::hidden`]. A setting is not hidden.
pub fn is_hidden(key: &str) -> bool {
    find(key).is_some_and(|row| row.hidden)
}

/// Returns [`StateKey::protected`]. A setting is open.
pub fn protection(key: &str) -> Protection {
    find(key).map_or(Protection::Open, |row| row.protected)
}

/// Returns [`StateKey::exported`]. A setting is exported.
pub fn is_exported(key: &str) -> bool {
    find(key).is_none_or(|row| row.exported)
}

/// Returns [`StateKey::mirrored`]. A setting may be mirrored.
pub fn is_mirrored(key: &str) -> bool {
    find(key).is_none_or(|row| row.mirrored)
}
