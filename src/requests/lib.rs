//! Code shared by the request handlers of brokers and controllers.
//!
//! - [`Connection`] decodes the header of each request, and passes the response to the `net` crate, which sends it.
//! - [`Admission`] limits how many expensive requests are handled at a time.
//! - [`Authorization`] checks the permissions of a request's client.
//! - [`authentication`] runs the SASL exchange with clients; [`SaslListener`] holds its configuration.
//! - [`LoginSettings`] caches the parsed SASL settings and principal mapping rules of each listener.
//! - [`JsonWebKeys`] caches the keys that verify OAUTHBEARER tokens.
//! - [`inter_broker_channel`] and [`controller_channel`] configure connections to other nodes; [`UserListener`]
//!   configures the connections that the web console opens on behalf of its users.
//! - [`FileSlice`] is a response part that is sent from a file; [`ListResponse`] is a response with one long list.
//! - [`own_requests`] handles the requests that a node sends to itself.
//! - [`loggers`] describes and changes the log levels.
//! - [`api_versions`] and [`describe_configs`] build the responses common to brokers and controllers.

pub mod admission;
pub mod api_versions;
pub mod authentication;
mod authorization;
mod channels;
mod connection;
mod credentials;
mod delegation_tokens;
mod describe_acls;
pub mod describe_configs;
mod environment;
mod file_slice;
mod json_web_keys;
pub mod list_response;
pub mod loggers;
mod login_settings;
pub mod own_requests;
mod principal;
mod sasl_listener;
mod scram_credentials;
pub mod text;
mod token_login;
mod write_order;

pub use admission::Admission;
pub use authorization::{Authorization, authorizer};
pub use channels::{UserListener, controller_channel, inter_broker_channel};
pub use connection::Connection;
pub use credentials::CredentialStore;
pub use delegation_tokens::{DelegationTokens, may_request_tokens};
pub use describe_acls::describe_acls;
pub use environment::ProcessEnvironment;
pub use file_slice::FileSlice;
pub use json_web_keys::JsonWebKeys;
pub use list_response::ListResponse;
pub use login_settings::LoginSettings;
pub use principal::principal_mapper;
pub use sasl_listener::SaslListener;
pub use scram_credentials::describe_user_scram_credentials;

/// Endpoint type of brokers in DescribeCluster (KIP-919).
pub const BROKERS: i8 = 1;
/// Endpoint type of controllers in DescribeCluster (KIP-919).
pub const CONTROLLERS: i8 = 2;
