//! The encoding of mirror messages. They travel as JSON in a tagged field (KIP-482), which Apache Kafka ignores.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::{ApiError, ErrorCode, own_tags};
use serde::{Deserialize, Serialize};
use sorting::Collect as _;

use crate::{Answer, Change, Changed, Order};

/// The tag of that field. A broker also puts an empty field with this tag in its registration, to say that it can run
/// mirrors.
pub const TAG: i32 = own_tags::MIRROR;

/// The tagged fields of a request or a response.
pub type Fields = BTreeMap<i32, Bytes>;

/// A message that can be sent in the tagged field.
pub trait Message: Sized {
    /// Returns tagged fields that contain only this message.
    fn to_fields(&self) -> Fields;

    /// Decodes the message. Returns `None` if the field is missing, or if this release cannot read it.
    fn from_fields(fields: &Fields) -> Option<Self>;
}

macro_rules! messages {
    ($($message:ty),*) => {$(
        impl Message for $message {
            fn to_fields(&self) -> Fields {
                serde_json::to_vec(self).into_iter().map(|json| (TAG, json.into())).collect_map()
            }

            fn from_fields(fields: &Fields) -> Option<Self> {
                serde_json::from_slice(fields.get(&TAG)?).ok()
            }
        }
    )*};
}

messages!(Order, Result<Answer, Refusal>, Change, Result<Changed, Refusal>);

/// The reason why an order or a change has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// One of Kafka's error codes.
    pub code: i16,
    /// The cause in words.
    pub message: String,
}

impl Refusal {
    /// Returns a refusal with this code.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code: code.code(), message: message.into() }
    }

    /// Returns an INVALID_REQUEST refusal, for a request that no retry can fix.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::InvalidRequest, message)
    }
}

impl From<ApiError> for Refusal {
    fn from(error: ApiError) -> Self {
        Self::new(error.code, error.message.unwrap_or_else(|| error.code.name().to_owned()))
    }
}
