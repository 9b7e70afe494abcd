//! Suggestions for unknown configuration keys.

use strsim::osa_distance;

use crate::{Scope, keys};

/// An explanation of an unknown key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hint {
    /// No key is similar.
    None,
    /// The unknown key may be a misspelling of the given key.
    Similar(&'static str),
}

/// Returns an explanation of an unknown broker key.
pub fn hint(name: &str) -> Hint {
    nearest_key(Scope::Broker, name).map_or(Hint::None, Hint::Similar)
}

/// Returns the key with the smallest edit distance to `name`, if the distance is small enough to suggest a misspelling.
fn nearest_key(scope: Scope, name: &str) -> Option<&'static str> {
    let limit = name.chars().count() / 3;
    keys(scope)
        .map(|key| (osa_distance(name, key.name), key.name))
        .min()
        .filter(|(d, _)| *d <= limit)
        .map(|(_, key)| key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelled_keys_get_a_suggestion() {
        for (written, expected) in [
            ("log.retention.hour", Some("log.retention.hours")),
            ("advertised.listener", Some("advertised.listeners")),
            ("log.dris", Some("log.dirs")),
            ("num.partition", Some("num.partitions")),
            ("zookeeper.connect", None),
            ("my.plugin.setting", None),
        ] {
            assert_eq!(nearest_key(Scope::Broker, written), expected, "{written}");
        }
    }
}
