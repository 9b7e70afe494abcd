//! Kafka's wire protocol: request and response headers, the table of APIs, and the layout of messages. The only crate
//! that knows an API version.
//!
//! How to drive it:
//!
//! 1. [`Header::decode`] takes the header off a frame, and [`Context::new`] builds the request's context from it.
//! 2. The `dispatch` that [`apis!`] declares checks announced lengths ([`guard`]), decodes the body, and calls
//!    [`Handle::handle`].
//! 3. The handler returns a [`HandlerResponse`]. `dispatch` returns an [`EncodedResponse`]: chunks to send, or a future
//!    that produces them.
//!
//! Handlers get decoded requests and a [`Context`], whose methods return what the client supports; they never compare a
//! version.
//!
//! For requests that this node sends to other nodes, see [`client`].

pub mod broker_heartbeat;
pub mod client;
pub mod committed_offsets;
mod context;
pub mod fetch;
pub mod guard;
mod listing;
pub mod log_dirs;
pub mod own_fields;
pub mod request_shapes;
pub mod response_shapes;
pub mod schema;
mod serve;
mod session;
mod table;
mod text;
mod throttling;
pub mod tool_response_shapes;
pub mod txn_markers;
pub mod voter_rpc;

pub use context::{Context, MetadataNull};
pub use guard::Malformed;
pub use listing::Listing;
pub use serve::{
    ApiRequestHandler, Chunk, EncodedResponse, Handle, HandlerResponse, InvalidRequest, ServeResult, Slice, serve,
};
pub use session::{Session, decode_principal, encode_principal, java_address};
pub use table::{Api, Header, HeaderError};
pub use throttling::{ThrottleTime, forwarded_throttle_time};
