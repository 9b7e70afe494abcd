//! GSSAPI security contexts, implemented by MIT's C library.

use libgssapi::context::{ClientCtx, CtxFlags, SecurityContext, ServerCtx};
use libgssapi::error::Error;
use libgssapi::name::Name;
use libgssapi::oid::{GSS_MECH_KRB5, GSS_NT_HOSTBASED_SERVICE, GSS_NT_KRB5_PRINCIPAL};
use security::KerberosLogin;

use crate::{KerberosError, credential};

/// The security context of the server or of the client.
pub(crate) enum Context {
    Server(ServerCtx),
    Client(ClientCtx),
}

impl Context {
    /// Returns a server context. It accepts clients that present a ticket for this node's principal.
    pub(crate) fn accept(login: &KerberosLogin) -> Result<Self, KerberosError> {
        Ok(Self::Server(ServerCtx::new(Some(credential::to_accept(login)?))))
    }

    /// Returns a context that authenticates to the node at `host`.
    pub(crate) fn initiate(login: &KerberosLogin, host: &str) -> Result<Self, KerberosError> {
        let service = format!("{}@{host}", login.service);
        let target = Name::new(service.as_bytes(), Some(GSS_NT_HOSTBASED_SERVICE))?;
        let credential = credential::to_initiate(login)?;
        let flags = CtxFlags::GSS_C_MUTUAL_FLAG;
        Ok(Self::Client(ClientCtx::new(Some(credential), target, flags, Some(GSS_MECH_KRB5))))
    }

    /// Processes a token from the peer, and returns the token to send back, if any.
    pub(crate) fn step(&mut self, token: &[u8]) -> Result<Option<Vec<u8>>, KerberosError> {
        let next = match self {
            Self::Server(context) => context.step(token, None)?,
            Self::Client(context) => context.step((!token.is_empty()).then_some(token), None)?,
        };
        Ok(next.map(|token| token.to_vec()))
    }

    pub(crate) fn is_complete(&self) -> bool {
        match self {
            Self::Server(context) => context.is_complete(),
            Self::Client(context) => context.is_complete(),
        }
    }

    /// Wraps a message with integrity protection.
    pub(crate) fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, KerberosError> {
        let wrapped = match self {
            Self::Server(context) => context.wrap(false, message)?,
            Self::Client(context) => context.wrap(false, message)?,
        };
        Ok(wrapped.to_vec())
    }

    /// Verifies and unwraps a message from the peer.
    pub(crate) fn unwrap(&mut self, message: &[u8]) -> Result<Vec<u8>, KerberosError> {
        let message = match self {
            Self::Server(context) => context.unwrap(message)?,
            Self::Client(context) => context.unwrap(message)?,
        };
        Ok(message.to_vec())
    }

    /// Returns the principal of the client.
    pub(crate) fn client(&self) -> Result<String, KerberosError> {
        let name = match self {
            Self::Server(context) => context.source_name()?,
            Self::Client(context) => context.source_name()?,
        };
        Ok(String::from_utf8_lossy(&name.display_name()?).into_owned())
    }
}

/// Returns the default realm from `krb5.conf`; empty if there is none.
pub fn default_realm() -> String {
    let name = || {
        // Canonicalizing a name that has no realm appends the default realm.
        let name = Name::new(b"x", Some(GSS_NT_KRB5_PRINCIPAL))?.canonicalize(Some(GSS_MECH_KRB5))?;
        Ok::<_, Error>(String::from_utf8_lossy(&name.display_name()?).into_owned())
    };
    name().ok().and_then(|name| Some(name.split_once('@')?.1.to_owned())).unwrap_or_default()
}

impl From<Error> for KerberosError {
    fn from(error: Error) -> Self {
        Self(error.to_string())
    }
}
