//! Authentication and authorization logic, without I/O.
//!
//! - [`Authorizer`] uses the ACLs in the metadata to decide whether a client may perform an operation.
//! - [`SaslServer`] evaluates the SASL tokens that a client sends; [`SaslClient`] produces them.
//! - [`scram`] derives the credentials that the metadata log stores.
//! - [`bearer_token`] validates the OAUTHBEARER tokens of clients; [`bearer_login`] handles this node's own tokens.
//! - [`jaas`] parses the login modules in `sasl.jaas.config`, which contain the passwords for PLAIN.
//! - [`SslPrincipalMapper`] maps certificate subjects to user names; [`KerberosShortNamer`] does the same for Kerberos
//!   principals.
//! - [`add_scram`] parses the initial SCRAM users given to `format --add-scram`.
//!
//! The caller supplies random numbers and stored credentials.

pub mod add_scram;
mod authorizer;
pub mod bearer_login;
pub mod bearer_token;
mod delegation_token;
pub mod jaas;
mod kerberos;
mod principal_mapping;
mod sasl;
pub mod scram;

pub use authorizer::{Authorizer, Client, Rule, denial_of_groups};
pub use delegation_token::delegation_token_hmac;
pub use kerberos::{KerberosLogin, KerberosShortNamer};
pub use principal_mapping::SslPrincipalMapper;
pub use sasl::{
    AuthenticatedUser, Credentials, Evaluation, Mechanism, SaslClient, SaslError, SaslServer, bearer_token_in,
};
