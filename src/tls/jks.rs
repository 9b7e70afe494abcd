//! Java's own key store format, JKS (`sun.security.provider.JavaKeyStore`, `KeyProtector`).

use bytes::Buf;
use pkcs8::der::asn1::{AnyRef, OctetStringRef};
use pkcs8::der::{Decode, Reader, SliceReader};
use sha1::{Digest, Sha1};

pub(crate) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
/// A fixed string that JKS puts between the password and the content when it computes the integrity hash.
const WHITENER: &[u8] = b"Mighty Aphrodite";
/// Length of a SHA-1 hash and of the salt.
const HASH: usize = 20;

/// The content of a key store.
#[derive(Debug, Default)]
pub(crate) struct Entries {
    /// Private keys, still encrypted, with their certificate chains.
    pub(crate) keys: Vec<(EncryptedKey, Vec<Vec<u8>>)>,
    pub(crate) trusted: Vec<Vec<u8>>,
}

/// A private key encrypted with Sun's proprietary algorithm.
#[derive(Debug)]
pub(crate) struct EncryptedKey(Vec<u8>);

/// Parses a key store, and checks its integrity if a password is given.
pub(crate) fn parse(file: &[u8], password: Option<&str>) -> Result<Entries, &'static str> {
    let (content, hash) = file.split_last_chunk::<HASH>().ok_or("it is truncated")?;
    if let Some(password) = password
        && Sha1::digest([&java_chars(password), WHITENER, content].concat())[..] != hash[..]
    {
        return Err("it was tampered with, or the password is incorrect");
    }
    entries(content).ok_or("it is malformed")
}

fn entries(mut content: &[u8]) -> Option<Entries> {
    let rest = &mut content;
    let mut entries = Entries::default();
    let (_magic, version) = (rest.try_get_u32().ok()?, rest.try_get_u32().ok()?);
    for _ in 0..rest.try_get_u32().ok()? {
        let tag = rest.try_get_u32().ok()?;
        let _alias = text(rest)?;
        let _created = rest.try_get_u64().ok()?;
        match tag {
            1 => {
                let key = EncryptedKey(sized(rest)?);
                let mut chain = Vec::new();
                for _ in 0..rest.try_get_u32().ok()? {
                    chain.push(certificate(rest, version)?);
                }
                entries.keys.push((key, chain));
            }
            2 => entries.trusted.push(certificate(rest, version)?),
            _ => return None,
        }
    }
    Some(entries)
}

fn certificate(rest: &mut &[u8], version: u32) -> Option<Vec<u8>> {
    if version >= 2 {
        let _type = text(rest)?;
    }
    sized(rest)
}

fn text(rest: &mut &[u8]) -> Option<Vec<u8>> {
    let len = rest.try_get_u16().ok()?;
    take(rest, len.into())
}

fn sized(rest: &mut &[u8]) -> Option<Vec<u8>> {
    let len = rest.try_get_u32().ok()?;
    take(rest, usize::try_from(len).ok()?)
}

fn take(rest: &mut &[u8], len: usize) -> Option<Vec<u8>> {
    let (taken, after) = rest.split_at_checked(len)?;
    *rest = after;
    Some(taken.to_vec())
}

/// Encodes a password as UTF-16BE, as JKS does before hashing it.
fn java_chars(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

impl EncryptedKey {
    /// Decrypts the key to PKCS#8. Returns `None` if the password is wrong.
    pub(crate) fn decrypt(&self, password: &str) -> Option<Vec<u8>> {
        let mut reader = SliceReader::new(&self.0).ok()?;
        let protected = reader.sequence(|info| {
            AnyRef::decode(info)?;
            <&OctetStringRef>::decode(info)
        });
        let protected: pkcs8::der::Result<&OctetStringRef> = protected;
        let (salt, rest) = protected.ok()?.as_bytes().split_first_chunk::<HASH>()?;
        let (encrypted, hash) = rest.split_last_chunk::<HASH>()?;
        let password = java_chars(password);
        let mut key = Vec::with_capacity(encrypted.len());
        let mut block = salt.to_vec();
        for part in encrypted.chunks(HASH) {
            block = Sha1::digest([&password[..], &block].concat()).to_vec();
            key.extend(part.iter().zip(&block).map(|(one, other)| one ^ other));
        }
        (Sha1::digest([&password[..], &key].concat())[..] == hash[..]).then_some(key)
    }
}
