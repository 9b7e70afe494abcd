//! The TLS and SASL settings of connections, read from a node's configuration (`ChannelBuilders`).
//!
//! For the connections that a listener accepts:
//! - [`SaslListener`] holds the listener's SASL mechanisms, and [`principal_mapper`] returns its rules for mapping
//!   client certificates to principals. [`LoginSettings`] caches both.
//! - [`JsonWebKeys`] caches the keys that verify OAUTHBEARER tokens.
//!
//! For the connections that a node opens:
//! - [`inter_broker_channel`] and [`controller_channel`] set up connections to other nodes.
//! - [`channel_of_client`] sets up the connections of a command or a mirror to a cluster.
//! - [`UserListener`] sets up the web console's connections to its own node, on behalf of the console's users.

mod callback_handlers;
mod client_settings;
mod error;
mod json_web_keys;
mod login_settings;
mod outbound;
mod principal;
mod sasl_listener;
mod sasl_settings;
mod strimzi;
mod token_login;
mod token_rules;
mod user_listener;

pub use callback_handlers::check_callback_handler;
pub use client_settings::{channel_of_client, setting_with_file, strimzi_variables, unused_oauth_settings};
pub use error::{SaslProblem, SettingsError};
pub use json_web_keys::{JsonWebKeys, KeySource, missing_keys};
pub use login_settings::LoginSettings;
pub use outbound::{ScramIdentity, controller_channel, inter_broker_channel, own_scram_identities};
pub use principal::{CertificateError, MappingRulesError, principal_mapper, principal_of_certificate};
pub use sasl_listener::{KerberosRules, SaslListener};
pub use tls::warn_once;
pub use token_rules::{TokenRules, check_visible_token_settings};
pub use user_listener::UserListener;
