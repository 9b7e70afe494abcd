//! Acquires credentials from the configured keytab. `libgssapi` has no safe call for a keytab other than the default
//! one, so this module calls the C library itself.

use std::ffi::{CStr, CString};
use std::ptr;

use libgssapi::credential::Cred;
use libgssapi::error::{Error, MajorFlags};
use libgssapi_sys as c;
use security::KerberosLogin;

use crate::KerberosError;

/// The OID of the principal name type (`GSS_KRB5_NT_PRINCIPAL_NAME`).
const PRINCIPAL_NAME: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01";
/// The OID of the Kerberos 5 mechanism (`gss_mech_krb5`).
const KERBEROS: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";

/// Returns the acceptor credential, which verifies the tickets of clients.
pub(crate) fn to_accept(login: &KerberosLogin) -> Result<Cred, KerberosError> {
    acquire(login, c::GSS_C_ACCEPT, c"keytab", None)
}

/// Returns the initiator credential: this node's tickets. They are cached in memory, and refreshed before they expire.
pub(crate) fn to_initiate(login: &KerberosLogin) -> Result<Cred, KerberosError> {
    let keytab = login.keytab.as_deref().unwrap_or_default();
    let cache = format!("MEMORY:{}:{keytab}", login.principal);
    acquire(login, c::GSS_C_INITIATE, c"client_keytab", Some(cache))
}

fn acquire(login: &KerberosLogin, usage: u32, keytab_key: &CStr, cache: Option<String>) -> Result<Cred, KerberosError> {
    let text = |text: &str| CString::new(text).map_err(|error| KerberosError(error.to_string()));
    let mut store = Vec::new();
    if let Some(path) = &login.keytab {
        store.push((keytab_key, text(path)?));
    }
    if let Some(cache) = cache {
        store.push((c"ccache", text(&cache)?));
    }
    acquire_from(&login.principal, usage, &store).map_err(|error| {
        let keytab = login.keytab.as_deref().unwrap_or("the default keytab");
        KerberosError(format!("{} with {keytab}: {error}", login.principal))
    })
}

/// Calls `gss_acquire_cred_from`.
#[expect(unsafe_code, reason = "libgssapi does not wrap these functions")]
fn acquire_from(principal: &str, usage: u32, store: &[(&CStr, CString)]) -> Result<Cred, Error> {
    let mut elements: Vec<_> = store
        .iter()
        .map(|(key, value)| c::gss_key_value_element_desc { key: key.as_ptr(), value: value.as_ptr() })
        .collect();
    let store = c::gss_key_value_set_desc { count: elements.len() as u32, elements: elements.as_mut_ptr() };
    let mut principal = c::gss_buffer_desc { length: principal.len(), value: principal.as_ptr().cast_mut().cast() };
    let oid = |id: &'static [u8]| c::gss_OID_desc { length: id.len() as u32, elements: id.as_ptr().cast_mut().cast() };
    let (mut name_type, mut mechanism) = (oid(PRINCIPAL_NAME), oid(KERBEROS));
    let mut mechanisms = c::gss_OID_set_desc { count: 1, elements: &raw mut mechanism };
    let (mut name, mut credential, mut minor) = (ptr::null_mut(), ptr::null_mut(), 0);
    let check_status = |major: u32, minor: u32| match major {
        c::GSS_S_COMPLETE => Ok(()),
        major => Err(Error { major: MajorFlags::from_bits_retain(major), minor }),
    };
    // SAFETY: all pointers are null or point to values that live until the end of this function, and the library never
    // writes through the pointers that were cast from `const`. `name` is released exactly once, and the returned `Cred`
    // is the sole owner of `credential`.
    unsafe {
        let major = c::gss_import_name(&raw mut minor, &raw mut principal, &raw mut name_type, &raw mut name);
        check_status(major, minor)?;
        let major = c::gss_acquire_cred_from(
            &raw mut minor,
            name,
            c::_GSS_C_INDEFINITE,
            &raw mut mechanisms,
            usage as c::gss_cred_usage_t,
            &raw const store,
            &raw mut credential,
            ptr::null_mut(),
            ptr::null_mut(),
        );
        let acquired = check_status(major, minor);
        c::gss_release_name(&raw mut minor, &raw mut name);
        acquired?;
        Ok(Cred::from_c(credential))
    }
}
