//! SCRAM credentials and the functions of RFC 5802 (`ScramFormatter`, `ScramMechanism`).

use std::fmt;

use bytes::Bytes;
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256, Sha512};

/// The minimum iteration count of a credential.
pub const MIN_ITERATIONS: i32 = 4_096;
/// The maximum iteration count of a credential. It bounds the work that a client must do to log in.
pub const MAX_ITERATIONS: i32 = 16_384;

/// A SCRAM mechanism. The discriminant is its id in requests and records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(i8)]
pub enum ScramMechanism {
    /// SCRAM-SHA-256.
    Sha256 = 1,
    /// SCRAM-SHA-512.
    Sha512 = 2,
}

/// The stored form of a password. It is enough to verify a client, but not to log in as that client.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    /// The salt.
    pub salt: Bytes,
    /// The hash of the RFC's `ClientKey`. The server uses it to verify the client's proof.
    pub stored_key: Bytes,
    /// The RFC's `ServerKey`. The server uses it to prove that it has the credential.
    pub server_key: Bytes,
    /// The number of iterations that the password was hashed with.
    pub iterations: i32,
}

/// A salted password hash. It is enough to log in, so it is as sensitive as the password.
#[derive(Clone, PartialEq, Eq)]
pub struct SaltedPassword(pub Bytes);

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ScramCredential([hidden])")
    }
}

impl fmt::Debug for SaltedPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SaltedPassword([hidden])")
    }
}

impl ScramMechanism {
    /// All mechanisms.
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// Returns the mechanism with this id.
    pub fn from_id(id: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| *mechanism as i8 == id)
    }

    /// Returns the SASL mechanism name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// Hashes a password (`Hi` in the RFC).
    pub fn salted_password(self, password: &str, salt: &[u8], iterations: i32) -> SaltedPassword {
        let rounds = iterations.max(1).unsigned_abs();
        let (mut sha256, mut sha512) = ([0; 32], [0; 64]);
        SaltedPassword(match self {
            Self::Sha256 => {
                pbkdf2::pbkdf2_hmac::<Sha256>(password.as_bytes(), salt, rounds, &mut sha256);
                Bytes::copy_from_slice(&sha256)
            }
            Self::Sha512 => {
                pbkdf2::pbkdf2_hmac::<Sha512>(password.as_bytes(), salt, rounds, &mut sha512);
                Bytes::copy_from_slice(&sha512)
            }
        })
    }

    /// Returns the credential of a salted password.
    pub fn credential(self, salt: Bytes, password: &SaltedPassword, iterations: i32) -> ScramCredential {
        let stored_key = self.hash(&self.client_key(password)).into();
        ScramCredential { salt, stored_key, server_key: self.hmac(&password.0, b"Server Key").into(), iterations }
    }

    pub(crate) fn client_key(self, password: &SaltedPassword) -> Vec<u8> {
        self.hmac(&password.0, b"Client Key")
    }

    pub(crate) fn hash(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Self::Sha256 => Sha256::digest(bytes).to_vec(),
            Self::Sha512 => Sha512::digest(bytes).to_vec(),
        }
    }

    pub(crate) fn hmac(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        match self {
            Self::Sha256 => hmac::<Hmac<Sha256>>(key, message),
            Self::Sha512 => hmac::<Hmac<Sha512>>(key, message),
        }
    }
}

fn hmac<M: Mac + KeyInit>(key: &[u8], message: &[u8]) -> Vec<u8> {
    // Cannot fail: HMAC accepts keys of any length.
    let Ok(mac) = M::new_from_slice(key) else { return Vec::new() };
    mac.chain_update(message).finalize().into_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// The expected values come from `ScramFormatter` in Apache Kafka 4.3.1.
    #[test]
    fn credentials_match_apache_kafka() {
        let salt = Bytes::from_static(b"salt");
        let password = ScramMechanism::Sha256.salted_password("secret", &salt, 4_096);
        let credential = ScramMechanism::Sha256.credential(salt.clone(), &password, 4_096);
        assert_eq!(hex(&credential.stored_key), "6603819d3ddee26eae83445a5808d3fb06db5b28f2838b51495b39611ae57248");
        assert_eq!(hex(&credential.server_key), "6881221b2d1b5793dad70d7f024ea6b3c4d9a2a0f32a99debd91a92ec1596de9");
        let password = ScramMechanism::Sha512.salted_password("secret", &salt, 8_192);
        let credential = ScramMechanism::Sha512.credential(salt, &password, 8_192);
        assert_eq!(
            hex(&credential.stored_key),
            "5ffd8ae041756cf0ec2ee8a1f44af4c5fb00c4a52b9840378d88f0f243ccae04237436b07201a43cbadbf5156e50d9eb71790787d0de255439a48158114d13cd"
        );
        assert_eq!(format!("{credential:?} {password:?}"), "ScramCredential([hidden]) SaltedPassword([hidden])");
    }
}
