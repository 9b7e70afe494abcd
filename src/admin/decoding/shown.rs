//! Keys and values as text for a page: decoded with their schema if possible, otherwise as text or hexadecimal.

use crate::output::{DecodeError, Output, is_printable, utf8};
use crate::registry::Schemas;
use crate::{Decoder, SchemaId, Stored, json, schema_id};

/// [`Decoder::short`] reads this many bytes, so its callers need not keep more of a key or value.
pub const SHORT_BYTES: usize = 4 << 10;
/// [`Decoder::long`] reads this many bytes.
pub const LONG_BYTES: usize = 256 << 10;

/// The maximum length of the text in a list.
const SHORT_TEXT_BYTES: usize = 400;
/// The maximum number of bytes shown in hexadecimal in a list.
const SHORT_BINARY_BYTES: usize = 32;
/// The maximum length of decoded or indented JSON on a record's own page.
const LONG_TEXT_BYTES: usize = 1 << 20;

/// A key or value as text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shown {
    /// The schema that the value names.
    pub schema_id: Option<SchemaId>,
    /// A subject and a version that have this schema, if the registry reports them.
    pub version: Option<(String, i32)>,
    /// The Avro type or the Protobuf message that it was decoded as.
    pub type_name: Option<String>,
    /// The text, which ends with `…` if there is more.
    pub text: String,
    /// Why the value was not decoded with that schema or the chosen decoder, or not completely.
    pub problem: Option<String>,
}

impl Decoder {
    /// Returns the start of a key or value, for a list.
    pub fn short(self, stored: Stored<'_>, schemas: &Schemas) -> Shown {
        let schemas = if self == Self::Raw { &Schemas::new() } else { schemas };
        match self.show(start(stored.bytes, SHORT_BYTES), SHORT_TEXT_BYTES) {
            None => short(stored, schemas),
            Some(Ok((text, is_all))) => marked(Shown { text, ..Shown::default() }, is_all),
            Some(Err(error)) => unfit(short(stored, schemas), &error),
        }
    }

    /// Returns a key or value for a record's own page.
    pub fn long(self, stored: Stored<'_>, schemas: &Schemas) -> Shown {
        let schemas = if self == Self::Raw { &Schemas::new() } else { schemas };
        match self.show(start(stored.bytes, LONG_BYTES), LONG_TEXT_BYTES) {
            None => long(stored, schemas),
            Some(Ok((mut text, is_all))) => {
                if self == Self::Json {
                    text = json::indented(&text, LONG_TEXT_BYTES).unwrap_or(text);
                }
                marked(Shown { text, ..Shown::default() }, is_all)
            }
            Some(Err(error)) => unfit(long(stored, schemas), &error),
        }
    }

    /// Returns the text, and whether it shows the whole value. Returns `None` for `Auto` and `Raw`.
    fn show(self, (bytes, is_whole): (&[u8], bool), max_bytes: usize) -> Option<Result<(String, bool), DecodeError>> {
        let mut out = Output::new(max_bytes);
        Some(match self.write(bytes, is_whole, &mut out)? {
            Ok(()) => Ok((out.into_text(), is_whole)),
            Err(DecodeError::TooLarge | DecodeError::Truncated) => Ok((out.into_text(), false)),
            Err(error) => Err(error),
        })
    }
}

fn unfit(shown: Shown, error: &DecodeError) -> Shown {
    Shown { problem: Some(error.to_string()), ..shown }
}

/// Returns true if a page shows these bytes in hexadecimal, unless it decodes them.
pub fn is_binary(bytes: &[u8]) -> bool {
    !utf8(bytes, true).is_some_and(is_printable)
}

