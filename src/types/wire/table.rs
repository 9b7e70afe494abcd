//! Request headers, and the table of APIs that drives both the ApiVersions response and request dispatch.

use std::borrow::Cow;

use bytes::{Buf, Bytes};

use crate::ApiKey;
use crate::guard::{MAX_ENTRIES, MAX_STRING, Shape};
use crate::text;

/// An API that the node supports.
#[derive(Clone, Copy, Debug)]
pub struct Api {
    /// Its API key.
    pub key: ApiKey,
    /// The oldest supported version.
    pub min: i16,
    /// The newest supported version.
    pub max: i16,
    /// The layout of its requests.
    pub shape: &'static Shape,
}

impl Api {
    /// Returns the oldest version that ApiVersions reports. For Produce this is 0, although v0 to v2 were removed.
    /// The reason is that librdkafka disables compression unless v0 is advertised (KIP-896,
    /// `ApiKeys.PRODUCE_API_VERSIONS_RESPONSE_MIN_VERSION`).
    pub fn advertised_min(&self) -> i16 {
        if self.key == ApiKey::Produce { 0 } else { self.min }
    }
}

/// The header of a request (`RequestHeader`).
#[derive(Clone, Debug)]
pub struct Header {
    /// The requested API.
    pub api: Api,
    /// The requested version; within `api.min..=api.max`, except for ApiVersions.
    pub version: i16,
    /// The correlation id, which the response echoes.
    pub correlation_id: i32,
    /// The `client.id`.
    pub client_id: Option<Bytes>,
    /// True if the client requested a version of ApiVersions that is not supported. The node ignores the request body
    /// and sends a v0 response with UNSUPPORTED_VERSION (KIP-511).
    pub is_unknown_api_versions: bool,
}

/// Why a request header is rejected. The node then closes the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    /// The frame ends inside its header, or the header has too many tagged fields.
    #[error("the request header is malformed")]
    Malformed,
    /// The API does not exist or is not supported.
    #[error("API key {0} is not supported")]
    UnknownApi(i16),
    /// The API is supported, but not in this version.
    #[error("{key:?} is not supported in version {version}")]
    UnknownVersion {
        /// The requested API.
        key: ApiKey,
        /// The requested version.
        version: i16,
    },
}

impl Header {
    /// Decodes the header at the front of `frame`, and leaves only the body in `frame`.
    pub fn decode(apis: &[Api], frame: &mut Bytes) -> Result<Self, HeaderError> {
        let short = |_| HeaderError::Malformed;
        let key = frame.try_get_i16().map_err(short)?;
        let version = frame.try_get_i16().map_err(short)?;
        let correlation_id = frame.try_get_i32().map_err(short)?;
        let api = *apis.iter().find(|api| api.key as i16 == key).ok_or(HeaderError::UnknownApi(key))?;
        let is_supported = (api.min..=api.max).contains(&version);
        let is_unknown_api_versions = api.key == ApiKey::ApiVersions && !is_supported;
        if !is_supported && !is_unknown_api_versions {
            return Err(HeaderError::UnknownVersion { key: api.key, version });
        }
        // Read a 16-bit length: the client id is never a compact string, even in flexible headers.
        let client_id = match frame.try_get_i16().map_err(short)? {
            ..0 => None,
            length => {
                let length = length as usize;
                if frame.len() < length {
                    return Err(HeaderError::Malformed);
                }
                let text = frame.split_to(length);
                // Some clients send `client.id` in whatever encoding their configuration file has. Replace invalid
                // UTF-8, as Kafka does. That can make the id longer, so truncate it to the maximum string length.
                match text::java(&text) {
                    Cow::Borrowed(_) => Some(text),
                    Cow::Owned(valid_utf8) => Some(model::cut(&valid_utf8, MAX_STRING).to_owned().into()),
                }
            }
        };
        if !is_unknown_api_versions && api.key.request_header_version(version) >= 2 {
            skip_tags(frame)?;
        }
        Ok(Self { api, version, correlation_id, client_id, is_unknown_api_versions })
    }
}

fn skip_tags(frame: &mut Bytes) -> Result<(), HeaderError> {
    let count = varint(frame)? as usize;
    if count > MAX_ENTRIES {
        return Err(HeaderError::Malformed);
    }
    for _ in 0..count {
        let (_tag, size) = (varint(frame)?, varint(frame)? as usize);
        if frame.len() < size {
            return Err(HeaderError::Malformed);
        }
        frame.advance(size);
    }
    Ok(())
}

fn varint(frame: &mut Bytes) -> Result<u32, HeaderError> {
    crate::schema::read_varint(frame).map_err(|_| HeaderError::Malformed)
}

