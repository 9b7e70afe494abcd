//! Fuzzes key stores and trust stores: PEM, PKCS#12, JKS and JCEKS. The first byte selects how the rest is read.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use tls::fuzzing::{is_usable_pem, is_usable_store};

const PASSWORD: &str = "changeit";
const KEY_PASSWORD: &str = "changekey";

pub fn check(data: &[u8]) -> bool {
    let Some((form, data)) = data.split_first() else { return false };
    match form % 5 {
        0 => is_usable_store(data, PASSWORD, PASSWORD),
        1 => is_usable_store(data, PASSWORD, KEY_PASSWORD),
        2 => is_usable_store(&with_java_checksum(data), PASSWORD, KEY_PASSWORD),
        3 => is_usable_pem(&String::from_utf8_lossy(data), KEY_PASSWORD),
        _ => is_usable_pem(&as_pem(data), KEY_PASSWORD),
    }
}

/// Appends the checksum of a JKS or JCEKS file, so that the code behind it is reached.
fn with_java_checksum(content: &[u8]) -> Vec<u8> {
    let password: Vec<u8> = PASSWORD.encode_utf16().flat_map(u16::to_be_bytes).collect();
    let checksum = digest(&SHA1_FOR_LEGACY_USE_ONLY, &[&password[..], b"Mighty Aphrodite", content].concat());
    [content, checksum.as_ref()].concat()
}

/// Encodes parts as PEM blocks, so that the fuzzer changes their DER. The first byte of a part selects its label.
fn as_pem(data: &[u8]) -> String {
    let mut text = String::new();
    for (kind, content) in super::parts(data).into_iter().filter_map(<[u8]>::split_first) {
        let label = ["CERTIFICATE", "PRIVATE KEY", "ENCRYPTED PRIVATE KEY"][usize::from(kind % 3)];
        text += &format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64.encode(content));
    }
    text
}
