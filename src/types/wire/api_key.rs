//! The keys of Kafka's APIs, and the versions of their headers (`ApiKeys`).

mod keys;

pub use keys::ApiKey;

/// Declares [`ApiKey`]. `flexible 32767+` means that no version is flexible (KIP-482).
macro_rules! api_keys {
    ($( $api:ident = $key:literal, flexible $flexible:literal +; )*) => {
        /// An API of Kafka's, whether or not this node serves it. Its debug form is Kafka's name for it, and `as i16`
        /// gives its number.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        #[allow(missing_docs)] // The variants are named after Kafka's APIs.
        pub enum ApiKey {
            $( $api = $key, )*
        }

        impl ApiKey {
            /// Every API, by number.
            pub const ALL: &[Self] = &[$( Self::$api, )*];

            /// Returns the first version with compact lengths and tagged fields.
            pub(super) const fn first_flexible_version(self) -> i16 {
                match self {
                    $( Self::$api => $flexible, )*
                }
            }

            /// Returns the API with this number.
            pub(crate) const fn of(key: i16) -> Option<Self> {
                match key {
                    $( $key => Some(Self::$api), )*
                    _ => None,
                }
            }
        }
    };
}

use api_keys;

impl ApiKey {
    /// Returns the version of the header of a request in `version`.
    pub fn request_header_version(self, version: i16) -> i16 {
        1 + i16::from(version >= self.first_flexible_version())
    }

    /// Returns the response header version for a response in `version`. For ApiVersions it is always 0, because a
    /// client reads that header before it knows which versions the broker supports (KIP-511).
    pub fn response_header_version(self, version: i16) -> i16 {
        i16::from(self != Self::ApiVersions && version >= self.first_flexible_version())
    }
}

impl TryFrom<i16> for ApiKey {
    type Error = ();

    fn try_from(key: i16) -> Result<Self, ()> {
        Self::of(key).ok_or(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_header_versions_agree_with_the_codec() {
        for theirs in kafka_protocol::messages::ApiKey::iter() {
            let ours = ApiKey::try_from(theirs as i16).unwrap();
            assert_eq!(format!("{ours:?}"), format!("{theirs:?}"));
            for version in theirs.valid_versions().min..=theirs.valid_versions().max {
                assert_eq!(
                    (ours.request_header_version(version), ours.response_header_version(version)),
                    (theirs.request_header_version(version), theirs.response_header_version(version)),
                    "{ours:?} {version}"
                );
            }
        }
    }

    #[test]
    fn only_the_numbers_of_apis_are_keys() {
        assert_eq!(ApiKey::try_from(88), Ok(ApiKey::StreamsGroupHeartbeat));
        // 4 was LeaderAndIsr, which only clusters with ZooKeeper have.
        assert_eq!([-1, 4, 1000].map(ApiKey::try_from), [Err(()); 3]);
    }
}