/// Returns the start of a key or value in the form that suits it best.
pub fn short<'a>(stored: impl Into<Stored<'a>>, schemas: &Schemas) -> Shown {
    let Stored { bytes, header } = stored.into();
    let (bytes, is_whole) = start(bytes, SHORT_BYTES);
    let undecoded = match decode(Stored { bytes, header }, is_whole, schemas, SHORT_TEXT_BYTES) {
        Ok((shown, is_all)) => return marked(shown, is_all),
        Err(undecoded) => *undecoded,
    };
    if let Some(text) = utf8(bytes, is_whole).filter(|text| is_printable(text)) {
        let shown = &text[..text.floor_char_boundary(SHORT_TEXT_BYTES)];
        return marked(Shown { text: shown.to_owned(), ..undecoded }, shown.len() == bytes.len());
    }
    let payload = schema_id(bytes)
        .filter(|_| matches!(undecoded.schema_id, Some(SchemaId::Number(_))))
        .map_or(bytes, |(_, payload)| payload);
    let text = hexadecimal(&payload[..payload.len().min(SHORT_BINARY_BYTES)]);
    marked(Shown { text, ..undecoded }, payload.len() <= SHORT_BINARY_BYTES)
}

/// Returns a key or value for a record's own page: as indented JSON, as text, or as lines of hexadecimal.
pub fn long<'a>(stored: impl Into<Stored<'a>>, schemas: &Schemas) -> Shown {
    let Stored { bytes, header } = stored.into();
    let (bytes, is_whole) = start(bytes, LONG_BYTES);
    let indented = |text: &str| json::indented(text, LONG_TEXT_BYTES).unwrap_or_else(|| text.to_owned());
    let undecoded = match decode(Stored { bytes, header }, is_whole, schemas, LONG_TEXT_BYTES) {
        Ok((shown, is_all)) => return marked(Shown { text: indented(&shown.text), ..shown }, is_all),
        Err(undecoded) => *undecoded,
    };
    let json = json::checked(bytes, is_whole).filter(|text| text.trim_ascii_start().starts_with(['{', '[']));
    let text = match (json, utf8(bytes, is_whole).filter(|text| is_printable(text))) {
        (Some(json), _) => indented(json),
        (None, Some(text)) => text.to_owned(),
        (None, None) => bytes.chunks(16).map(hexadecimal).collect::<Vec<_>>().join("\n"),
    };
    marked(Shown { text, ..undecoded }, is_whole)
}

/// Returns the first `length` bytes, and whether they are certainly the whole value. A value of exactly `length` bytes
/// does not count as whole, because the caller may have cut it at that length.
fn start(bytes: &[u8], length: usize) -> (&[u8], bool) {
    (&bytes[..bytes.len().min(length)], bytes.len() < length)
}

/// Decodes a value with the schema that it names, and says whether the text shows the whole value. On failure, the
/// returned `Shown` has no text, and the caller must supply a fallback text.
fn decode(
    stored: Stored<'_>,
    is_whole: bool,
    schemas: &Schemas,
    max_bytes: usize,
) -> Result<(Shown, bool), Box<Shown>> {
    let (id, payload) = stored.split().ok_or_else(Box::<Shown>::default)?;
    let shown = |text, problem| Shown { schema_id: Some(id), text, problem, ..Shown::default() };
    let failed = |problem| Box::new(shown(String::new(), problem));
    let schema = match schemas.get(&id) {
        Some(Ok(schema)) => schema,
        Some(Err(error)) => return Err(failed(Some(format!("schema {id} cannot be used: {error}")))),
        None => return Err(failed(None)),
    };
    let mut out = Output::new(max_bytes);
    let is_all = match schema.write(&payload, is_whole, &mut out) {
        Ok(()) => true,
        Err(DecodeError::TooLarge) => false,
        Err(DecodeError::Truncated) if !is_whole => false,
        Err(error) => return Err(failed(Some(format!("not decoded, because {error}")))),
    };
    let (version, type_name) = (schema.version.clone(), out.types.name.take());
    Ok((Shown { version, type_name, ..shown(out.into_text(), schema.warning()) }, is_all))
}

fn marked(mut shown: Shown, is_all: bool) -> Shown {
    shown.text.extend((!is_all).then_some('…'));
    shown
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(" ")
}
