//! Encrypts the secrets among a mirror's client settings. The cipher is AES-256-GCM, and the key is the SHA-256 hash of
//! `ottla.mirror.secret`.
//!
//! The source's address and the other client settings are authenticated together with the secrets. So nobody can change
//! the address to have the secrets sent to another server.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use client::ClientError;
use config::{NodeConfig, Scope, Settings};
use mirroring::Definition;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::digest::{SHA256, digest};
use sorting::Collect as _;

use crate::Result;

const SECRET: &str = "ottla.mirror.secret";
const MIN_SECRET_BYTES: usize = 32;
const PUBLIC: [&str; 5] = [
    "client.id",
    "security.protocol",
    "sasl.mechanism",
    "ssl.truststore.certificates",
    "ssl.keystore.certificate.chain",
];

fn key(node: &NodeConfig) -> Result<LessSafeKey> {
    let secret = node.layers().file.get(SECRET).map(|secret| secret.trim()).filter(|it| it.len() >= MIN_SECRET_BYTES);
    let key = secret.and_then(|it| UnboundKey::new(&AES_256_GCM, digest(&SHA256, it.as_bytes()).as_ref()).ok());
    key.map(LessSafeKey::new).ok_or_else(|| {
        let id = node.node_id;
        ClientError::Invalid(format!("to keep a login, all brokers need the same {SECRET} of {MIN_SECRET_BYTES} or more characters, and broker {id} has none"))
    })
}

fn context(definition: &Definition) -> Aad<Vec<u8>> {
    Aad::from(serde_json::to_vec(&(&definition.settings.source, &definition.client)).unwrap_or_default())
}

fn refuse_files(client: &Settings) -> Result<()> {
    match channels::setting_with_file(client).map_err(ClientError::Invalid)? {
        Some(name) => Err(ClientError::Invalid(format!("{name}: a mirror reads no files on the brokers"))),
        None => Ok(()),
    }
}

/// Stores the settings for TLS and SASL in `definition`, with the secrets encrypted. Refuses settings that would make a
/// broker use its own files.
pub fn seal(node: &NodeConfig, definition: &mut Definition, mut client: Settings) -> Result<()> {
    client.retain(|name, _| {
        name == "client.id" || ["security.protocol", "ssl.", "sasl."].iter().any(|start| name.starts_with(start))
    });
    refuse_files(&client)?;
    let has_sasl = client.get("security.protocol").is_some_and(|it| it.to_uppercase().contains("SASL"));
    if has_sasl && client.get("sasl.mechanism").is_none_or(|it| it.to_uppercase().contains("GSSAPI")) {
        return Err(ClientError::Invalid(
            "sasl.mechanism: a mirror logs in with PLAIN, SCRAM or OAUTHBEARER".to_owned(),
        ));
    }
    let is_public = |name: &str| {
        PUBLIC.contains(&name)
            || (name.starts_with("ssl.") && config::key(Scope::Broker, name).is_some_and(|key| !key.is_sensitive()))
    };
    let (public, secrets): (Settings, Settings) = client.into_iter().partition(|(name, _)| is_public(name));
    definition.client = public;
    if !secrets.is_empty() {
        let (nonce, mut bytes) = (host::random::bytes::<NONCE_LEN>(), serde_json::to_vec(&secrets).unwrap_or_default());
        let sealed =
            key(node)?.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), context(definition), &mut bytes);
        sealed.map_err(|_| ClientError::Invalid("the login cannot be encrypted".to_owned()))?;
        definition.sealed = STANDARD.encode([&nonce[..], &bytes].concat());
    }
    Ok(())
}

/// Returns all client settings, with the secrets decrypted.
pub fn open(node: &NodeConfig, definition: &Definition) -> Result<Settings> {
    if definition.sealed.is_empty() {
        return Ok(definition.client.clone());
    }
    let (key, mut bytes) = (key(node)?, STANDARD.decode(&definition.sealed).unwrap_or_default());
    let secrets = bytes.split_first_chunk_mut().and_then(|(nonce, rest)| {
        let clear = key.open_in_place(Nonce::assume_unique_for_key(*nonce), context(definition), rest).ok()?;
        serde_json::from_slice::<Settings>(clear).ok()
    });
    let other = || {
        ClientError::Invalid(format!("broker {} has another {SECRET} than the login was encrypted with", node.node_id))
    };
    let client = secrets.ok_or_else(other)?.into_iter().chain(definition.client.clone()).collect_map();
    // Check again, because an earlier release may have stored these settings after a weaker check.
    refuse_files(&client)?;
    Ok(client)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(secret: &str) -> NodeConfig {
        NodeConfig::from_settings(
            config::preset::single_node().into_iter().chain([(SECRET.into(), secret.repeat(32))]).collect(),
        )
        .unwrap()
    }

    fn sealed(node: &NodeConfig, client: &str) -> Result<Definition> {
        let (topics, groups, source_cluster_id, sealed) = Default::default();
        let settings = mirroring::Settings {
            source: "a:1".into(),
            topics,
            groups,
            copies_acls: false,
            skips_deleted: false,
            needs_no_schemas: false,
            max_bytes_per_second: None,
            replication_factor: None,
            refresh_ms: 100,
        };
        let mut definition = Definition {
            settings,
            source_cluster_id,
            client: Settings::new(),
            sealed,
            state: mirroring::State::Mirroring,
            copies_acls_without_topic: false,
        };
        seal(node, &mut definition, config::parse_properties(client).unwrap().into_iter().collect())
            .map(|()| definition)
    }

    #[test]
    fn a_login_opens_only_with_its_secret_and_for_its_source() {
        let mut definition =
            sealed(&node("a"), "sasl.jaas.config=hush required;\nssl.keystore.key=hush\nssl.new=hush").unwrap();
        assert!(!definition.to_text().contains("hush"));
        assert_eq!(open(&node("a"), &definition).unwrap()["sasl.jaas.config"], "hush required;");
        assert!(open(&node("b"), &definition).is_err());
        definition.settings.source = "b:1".into();
        assert!(open(&node("a"), &definition).is_err());
    }

    #[test]
    fn only_secrets_need_the_setting_and_files_are_refused() {
        assert!(
            sealed(&node(""), "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.certificates=x").is_ok()
        );
        assert!(sealed(&node(""), "sasl.jaas.config=x required;").unwrap_err().to_string().contains(SECRET));
        for client in [
            "ssl.keystore.location=/k",
            "sasl.oauthbearer.token.endpoint.url=file:/t",
            r#"sasl.jaas.config=x required "ssl.keystore.l\\ocation"="/k";"#,
            r#"sasl.jaas.config=x required "ssl.truststore.l\\157cation"="/k";"#,
            "security.protocol=SASL_SSL",
        ] {
            assert!(sealed(&node("a"), client).is_err(), "{client}");
        }
    }
}