/// Declares the APIs of a node: one row per API with its versions.
///
/// Both `APIS` (for ApiVersions) and `dispatch` are generated from these rows, so advertising an API without a handler
/// is a compile error. A row may end with the clause `throttle time f`, which calls `f` to set the throttle time. Use
/// it when the response has no top-level `throttle_time_ms` field.
#[macro_export]
macro_rules! apis {
    (@throttle_time $request:ty,) => {
        $crate::apis!(@throttle_time $request, |response, ms| response.throttle_time_ms = ms)
    };
    (@throttle_time $request:ty, $set:expr) => {{
        let set: fn(&mut <$request as ::kafka_protocol::protocol::Request>::Response, i32) = $set;
        set
    }};
    ($broker:ty { $( $api:ident($request:ty) $min:literal ..= $max:literal
        $(, throttle time $set:expr)?; )* }) => {
        /// All supported APIs and their versions.
        pub const APIS: &[$crate::Api] = &[$( $crate::Api {
            key: $crate::ApiKey::$api,
            min: $min,
            max: $max,
            shape: &$crate::request_shapes::$api,
        } ),*];

        /// Decodes a request, passes it to its handler, and returns the encoded response.
        pub async fn dispatch(
            broker: &$broker,
            context: $crate::Context,
            body: ::bytes::Bytes,
        ) -> Result<$crate::EncodedResponse<<$broker as $crate::ApiRequestHandler>::Slice>, $crate::InvalidRequest> {
            let route: $crate::Route<$broker> = match context.key() {
                $( $crate::ApiKey::$api => $crate::Route {
                    decode: |request| request.decode::<$request>($crate::apis!(@throttle_time $request, $($set)?)),
                }, )*
                _ => return Err($crate::InvalidRequest::NotServed),
            };
            $crate::serve(broker, route, context, body).await
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    const APIS: &[Api] = &[
        Api { key: ApiKey::ApiVersions, min: 0, max: 4, shape: &crate::request_shapes::ApiVersions },
        Api { key: ApiKey::Produce, min: 3, max: 13, shape: &crate::request_shapes::Produce },
    ];

    fn decode(bytes: &'static [u8]) -> Result<Header, HeaderError> {
        Header::decode(APIS, &mut Bytes::from_static(bytes))
    }

    #[test]
    fn a_header_is_decoded_and_its_version_checked() {
        let header = decode(&[0, 18, 0, 3, 0, 0, 0, 9, 0, 1, b'k', 0]).unwrap();
        assert_eq!((header.version, header.correlation_id), (3, 9));
        assert_eq!(header.client_id.as_deref(), Some(&b"k"[..]));
        let header = decode(&[0, 18, 0, 99, 0, 0, 0, 9, 0xff, 0xff]).unwrap();
        assert!(header.is_unknown_api_versions);
        let produce = |version| HeaderError::UnknownVersion { key: ApiKey::Produce, version };
        assert_eq!(decode(&[0, 0, 0, 2, 0, 0, 0, 9, 0, 0]).unwrap_err(), produce(2));
        assert_eq!(decode(&[0, 99, 0, 2, 0, 0, 0, 9, 0, 0]).unwrap_err(), HeaderError::UnknownApi(99));
        assert_eq!(decode(&[0, 18, 0, 0, 0, 0, 0, 9, 0, 9]).unwrap_err(), HeaderError::Malformed);
        assert_eq!(decode(&[0, 18]).unwrap_err(), HeaderError::Malformed);
    }

    #[test]
    fn invalid_utf8_in_a_client_id_is_replaced() {
        let header = decode(&[0, 18, 0, 0, 0, 0, 0, 9, 0xff, 0xfe]).unwrap();
        assert_eq!(header.client_id, None);
        let header = decode(&[0, 18, 0, 0, 0, 0, 0, 9, 0, 2, 0xf6, b'k']).unwrap();
        assert_eq!(header.client_id.as_deref(), Some("\u{fffd}k".as_bytes()));
    }

    #[test]
    fn produce_is_advertised_from_version_0() {
        assert_eq!(APIS[1].advertised_min(), 0);
        assert_eq!(APIS[0].advertised_min(), 0);
    }

    #[test]
    fn a_client_id_does_not_grow_beyond_the_limit_for_strings() {
        let frame: Vec<u8> = [vec![0, 18, 0, 0, 0, 0, 0, 9, 0x7f, 0xff], vec![0xff; 32_767]].concat();
        let header = Header::decode(APIS, &mut Bytes::from(frame)).unwrap();
        assert_eq!(header.client_id.unwrap().len(), 32_766);
    }

    #[test]
    fn a_header_with_too_many_tagged_fields_is_rejected() {
        // The header has 2^18 empty tagged fields of two bytes each, which is more than `MAX_ENTRIES`.
        let frame: Vec<u8> = [vec![0, 18, 0, 3, 0, 0, 0, 9, 0, 0, 0x80, 0x80, 0x10], vec![0; 2 << 18]].concat();
        assert_eq!(Header::decode(APIS, &mut Bytes::from(frame)).unwrap_err(), HeaderError::Malformed);
    }
}
