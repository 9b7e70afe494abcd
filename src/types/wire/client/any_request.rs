//! Requests and responses whose types are hidden, so that the code that routes and retries them is compiled once.

use std::any::Any;
use std::ops::RangeInclusive;

use bytes::Bytes;

use super::{ClientRequest, InvalidResponse, decode_response, encode_request};

/// Any [`ClientRequest`].
pub trait AnyRequest: Send + Sync {
    /// Returns the API key.
    fn api_key(&self) -> i16;

    /// Returns the versions in which the request may be sent. The last one is preferred.
    fn versions(&self) -> RangeInclusive<i16>;

    /// Works like [`encode_request`], but leaves out the optional fields that `version` lacks.
    ///
    /// # Errors
    /// The request sets a field that `version` lacks, and that cannot be left out.
    fn frame(&self, version: i16, correlation_id: i32, client_id: &str) -> Result<Bytes, String>;

    /// Works like [`decode_response`], and moves the values into the fields of the newest version.
    ///
    /// # Errors
    /// As [`decode_response`].
    fn read_response(&self, frame: Bytes, version: i16, correlation_id: i32) -> Result<AnyResponse, InvalidResponse>;
}

impl<R: ClientRequest> AnyRequest for R {
    fn api_key(&self) -> i16 {
        R::KEY
    }

    fn versions(&self) -> RangeInclusive<i16> {
        R::VERSIONS.min..=self.version()
    }

    fn frame(&self, version: i16, correlation_id: i32, client_id: &str) -> Result<Bytes, String> {
        let downgraded = self.downgraded(version);
        encode_request(downgraded.as_ref().unwrap_or(self), version, correlation_id, client_id)
    }

    fn read_response(&self, frame: Bytes, version: i16, correlation_id: i32) -> Result<AnyResponse, InvalidResponse> {
        let response = decode_response::<R>(frame, version, correlation_id)?;
        Ok(AnyResponse(Box::new(self.upgraded(response, version))))
    }
}

/// The response to an [`AnyRequest`].
pub struct AnyResponse(Box<dyn Any + Send>);

impl AnyResponse {
    /// Returns the response with its type.
    ///
    /// # Panics
    /// The request was not an `R`.
    pub fn into_typed<R: ClientRequest>(self) -> R::Response {
        match self.0.downcast() {
            Ok(response) => *response,
            Err(_) => wrong_type(),
        }
    }

    /// As [`AnyResponse::into_typed`], by reference.
    pub fn as_typed<R: ClientRequest>(&self) -> &R::Response {
        match self.0.downcast_ref() {
            Some(response) => response,
            None => wrong_type(),
        }
    }
}

fn wrong_type() -> ! {
    panic!("a response is read as that of another API")
}
