//! Turns a client's stores into PEM values, for a machine that does not have their files.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use config::Settings;

use crate::TlsError;
use crate::own_keys::KeyEntry;
use crate::settings::SslSettings;

struct Client<'a>(&'a Settings);

impl SslSettings for Client<'_> {
    fn owner(&self) -> String {
        "TLS".to_owned()
    }

    fn text(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    fn list(&self, _: &str) -> Vec<&str> {
        Vec::new()
    }
}

/// Replaces the key store and trust store of a client's settings with PEM values. The private key is not encrypted.
///
/// # Errors
/// A store cannot be read, or has several private keys.
pub fn inline_stores(client: &mut Settings) -> Result<(), TlsError> {
    let (trusted, own) = (super::trusted(&Client(client))?, super::read_keys(&Client(client), only_key)?);
    client.retain(|key, _| !["ssl.keystore.", "ssl.truststore.", "ssl.key."].iter().any(|it| key.starts_with(it)));
    let mut set = |key: &str, value: String| client.insert(key.to_owned(), value);
    if let Some(trusted) = trusted {
        set("ssl.truststore.type", "PEM".to_owned());
        set("ssl.truststore.certificates", pem("CERTIFICATE", &trusted));
    }
    if let Some(KeyEntry { key, chain }) = own {
        set("ssl.keystore.type", "PEM".to_owned());
        set("ssl.keystore.key", pem("PRIVATE KEY", &[key]));
        set("ssl.keystore.certificate.chain", pem("CERTIFICATE", &chain));
    }
    Ok(())
}

fn only_key(entries: Vec<Result<KeyEntry, String>>) -> Result<(KeyEntry, Vec<String>), String> {
    match <[_; 1]>::try_from(entries) {
        Ok([entry]) => Ok((entry?, Vec::new())),
        Err(entries) => Err(format!("there are {} private keys instead of one", entries.len())),
    }
}

fn pem(label: &str, blocks: &[impl AsRef<[u8]>]) -> String {
    let block = |content| format!("-----BEGIN {label}----- {} -----END {label}-----", BASE64.encode(content));
    blocks.iter().map(block).collect::<Vec<_>>().join(" ")
}
