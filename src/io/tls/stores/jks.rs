//! Java's own key store formats, JKS and JCEKS (`JavaKeyStore`, `JceKeyStore`, `KeyProtector`).

use bytes::Buf;
use sha1::{Digest, Sha1};

const JKS: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const JCEKS: [u8; 4] = [0xce; 4];
/// A fixed string that JKS puts between the password and the content when it computes the integrity hash.
const WHITENER: &[u8] = b"Mighty Aphrodite";
/// Length of a SHA-1 hash and of the salt.
const HASH: usize = 20;

/// The content of a key store.
#[derive(Debug, Default)]
pub(crate) struct Entries {
    /// Private keys, still encrypted, with their certificate chains.
    pub(crate) keys: Vec<(Vec<u8>, Vec<Vec<u8>>)>,
    pub(crate) trusted: Vec<Vec<u8>>,
}

/// Returns true if a file has one of the two formats.
pub(crate) fn is_java_store(file: &[u8]) -> bool {
    file.starts_with(&JKS) || file.starts_with(&JCEKS)
}

/// Parses a key store, and checks its integrity if a password is given.
pub(crate) fn parse(file: &[u8], password: Option<&str>) -> Result<Entries, &'static str> {
    let (content, hash) = file.split_last_chunk::<HASH>().ok_or("it is truncated")?;
    if let Some(password) = password
        && Sha1::digest([&java_chars(password), WHITENER, content].concat())[..] != hash[..]
    {
        return Err(super::WRONG_PASSWORD);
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
                let key = sized(rest)?;
                let mut chain = Vec::new();
                for _ in 0..rest.try_get_u32().ok()? {
                    chain.push(certificate(rest, version)?);
                }
                entries.keys.push((key, chain));
            }
            2 => entries.trusted.push(certificate(rest, version)?),
            3 => {
                let _stream_header = rest.try_get_u32().ok()?;
                skip_sealed_object(rest, 0)?;
            }
            _ => return None,
        }
    }
    Some(entries)
}

/// Skips a secret key of a JCEKS file, or a part of one. The entry has no length field, so it must be parsed: it is a
/// `SealedObject` in Java's serialization format, with two byte arrays and two strings.
fn skip_sealed_object(rest: &mut &[u8], depth: u8) -> Option<()> {
    const NULL: u8 = 0x70;
    const REFERENCE: u8 = 0x71;
    const CLASS: u8 = 0x72;
    const OBJECT: u8 = 0x73;
    const STRING: u8 = 0x74;
    const ARRAY: u8 = 0x75;
    let inner = |rest: &mut &[u8]| if depth < 8 { skip_sealed_object(rest, depth + 1) } else { None };
    match rest.try_get_u8().ok()? {
        NULL => Some(()),
        REFERENCE => take(rest, 4).map(drop),
        STRING => text(rest).map(drop),
        ARRAY => inner(rest).and_then(|()| sized(rest)).map(drop),
        // Its class, and four fields.
        OBJECT => (0..5).try_for_each(|_| inner(rest)),
        CLASS => {
            let (_name, _version_and_flags) = (text(rest)?, take(rest, 9)?);
            for _ in 0..rest.try_get_u16().ok()? {
                let (_kind, _name, ()) = (take(rest, 1)?, text(rest)?, inner(rest)?);
            }
            let _end_of_annotations = take(rest, 1)?;
            // Its superclass.
            inner(rest)
        }
        _ => None,
    }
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

/// Decrypts a key with Sun's proprietary algorithm. Returns `None` if the password is wrong.
pub(crate) fn decrypt(protected: &[u8], password: &str) -> Option<Vec<u8>> {
    let (salt, rest) = protected.split_first_chunk::<HASH>()?;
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
