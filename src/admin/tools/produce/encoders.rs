//! Encodes the keys and values of `ottla produce` with the schemas of subjects.

use std::sync::Once;
use std::time::Duration;

use client::cluster::Cluster;
use client::producer::NewRecord;
use decoding::{Encoder, Stored};

use super::json::JsonLine;
use crate::consume::sides::Side;
use crate::error::ToolError;
use crate::report::note;
use crate::schema::client::{RegistryClient, url};
use crate::schema::version;

/// How long to wait for the registry to say whether a topic has a subject. The answer only decides whether a warning is
/// printed, so it is not worth delaying the records any longer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The options that choose schemas.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("subjects").args(["key_subject", "value_subject"]).multiple(true))]
pub struct SubjectArgs {
    /// Reads values as JSON, and encodes them with the schema of this subject, such as orders-value.
    #[arg(long, value_name = "SUBJECT")]
    value_subject: Option<String>,
    /// The version of --value-subject; the latest by default.
    #[arg(long, value_name = "NUMBER", requires = "value_subject", value_parser = version::number)]
    value_version: Option<i32>,
    /// The Protobuf message type of the values; by default, the first message in the schema.
    #[arg(long, value_name = "NAME", requires = "value_subject")]
    value_message: Option<String>,
    /// Reads keys as JSON, and encodes them with the schema of this subject.
    #[arg(long, value_name = "SUBJECT", requires = "keys")]
    key_subject: Option<String>,
    /// The version of --key-subject; the latest by default.
    #[arg(long, value_name = "NUMBER", requires = "key_subject", value_parser = version::number)]
    key_version: Option<i32>,
    /// The Protobuf message type of the keys; by default, the first message in the schema.
    #[arg(long, value_name = "NAME", requires = "key_subject")]
    key_message: Option<String>,
    /// The schema registry that has the subjects; by default, the cluster's built-in registry.
    #[arg(long, value_name = "URL", requires = "subjects", value_parser = url)]
    schema_registry: Option<String>,
}

impl SubjectArgs {
    pub async fn load(&self, cluster: &Cluster, topic: &str) -> Result<Encoders, ToolError> {
        let registry = RegistryClient::new(self.schema_registry.as_deref(), cluster);
        let mut encoders = Encoders::default();
        for (side, subject, version, message) in [
            (Side::Key, &self.key_subject, self.key_version, &self.key_message),
            (Side::Value, &self.value_subject, self.value_version, &self.value_message),
        ] {
            if let Some(subject) = subject {
                let encoder = registry.encoder(topic, subject, version, message.as_deref()).await?;
                encoders.sides.push((side, encoder, Once::new()));
            }
        }
        if self.value_subject.is_none() {
            let subject = format!("{topic}-value");
            if let Ok(Ok(_)) = host::task::timeout(PROBE_TIMEOUT, registry.version(&subject, None)).await {
                encoders.unused_subject = Some((subject, Once::new()));
            }
        }
        Ok(encoders)
    }
}

/// The encoders for the key and for the value. Each exists only if the user has named a registry subject for it. Each
/// `Once` keeps a warning from being repeated.
#[derive(Debug, Default)]
pub struct Encoders {
    sides: Vec<(Side, Encoder, Once)>,
    /// The topic's subject for values, if it has one although the values are not being encoded.
    unused_subject: Option<(String, Once)>,
}

impl Encoders {
    pub fn is_empty(&self) -> bool {
        self.sides.is_empty()
    }

    pub fn encodes_values(&self) -> bool {
        self.sides.iter().any(|(side, ..)| *side == Side::Value)
    }

    /// Encodes a record with the chosen schemas, and calls `visit` with the result. `json` is the input line, with
    /// `--from-json`. If that line has a `decoded_key` or `decoded_value`, it is encoded instead of the original bytes.
    pub fn encode(
        &self,
        mut record: NewRecord<'_>,
        json: Option<(&JsonLine, &[u8])>,
        visit: impl FnOnce(NewRecord<'_>),
    ) -> Result<(), String> {
        self.warn_if_plain(&record);
        let mut encoded = [None, None];
        for (side, encoder, warning) in &self.sides {
            let (name, stored) = (side.name(), stored(&record, *side));
            let bytes = match (json.and_then(|(json, line)| json.decoded(line, *side)), stored) {
                (Some(decoded), _) => {
                    let bytes = encoder.encode_copy(&decoded, stored);
                    if let (Ok(_), Some(former)) = (&bytes, &decoded.types.name)
                        && !encoder.has_type(former)
                    {
                        warning.call_once(|| {
                            note(format!("warning: a {name} of the type {former} is written as another type"))
                        });
                    }
                    bytes
                }
                (None, Some(stored)) => encoder.encode(stored.bytes),
                (None, None) => continue,
            };
            let may_mean_null = json.is_none() && stored.is_some_and(|stored| stored.bytes == b"null");
            let hint = if may_mean_null { "; --null-marker null sends it as null" } else { "" };
            encoded[*side as usize] =
                Some(bytes.map_err(|error| format!("the {name} cannot be encoded: {error}{hint}"))?);
            // Remove the old schema header, because deserializers would prefer it to the new schema id.
            record.headers.retain(|header| header.key != side.schema_header());
        }
        let [key, value] = encoded.each_ref().map(Option::as_deref);
        visit(NewRecord { key: key.or(record.key), value: value.or(record.value), ..record });
        Ok(())
    }

    fn warn_if_plain(&self, record: &NewRecord<'_>) {
        if let Some((subject, warning)) = &self.unused_subject
            && stored(record, Side::Value).is_some_and(|value| value.split().is_none())
        {
            warning.call_once(|| {
                note(format!(
                    "warning: a value is written without a schema, and deserializers may fail at it: \
                     --value-subject {subject} encodes it"
                ));
            });
        }
    }
}

fn stored<'a>(record: &NewRecord<'a>, side: Side) -> Option<Stored<'a>> {
    let bytes = if side == Side::Key { record.key } else { record.value };
    let header = record.headers.iter().rfind(|header| header.key == side.schema_header());
    Some(Stored { bytes: bytes?, header: header.and_then(|header| header.value) })
}
