//! Decrypts a private key (`EncryptedPrivateKeyInfo`), with any scheme of Java's or with PBES2.
//!
//! Java's older schemes are weak. We accept them anyway, because they are no worse than a key without encryption.

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, InnerIvInit, KeyInit, StreamCipher};
use des::{Des, TdesEde3};
use md5::Md5;
use pkcs8::der::Decode;
use pkcs8::der::asn1::{AnyRef, OctetStringRef};
use pkcs8::pkcs5::pbes2::Kdf;
use pkcs8::spki::AlgorithmIdentifierRef;
use pkcs8::{EncryptedPrivateKeyInfoRef, PrivateKeyInfoRef};
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use pkcs12::pbe_params::Pkcs12PbeParams;
use rc2::Rc2;
use rc4::Rc4;
use sha1::{Digest, Sha1};

use super::jks;
use crate::x509::items;

const MALFORMED: &str = "the encrypted private key is malformed";
/// Java's limit for the number of rounds.
const MAX_ITERATIONS: i32 = 5_000_000;
/// The memory limit for scrypt. It is twice the memory that OWASP's recommended parameters need. The limit applies to
/// the sum over all of scrypt's parallel runs (the parameter `p`), so it also bounds the time.
const MAX_SCRYPT_BYTES: u128 = 256 << 20;

/// Returns the key in PKCS#8 format, or why it cannot be decrypted.
pub(super) fn decrypt(encrypted: &[u8], password: &str) -> Result<Vec<u8>, String> {
    let [scheme, data] = items::<AnyRef<'_>, 2>(encrypted).ok_or(MALFORMED)?;
    let scheme: AlgorithmIdentifierRef<'_> = scheme.decode_as().map_err(|_| MALFORMED)?;
    let data = data.decode_as::<&OctetStringRef>().map_err(|_| MALFORMED)?.as_bytes();
    let derivation = || Derivation::new(scheme, password).ok_or(MALFORMED);
    let key = match scheme.oid.to_string().as_str() {
        "1.2.840.113549.1.5.13" => {
            let info = EncryptedPrivateKeyInfoRef::from_der(encrypted);
            let info = info.map_err(|error| format!("the encryption of the private key is not supported: {error}"))?;
            if !info.encryption_algorithm.pbes2().is_some_and(|scheme| is_affordable(&scheme.kdf)) {
                return Err("the cost of decrypting the private key is out of range".to_owned());
            }
            info.decrypt(password).ok().map(|key| key.as_bytes().to_vec())
        }
        "1.2.840.113549.1.5.3" => derivation()?.md5_and_des(data),
        "1.2.840.113549.1.12.1.1" => derivation()?.sha1_and_rc4(16, data),
        "1.2.840.113549.1.12.1.2" => derivation()?.sha1_and_rc4(5, data),
        "1.2.840.113549.1.12.1.3" => derivation()?.sha1_and::<TdesEde3>(24, data),
        "1.2.840.113549.1.12.1.5" => derivation()?.sha1_and::<Rc2>(16, data),
        "1.2.840.113549.1.12.1.6" => derivation()?.sha1_and::<Rc2>(5, data),
        "1.3.6.1.4.1.42.2.17.1.1" => jks::decrypt(data, password),
        "1.3.6.1.4.1.42.2.19.1" => derivation()?.md5_and_triple_des(data),
        other => return Err(format!("the private key is encrypted with the scheme {other}, which is not supported")),
    };
    // Most schemes have no checksum, so a wrong password may only be noticed because the result is not a valid key.
    let key = key.filter(|key| PrivateKeyInfoRef::from_der(key).is_ok());
    key.ok_or_else(|| "the password of the private key is incorrect".to_owned())
}

/// Returns true if a key derivation takes bounded time and memory. The limit is needed because a client can send an
/// encrypted key in a dynamic configuration.
fn is_affordable(derivation: &Kdf) -> bool {
    match derivation {
        Kdf::Pbkdf2(pbkdf2) => (1..=MAX_ITERATIONS.unsigned_abs()).contains(&pbkdf2.iteration_count),
        Kdf::Scrypt(scrypt) => {
            let blocks = u128::from(scrypt.block_size) * u128::from(scrypt.parallelization);
            (1..=MAX_SCRYPT_BYTES).contains(&(128 * u128::from(scrypt.cost_parameter) * blocks))
        }
        _ => false,
    }
}

