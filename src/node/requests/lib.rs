//! Code shared by the request handlers of brokers and controllers.
//!
//! - [`Connection`] decodes the header of each request, and passes the response to the `net` crate, which sends it.
//! - [`Admission`] limits how many expensive requests are handled at a time.
//! - [`Authorization`] checks the permissions of a request's client.
//! - [`audit`] logs who has changed what.
//! - [`authentication`] runs the SASL exchange with clients, with the settings that the `channels` crate reads.
//! - [`ScramLogins`] closes the connections of deleted users.
//! - [`FileSlice`] is a response part that is sent from a file; [`ListResponse`] is a response with one long list.
//! - [`own_requests`] handles the requests that a node sends to itself.
//! - [`loggers`] describes and changes the log levels.
//! - [`api_versions`] and [`describe_configs`] build the responses common to brokers and controllers.

pub mod admission;
pub mod api_versions;
pub mod audit;
pub mod authentication;
mod authorization;
pub mod client_ids;
mod connection;
mod credentials;
mod delegation_tokens;
mod describe_acls;
pub mod describe_configs;
mod describe_delegation_tokens;
mod file_slice;
mod http_login;
pub mod list_response;
mod listings;
pub mod loggers;
pub mod own_requests;
pub mod refusals;
mod scram_credentials;
mod scram_logins;
pub mod text;
pub mod troubles;
mod write_order;

pub use admission::Admission;
pub use authorization::{Authorization, AuthorizerError, authorizer};
pub use connection::Connection;
pub use credentials::CredentialStore;
pub use delegation_tokens::{DelegationTokens, may_request_tokens};
pub use describe_acls::describe_acls;
pub use describe_delegation_tokens::describe_delegation_tokens;
pub use file_slice::FileSlice;
pub use http_login::http_login;
pub use list_response::ListResponse;
pub use scram_credentials::describe_user_scram_credentials;
pub use scram_logins::ScramLogins;

/// Endpoint type of brokers in DescribeCluster (KIP-919).
pub const BROKERS: i8 = 1;
/// Endpoint type of controllers in DescribeCluster (KIP-919).
pub const CONTROLLERS: i8 = 2;
