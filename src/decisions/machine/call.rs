//! Pairs each request of a state machine with the type of its reply.
//!
//! A machine takes one enum of requests and returns one enum of responses, so that a single runtime can drive it.
//! [`calls!`](crate::calls) declares both enums from one table. The enums alone would allow any response to any
//! request. So both the sender of a request and the machine hold a [`ForCall`], which remembers the request's type, and
//! the compiler rejects a reply of the wrong type.

use std::fmt;
use std::marker::PhantomData;

use model::ErrorCode;

/// One kind of request in a machine's `Request` enum, with its reply in the `Response` enum.
pub trait Call<Request, Response>: Into<Request> + 'static {
    /// The reply to this request.
    type Reply;

    /// Wraps a reply in the machine's enum.
    fn response(reply: Self::Reply) -> Response;

    /// Unwraps a reply. Returns `None` for the response to another kind of request.
    fn try_reply(response: Response) -> Option<Self::Reply>;

    /// Unwraps the response to this request. The runtime matches responses to requests by a token.
    ///
    /// # Errors
    /// UNKNOWN_SERVER_ERROR if the runtime has mixed up its tokens.
    fn reply(response: Response) -> Result<Self::Reply, ErrorCode> {
        let reply = Self::try_reply(response);
        debug_assert!(reply.is_some(), "a response should be of the same kind as its request");
        reply.ok_or(ErrorCode::UnknownServerError)
    }
}

/// A value that belongs to a request of type `C`, such as the request's token or its pending reply. `C` exists only at
/// compile time, so the wrapper takes no extra space.
pub struct ForCall<C, T>(T, PhantomData<fn() -> C>);

impl<C, T> ForCall<C, T> {
    /// Ties `value` to a request of type `C`.
    pub fn new(value: T) -> Self {
        Self(value, PhantomData)
    }

    /// Returns the value.
    pub fn into_inner(self) -> T {
        self.0
    }
}

// These traits are implemented by hand, because deriving them would require `C` to implement them too.
impl<C, T: Copy> Copy for ForCall<C, T> {}

impl<C, T: Clone> Clone for ForCall<C, T> {
    fn clone(&self) -> Self {
        Self::new(self.0.clone())
    }
}

impl<C, T: fmt::Debug> fmt::Debug for ForCall<C, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Declares a machine's enums of requests and responses, and implements [`Call`] for each request. A row has the form
/// `Variant(request type) -> reply type`. No two rows may have the same request type.
#[macro_export]
macro_rules! calls {
    (
        $(#[$request_meta:meta])* pub enum $request:ident;
        $(#[$response_meta:meta])* pub enum $response:ident;
        $($(#[$doc:meta])* $variant:ident($call:ty) -> $reply:ty;)+
    ) => {
        $(#[$request_meta])*
        pub enum $request {
            $($(#[$doc])* $variant($call),)+
        }

        $(#[$response_meta])*
        pub enum $response {
            $($(#[$doc])* $variant($reply),)+
        }

        $(
            impl From<$call> for $request {
                fn from(call: $call) -> Self {
                    Self::$variant(call)
                }
            }

            impl $crate::Call<$request, $response> for $call {
                type Reply = $reply;

                #[inline]
                fn response(reply: $reply) -> $response {
                    $response::$variant(reply)
                }

                #[inline]
                fn try_reply(response: $response) -> Option<$reply> {
                    if let $response::$variant(reply) = response { Some(reply) } else { None }
                }
            }
        )+
    };
}
