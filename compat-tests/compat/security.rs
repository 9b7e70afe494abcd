//! Checks of encryption, logins and access rights.

pub mod company_login;
pub mod kerberos;
pub mod node_logins;
pub mod secure_cluster;
pub mod tokens;

use super::{Entry, Options, Tier, harness};
