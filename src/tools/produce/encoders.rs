//! Encodes the keys and values of `ottla produce` with the schemas of subjects.

use client::cluster::Cluster;
use client::producer::NewRecord;
use decoding::Encoder;

use crate::consume::sides::Side;
use crate::error::ToolError;
use crate::schema::client::{RegistryClient, url};
use crate::schema::version;

/// The options that choose schemas.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("subjects").args(["key_subject", "value_subject"]).multiple(true))]
pub struct SubjectArgs {
    /// Reads values as JSON, and encodes them with the schema of this subject, such as orders-value.
    #[arg(long, value_name = "SUBJECT")]
    value_subject: Option<String>,
    /// The version of that subject; the latest by default.
    #[arg(long, value_name = "NUMBER", requires = "value_subject", value_parser = version::number)]
    value_version: Option<i32>,
    /// The Protobuf message of the values; the schema's first by default.
    #[arg(long, value_name = "NAME", requires = "value_subject")]
    value_message: Option<String>,
    /// Reads keys as JSON, and encodes them with the schema of this subject.
    #[arg(long, value_name = "SUBJECT", requires = "keys")]
    key_subject: Option<String>,
    /// The version of that subject; the latest by default.
    #[arg(long, value_name = "NUMBER", requires = "key_subject", value_parser = version::number)]
    key_version: Option<i32>,
    /// The Protobuf message of the keys; the schema's first by default.
    #[arg(long, value_name = "NAME", requires = "key_subject")]
    key_message: Option<String>,
    /// The registry that has the subjects; the cluster's own by default.
    #[arg(long, value_name = "URL", requires = "subjects", value_parser = url)]
    schema_registry: Option<String>,
}

impl SubjectArgs {
    pub async fn load(&self, cluster: &Cluster, topic: &str) -> Result<Encoders, ToolError> {
        let (registry, mut encoders) = (RegistryClient::new(self.schema_registry.as_deref(), cluster), Vec::new());
        for (side, subject, version, message) in [
            (Side::Key, &self.key_subject, self.key_version, &self.key_message),
            (Side::Value, &self.value_subject, self.value_version, &self.value_message),
        ] {
            if let Some(subject) = subject {
                encoders.push((side, registry.encoder(topic, subject, version, message.as_deref()).await?));
            }
        }
        Ok(Encoders(encoders))
    }
}

/// The encoders of the sides that have a subject.
#[derive(Debug, Default)]
pub struct Encoders(Vec<(Side, Encoder)>);

impl Encoders {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Calls `visit` with the encoded record. If its `json_line` has a decoded key or value, that is what is encoded.
    pub fn encode(
        &self,
        mut record: NewRecord<'_>,
        json_line: Option<&[u8]>,
        visit: impl FnOnce(NewRecord<'_>),
    ) -> Result<(), String> {
        let mut encoded = [None, None];
        for (side, encoder) in &self.0 {
            let name = side.name();
            let decoded =
                json_line.and_then(|line| decoding::member(str::from_utf8(line).ok()?, &format!("decoded_{name}")));
            let stored = if *side == Side::Key { record.key } else { record.value };
            let Some(text) = decoded.as_deref().map(str::as_bytes).or(stored) else { continue };
            let hint =
                if text == b"null" && json_line.is_none() { "; --null-marker null sends it as null" } else { "" };
            let bytes = encoder.encode(text).map_err(|error| format!("the {name} cannot be encoded: {error}{hint}"))?;
            encoded[*side as usize] = Some(bytes);
            // Deserializers would prefer it to the new id.
            record.headers.retain(|header| header.key != side.schema_header());
        }
        let [key, value] = encoded.each_ref().map(Option::as_deref);
        visit(NewRecord { key: key.or(record.key), value: value.or(record.value), ..record });
        Ok(())
    }
}
