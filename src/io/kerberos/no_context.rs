//! A stub that replaces the system's GSSAPI library in builds without the `gssapi` feature.

use security::KerberosLogin;

use crate::KerberosError;

/// An uninhabited type: no security context can be established in this build.
pub(crate) enum Context {}

impl Context {
    pub(crate) fn accept(_: &KerberosLogin) -> Result<Self, KerberosError> {
        Err(KerberosError("this program was built without the gssapi feature".to_owned()))
    }

    pub(crate) fn initiate(login: &KerberosLogin, _host: &str) -> Result<Self, KerberosError> {
        Self::accept(login)
    }

    pub(crate) fn step(&mut self, _: &[u8]) -> Result<Option<Vec<u8>>, KerberosError> {
        match *self {}
    }

    pub(crate) fn is_complete(&self) -> bool {
        match *self {}
    }

    pub(crate) fn wrap(&mut self, _: &[u8]) -> Result<Vec<u8>, KerberosError> {
        match *self {}
    }

    pub(crate) fn unwrap(&mut self, _: &[u8]) -> Result<Vec<u8>, KerberosError> {
        match *self {}
    }

    pub(crate) fn client(&self) -> Result<String, KerberosError> {
        match *self {}
    }
}

/// Returns an empty realm: this build does not read `krb5.conf`.
pub fn default_realm() -> String {
    String::new()
}
