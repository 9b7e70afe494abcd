//! The conditions by which `ottla consume` and the console select records. Keys and values are compared in their
//! decoded form, as the user sees them.

use std::borrow::Cow;
use std::convert::Infallible;
use std::str::FromStr;

use decoding::{Decoded, Detail, Field, Stored};
use hex::FromHex as _;
use memchr::memmem::Finder;
use model::batch::{Header, Record};

use crate::frame::sides::Side;

/// Conditions that a record must all meet.
#[derive(Clone, Debug, Default, clap::Args)]
#[group(id = "filter", multiple = true)]
pub struct Filter {
    /// Only records whose decoded key is exactly this text.
    #[arg(long, value_name = "TEXT", allow_negative_numbers = true)]
    pub key: Option<Term>,
    /// Only records with this text in their decoded key, their decoded value or a header.
    #[arg(long, value_name = "TEXT", allow_negative_numbers = true)]
    pub text: Option<Term>,
    /// Only records with this header; may be repeated.
    #[arg(long = "header", value_name = "NAME[=VALUE]")]
    pub headers: Vec<HeaderTerm>,
    /// Only records whose JSON, Avro or Protobuf value has this field, such as customer.id=7; may be repeated.
    #[arg(long = "field", value_name = "PATH[=VALUE]")]
    pub fields: Vec<Field>,
}

impl Filter {
    /// Returns true if a record meets the conditions. `decode` is called for the key or the value only if a condition
    /// needs it. If `decode` returns `None`, the stored bytes are compared.
    pub(super) fn matches(
        &self,
        record: &Record<'_>,
        mut decode: impl FnMut(Side, Stored<'_>, Detail) -> Option<Decoded>,
    ) -> bool {
        if !self.headers.iter().all(|wanted| record.headers.iter().any(|header| wanted.is(header))) {
            return false;
        }
        let mut read = |side: Side, is_needed: bool| {
            let stored = if is_needed { side.stored(record)? } else { return None };
            Some(decode(side, stored, Detail::Plain).map_or(Content::Stored(stored.bytes), Content::Decoded))
        };
        let key = read(Side::Key, self.key.is_some() || self.text.is_some());
        if self.key.as_ref().is_some_and(|wanted| !key.as_ref().is_some_and(|key| wanted.is(key))) {
            return false;
        }
        let value = read(Side::Value, !self.fields.is_empty() || self.text.is_some());
        let omits_defaults = matches!(&value, Some(Content::Decoded(decoded)) if decoded.omits_defaults);
        let mut with_defaults = None;
        for field in &self.fields {
            if value.as_ref().is_some_and(|value| field.is_in(value.bytes())) {
                continue;
            }
            if !omits_defaults || !field.has_value() {
                return false;
            }
            let complete =
                with_defaults.get_or_insert_with(|| decode(Side::Value, Side::Value.stored(record)?, Detail::Defaults));
            if !complete.as_ref().is_some_and(|complete| field.is_in(complete.text.as_bytes())) {
                return false;
            }
        }
        let Some(text) = &self.text else { return true };
        key.iter().chain(&value).any(|content| text.is_in(content.bytes()))
            || record.headers.iter().any(|header| text.is_in_header(header))
    }
}

/// A key or value as it is compared.
enum Content<'a> {
    Stored(&'a [u8]),
    Decoded(Decoded),
}

impl Content<'_> {
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Stored(bytes) => bytes,
            Self::Decoded(decoded) => decoded.text.as_bytes(),
        }
    }
}

/// Text that a user searches for. It may have been copied from a page of the console.
#[derive(Clone, Debug)]
pub struct Term {
    text: String,
    finder: Box<Finder<'static>>,
    /// The bytes that the text stands for, if it is hexadecimal like `00 ff`. The console shows binary data in that
    /// form.
    binary: Option<Vec<u8>>,
    /// The search text without white space, if the text looks like part of a JSON object. The user may have copied it
    /// from the console, which indents JSON.
    json: Option<String>,
}

impl FromStr for Term {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        let byte = |pair: &str| <[u8; 1]>::from_hex(pair).ok().map(|[byte]| byte);
        Ok(Self {
            text: text.to_owned(),
            finder: Box::new(Finder::new(text).into_owned()),
            binary: text.split(' ').map(byte).collect(),
            json: text.contains("\":").then(|| decoding::without_spaces(text)),
        })
    }
}

impl Term {
    fn is(&self, content: &Content<'_>) -> bool {
        let bytes = content.bytes();
        if bytes == self.text.as_bytes() || self.json.as_ref().is_some_and(|json| *json == without_spaces(bytes)) {
            return true;
        }
        match (content, &self.binary) {
            (Content::Decoded(Decoded { text: json, .. }), _) => {
                json.starts_with('"') && decoding::is_value(json, &self.text)
            }
            (Content::Stored(_), Some(binary)) => {
                // The console's list of records shows the schema id separately, so the user may have copied only the
                // bytes after it.
                let payload = decoding::schema_id(bytes).map_or(bytes, |(_, payload)| payload);
                (binary == bytes || binary == payload) && decoding::is_binary(bytes)
            }
            (Content::Stored(_), None) => false,
        }
    }

    /// Also finds text that JSON has escaped, such as a quote, or `é` as `\u00e9`.
    fn is_in(&self, bytes: &[u8]) -> bool {
        if self.is_verbatim_in(bytes) {
            return true;
        }
        let payload = decoding::schema_id(bytes).map_or(bytes, |(_, payload)| payload);
        decoding::unescaped(payload).is_some_and(|text| self.is_verbatim_in(text.as_bytes()))
    }

    fn is_verbatim_in(&self, bytes: &[u8]) -> bool {
        if self.finder.find(bytes).is_some() {
            return true;
        }
        if let Some(binary) = &self.binary {
            return memchr::memmem::find(bytes, binary).is_some() && decoding::is_binary(bytes);
        }
        self.json.as_ref().is_some_and(|json| without_spaces(bytes).contains(json))
    }

    /// Also matches across the name and the value, because the console's list of records shows a header as
    /// `name=value`.
    fn is_in_header(&self, header: Header<'_>) -> bool {
        let value = header.value.unwrap_or_default();
        if self.is_in(header.key) || self.is_in(value) {
            return true;
        }
        let Some((before, after)) = self.text.split_once('=') else { return false };
        header.key.ends_with(before.as_bytes()) && value.starts_with(after.as_bytes())
    }
}

fn without_spaces(bytes: &[u8]) -> Cow<'_, str> {
    let text = std::str::from_utf8(bytes).unwrap_or_default();
    match bytes.iter().any(u8::is_ascii_whitespace) {
        true => decoding::without_spaces(text).into(),
        false => text.into(),
    }
}

/// A header that a user searches for: `name=value`, or `name` with any value.
#[derive(Clone, Debug)]
pub struct HeaderTerm {
    name: String,
    value: Option<Term>,
}

impl FromStr for HeaderTerm {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(match text.split_once('=') {
            Some((name, value)) => Self { name: name.to_owned(), value: Some(value.parse()?) },
            None => Self { name: text.to_owned(), value: None },
        })
    }
}

impl HeaderTerm {
    fn is(&self, header: Header<'_>) -> bool {
        if header.key != self.name.as_bytes() {
            return false;
        }
        let Some(wanted) = &self.value else { return true };
        header.value.is_some_and(|value| wanted.is(&Content::Stored(value)))
    }
}