/// What the key of a cipher is derived from.
struct Derivation<'a> {
    password: &'a str,
    salt: Vec<u8>,
    iterations: i32,
}

impl<'a> Derivation<'a> {
    fn new(scheme: AlgorithmIdentifierRef<'_>, password: &'a str) -> Option<Self> {
        let Pkcs12PbeParams { salt, iterations } = scheme.parameters?.decode_as().ok()?;
        (1..=MAX_ITERATIONS).contains(&iterations).then(|| Self {
            password,
            salt: salt.as_bytes().to_vec(),
            iterations,
        })
    }

    /// RFC 7292, appendix B.
    fn pkcs12(&self, purpose: Pkcs12KeyType, len: usize) -> Option<Vec<u8>> {
        derive_key_utf8::<Sha1>(self.password, &self.salt, purpose, self.iterations, len).ok()
    }

    fn sha1_and<C: BlockCipherDecrypt + KeyInit>(&self, key_len: usize, data: &[u8]) -> Option<Vec<u8>> {
        cbc::<C>(&self.pkcs12(Pkcs12KeyType::EncryptionKey, key_len)?, &self.pkcs12(Pkcs12KeyType::Iv, 8)?, data)
    }

    fn sha1_and_rc4(&self, key_len: usize, data: &[u8]) -> Option<Vec<u8>> {
        let mut plain = data.to_vec();
        Rc4::new_from_slice(&self.pkcs12(Pkcs12KeyType::EncryptionKey, key_len)?).ok()?.apply_keystream(&mut plain);
        Some(plain)
    }

    /// PBES1 of RFC 8018.
    fn md5_and_des(&self, data: &[u8]) -> Option<Vec<u8>> {
        let start = [self.password.as_bytes(), &self.salt].concat();
        let derived = (0..self.iterations).fold(start, |last, _| Md5::digest(last).to_vec());
        cbc::<Des>(&derived[..8], &derived[8..], data)
    }

    /// The scheme of JCEKS files (`PBEWithMD5AndTripleDES`): each half of the salt yields half of key and IV.
    fn md5_and_triple_des(&self, data: &[u8]) -> Option<Vec<u8>> {
        let mut salt = <[u8; 8]>::try_from(&self.salt[..]).ok()?;
        if salt[..4] == salt[4..] {
            salt[..4].reverse();
        }
        let round = |last: Vec<u8>, _| Md5::new().chain_update(last).chain_update(self.password).finalize().to_vec();
        let derived: Vec<u8> =
            salt.chunks(4).flat_map(|half| (0..self.iterations).fold(half.to_vec(), round)).collect();
        cbc::<TdesEde3>(&derived[..24], &derived[24..], data)
    }
}

fn cbc<C: BlockCipherDecrypt + KeyInit>(key: &[u8], iv: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    let mode = cbc::Decryptor::inner_iv_slice_init(C::new_from_slice(key).ok()?, iv).ok()?;
    mode.decrypt_padded_vec::<Pkcs7>(data).ok()
}

#[cfg(test)]
mod tests {
    use pkcs8::der::Encode;
    use pkcs8::pkcs5::EncryptionScheme;

    use super::*;
    use crate::stores::pem;

    #[test]
    fn a_key_cannot_ask_for_any_time_or_memory() {
        let keys = pem::blocks(include_str!("../testdata/forms/encrypted-keys.txt")).unwrap();
        let [.., (_, with_pbkdf2), (_, with_scrypt)] = &keys[..] else { panic!("there are too few keys") };
        for (key, cost) in [(with_pbkdf2, 5_000_001), (with_scrypt, 0), (with_scrypt, 1 << 19), (with_scrypt, 1 << 40)]
        {
            let mut info = EncryptedPrivateKeyInfoRef::from_der(key).unwrap();
            let EncryptionScheme::Pbes2(scheme) = &mut info.encryption_algorithm else { panic!("it is not PBES2") };
            match &mut scheme.kdf {
                Kdf::Pbkdf2(pbkdf2) => pbkdf2.iteration_count = u32::try_from(cost).unwrap(),
                Kdf::Scrypt(scrypt) => scrypt.cost_parameter = cost,
                other => panic!("{other:?}"),
            }
            let error = decrypt(&info.to_der().unwrap(), "changekey").unwrap_err();
            assert!(error.contains("out of range"), "{cost}: {error}");
        }
    }
}
