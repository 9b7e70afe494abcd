//! One key of a JWKS (RFC 7517, RFC 7518), and the signed tokens that it verifies (RFC 7515).

use ring::hmac;
use security::bearer_token::{Claims, decode, decode_bytes};
use serde_json::Value;
use tls::signatures::{Algorithm, Curve, Hash, PublicKey};

/// A token whose signature has not been verified.
pub(super) struct SignedToken<'a> {
    algorithm: String,
    pub(super) key_id: Option<String>,
    /// The header and the claims, as they were sent.
    signed: &'a str,
    claims: &'a str,
    signature: Vec<u8>,
}

/// A key for signatures.
pub(super) struct WebKey {
    id: Option<String>,
    algorithm: Option<String>,
    material: Material,
}

enum Material {
    Secret(Vec<u8>),
    Public(PublicKey),
}

impl<'a> SignedToken<'a> {
    pub(super) fn parse(token: &'a str) -> Result<Self, &'static str> {
        const MALFORMED: &str = "the token is malformed";
        let (signed, signature) = token.rsplit_once('.').ok_or(MALFORMED)?;
        let (header, claims) = signed.split_once('.').ok_or(MALFORMED)?;
        let header = decode(header).ok_or(MALFORMED)?;
        if header.contains_key("crit") {
            return Err("the token's header has critical parameters, which are not supported");
        }
        let text = |name: &str| match header.get(name) {
            None | Some(Value::Null) => Ok(None),
            Some(value) => value.as_str().map(|text| Some(text.to_owned())).ok_or(MALFORMED),
        };
        let (algorithm, key_id) = (text("alg")?.ok_or(MALFORMED)?, text("kid")?);
        Ok(Self { algorithm, key_id, signed, claims, signature: decode_bytes(signature).ok_or(MALFORMED)? })
    }

    /// Returns the claims if one of these keys has signed the token.
    pub(super) fn verify<'k>(&self, mut keys: impl Iterator<Item = &'k WebKey>) -> Result<Claims, String> {
        match keys.any(|key| key.has_signed(self)) {
            true => decode(self.claims).ok_or_else(|| "the claims are malformed".to_owned()),
            false => Err("the signature is not valid".to_owned()),
        }
    }
}

impl WebKey {
    /// Reads a key. Returns `None` for one that is not meant for signatures.
    pub(super) fn parse(key: &Value) -> Result<Option<Self>, &'static str> {
        let text = |name: &str| key.get(name).and_then(Value::as_str);
        let operations = key.get("key_ops").and_then(Value::as_array);
        let is_for_signatures = |operation: &Value| operation == "verify" || operation == "sign";
        if text("use").is_some_and(|it| it != "sig") || operations.is_some_and(|all| !all.iter().any(is_for_signatures))
        {
            return Ok(None);
        }
        // Like Apache Kafka, accept padding and the standard alphabet.
        let bytes = |name: &str| {
            let value = text(name).and_then(|value| decode_bytes(&value.replace('+', "-").replace('/', "_")));
            value.filter(|bytes| !bytes.is_empty()).ok_or("a parameter is missing, or is not in base64")
        };
        let ec = |curve| PublicKey::ec(curve, &bytes("x")?, &bytes("y")?).map(Material::Public);
        let material = match (text("kty"), text("crv")) {
            (Some("RSA"), _) => Material::Public(PublicKey::rsa(&bytes("n")?, &bytes("e")?)?),
            (Some("EC"), Some("P-256")) => ec(Curve::P256)?,
            (Some("EC"), Some("P-384")) => ec(Curve::P384)?,
            (Some("EC"), Some("P-521")) => ec(Curve::P521)?,
            (Some("OKP"), Some("Ed25519")) => Material::Public(PublicKey::ed25519(&bytes("x")?)),
            (Some("oct"), _) => Material::Secret(bytes("k")?),
            _ => return Err("its type or its curve is not supported"),
        };
        // Ignore an algorithm name that is not registered. Some servers send names of their own, such as `RSA`.
        let algorithm = text("alg").filter(|name| is_registered(name)).map(str::to_owned);
        Ok(Some(Self { id: text("kid").map(str::to_owned), algorithm, material }))
    }

    /// Returns true if the token's header fits this key.
    pub(super) fn may_have_signed(&self, token: &SignedToken<'_>) -> bool {
        (token.key_id.is_none() || self.id == token.key_id)
            && self.algorithm.as_ref().is_none_or(|algorithm| *algorithm == token.algorithm)
    }

    /// Returns true if this key has signed the token. The client chooses the algorithm, so only algorithms for this
    /// kind of key are accepted. Otherwise a client could use a public key as an HMAC secret.
    fn has_signed(&self, token: &SignedToken<'_>) -> bool {
        let (message, signature) = (token.signed.as_bytes(), &token.signature);
        match &self.material {
            Material::Secret(secret) => mac_algorithm(&token.algorithm)
                // A secret that is shorter than the hash could be guessed (RFC 7518).
                .filter(|algorithm| secret.len() >= algorithm.digest_algorithm().output_len())
                .is_some_and(|algorithm| hmac::verify(&hmac::Key::new(algorithm, secret), message, signature).is_ok()),
            Material::Public(key) => public_algorithm(&token.algorithm)
                .is_some_and(|algorithm| key.has_signed(algorithm, message, signature)),
        }
    }
}

/// Returns true for the algorithms of RFC 7518, for signatures and for encryption.
fn is_registered(name: &str) -> bool {
    const ENCRYPTION: [&str; 8] = ["RSA1_5", "RSA-OAEP", "ECDH-ES", "A128", "A192", "A256", "PBES2", "dir"];
    mac_algorithm(name).is_some()
        || public_algorithm(name).is_some()
        || ENCRYPTION.iter().any(|family| name.starts_with(family))
}

fn mac_algorithm(name: &str) -> Option<hmac::Algorithm> {
    match name {
        "HS256" => Some(hmac::HMAC_SHA256),
        "HS384" => Some(hmac::HMAC_SHA384),
        "HS512" => Some(hmac::HMAC_SHA512),
        _ => None,
    }
}

fn public_algorithm(name: &str) -> Option<Algorithm> {
    Some(match name {
        "RS256" => Algorithm::RsaPkcs1(Hash::Sha256),
        "RS384" => Algorithm::RsaPkcs1(Hash::Sha384),
        "RS512" => Algorithm::RsaPkcs1(Hash::Sha512),
        "PS256" => Hash::Sha256.with_pss(),
        "PS384" => Hash::Sha384.with_pss(),
        "PS512" => Hash::Sha512.with_pss(),
        "ES256" => Algorithm::EcdsaFixed(Curve::P256),
        "ES384" => Algorithm::EcdsaFixed(Curve::P384),
        "ES512" => Algorithm::EcdsaFixed(Curve::P521),
        "EdDSA" => Algorithm::Ed25519,
        _ => return None,
    })
}
