//! Encodes the keys and values of `ottla produce` with the schemas of subjects. A copy without a subject keeps its bytes,
//! and so its schema id, which must mean the same in the target's registry.

use std::sync::Once;
use std::time::Duration;

use client::cluster::Cluster;
use client::producer::NewRecord;
use decoding::{
    Decoded, Decoder, Detail, EncodeError, Encoder, MAX_DECODED_BYTES, SchemaError, SchemaRegistry, Stored, Undecoded,
};

use super::json::JsonLine;
use crate::frame::error::ToolError;
use crate::frame::report::note;
use crate::frame::sides::Side;
use crate::queries::schema::client::{RegistryClient, url};
use crate::queries::schema::version;

/// How long to wait for the registry to say whether a topic has a subject. The answer only decides whether a warning is
/// printed, so it is not worth delaying the records any longer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The options that choose schemas.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("schemas").args(["key_subject", "value_subject", "from_json"]).multiple(true))]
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
    /// The schema registry of the topic's consumers; by default, the cluster's built-in registry.
    #[arg(long, value_name = "URL", requires = "schemas", value_parser = url)]
    schema_registry: Option<String>,
}

impl SubjectArgs {
    pub async fn load(&self, cluster: &Cluster, topic: &str) -> Result<Encoders, ToolError> {
        let registry = RegistryClient::new(self.schema_registry.as_deref(), cluster);
        let mut encoders = Encoders { registry: Some(registry.schemas(topic)), ..Encoders::default() };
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
    /// The registry with which the topic's consumers decode.
    registry: Option<SchemaRegistry>,
}

impl Encoders {
    pub fn is_empty(&self) -> bool {
        self.sides.is_empty()
    }

    pub fn encodes_values(&self) -> bool {
        self.encodes(Side::Value)
    }

    fn encodes(&self, side: Side) -> bool {
        self.sides.iter().any(|(own, ..)| *own == side)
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
        for side in Side::BOTH {
            if let (Some((json, line)), Some(stored)) = (json, stored(&record, side))
                && json.has_schema_id(side)
                && !self.encodes(side)
            {
                self.check_meaning(side, stored, json.decoded(line, side))?;
            }
        }
        let mut encoded = [None, None];
        for (side, encoder, warning) in &self.sides {
            let (name, stored) = (side.name(), stored(&record, *side));
            let bytes = match (json.and_then(|(json, line)| json.decoded(line, *side)), stored) {
                (Some(decoded), None) if decoded.text == "null" => continue,
                (Some(_), None) if json.is_some_and(|(_, line)| is_null(line, *side)) => {
                    return Err(format!(
                        "`{name}` is null, but `decoded_{name}` is not: remove `decoded_{name}` to write a null, or set \
                         `{name}` to \"\" to encode `decoded_{name}`"
                    ));
                }
                (Some(decoded), _) => {
                    let bytes = self.encode_copy(encoder, &decoded, stored);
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

    fn encode_copy(
        &self,
        encoder: &Encoder,
        copy: &Decoded,
        stored: Option<Stored<'_>>,
    ) -> Result<Vec<u8>, EncodeError> {
        let bytes = encoder.encode_copy(copy, stored)?;
        // The encoder knows only the subject's schema. If the original has an earlier version of it, only the registry
        // can show which decimals it has.
        if let Some(stored) = stored
            && stored.split().is_some_and(|(_, payload)| !bytes.ends_with(&payload))
            && let Ok(Some(original)) = self.decode(stored)
        {
            decoding::check_not_rounded(&original.text, &copy.text)?;
        }
        Ok(bytes)
    }

    /// Checks that the topic's consumers will read the stored bytes as those of the source did, which is `at_source`.
    fn check_meaning(&self, side: Side, stored: Stored<'_>, at_source: Option<Decoded>) -> Result<(), String> {
        let name = side.name();
        let problem = match self.decode(stored) {
            Ok(None) | Err(Undecoded::Schema(_, SchemaError::NoRegistry)) => return Ok(()),
            Ok(Some(here)) if at_source.is_none_or(|at_source| here.is_same_as(&at_source)) => return Ok(()),
            Ok(Some(here)) => {
                let of_type = here.types.name.map(|name| format!("the {name:.100} ")).unwrap_or_default();
                format!("decodes the {name} as {of_type}{:.200}, which is not what the line says", here.text)
            }
            Err(error) => format!("cannot decode the {name} ({error})"),
        };
        Err(format!(
            "the target's schema registry {problem}: encode it with --{name}-subject, name the right registry with \
             --schema-registry, or keep the bytes by saving the records with `consume --{name}-as raw`"
        ))
    }

    /// Decodes a key or value with the target's registry. Blocks while a new schema is downloaded.
    fn decode(&self, stored: Stored<'_>) -> Result<Option<Decoded>, Undecoded> {
        let Some(registry) = &self.registry else { return Ok(None) };
        Decoder::Auto.decode(stored, MAX_DECODED_BYTES, Detail::Branches, |id| registry.load(id))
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

/// Returns true if a line of JSON has an explicit null as its key or value.
fn is_null(line: &[u8], side: Side) -> bool {
    decoding::member(&String::from_utf8_lossy(line), side.name()).is_some_and(|text| text == "null")
}

fn stored<'a>(record: &NewRecord<'a>, side: Side) -> Option<Stored<'a>> {
    let bytes = if side == Side::Key { record.key } else { record.value };
    let header = record.headers.iter().rfind(|header| header.key == side.schema_header());
    Some(Stored { bytes: bytes?, header: header.and_then(|header| header.value) })
}
