//! Logins, credentials and ACLs.

mod acls;
mod delegation_tokens;
mod describe_user_scram_credentials;
mod sasl;
