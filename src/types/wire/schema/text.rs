//! Strings and byte arrays.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use model::TopicName;

use super::value::{read_length, write_length};
use super::{DecodeError, EncodeError, Encoding, Kind, Nullable, Value, read_varint, write_varint};

/// Maximum length of a string in all versions.
const MAX_STRING: usize = i16::MAX as usize;

fn write_text(text: Option<&str>, out: &mut BytesMut, encoding: Encoding) -> Result<(), EncodeError> {
    if text.is_some_and(|text| text.len() > MAX_STRING) {
        return Err(EncodeError::TooLong);
    }
    match (text, encoding.flexible) {
        (None, true) => write_varint(out, 0),
        (None, false) => out.put_i16(-1),
        (Some(text), true) => write_varint(out, text.len() as u32 + 1),
        (Some(text), false) => out.put_i16(text.len() as i16),
    }
    out.extend_from_slice(text.unwrap_or_default().as_bytes());
    Ok(())
}

fn read_text(input: &mut Bytes, encoding: Encoding) -> Result<Option<Bytes>, DecodeError> {
    let length = if encoding.flexible {
        (read_varint(input)? as usize).checked_sub(1)
    } else {
        usize::try_from(input.try_get_i16().map_err(|_| DecodeError::TooShort)?).ok()
    };
    let Some(length) = length else { return Ok(None) };
    if length > MAX_STRING {
        return Err(DecodeError::Text);
    }
    if length > input.len() {
        return Err(DecodeError::TooShort);
    }
    Ok(Some(input.split_to(length)))
}

macro_rules! texts {
    ($( $type:ty; )*) => { $(
        impl Value for $type {
            const KIND: Kind = Kind::String;
            fn encode(&self, out: &mut BytesMut, encoding: Encoding) -> Result<(), EncodeError> {
                write_text(Some(self), out, encoding)
            }
            fn decode(input: &mut Bytes, encoding: Encoding) -> Result<Self, DecodeError> {
                Self::decode_nullable(input, encoding)?.ok_or(DecodeError::Null)
            }
        }

        impl Nullable for $type {
            fn encode_nullable(
                value: Option<&Self>,
                out: &mut BytesMut,
                encoding: Encoding,
            ) -> Result<(), EncodeError> {
                write_text(value.map(|text| &**text), out, encoding)
            }
            fn decode_nullable(input: &mut Bytes, encoding: Encoding) -> Result<Option<Self>, DecodeError> {
                let Some(bytes) = read_text(input, encoding)? else { return Ok(None) };
                let text = std::str::from_utf8(&bytes).map_err(|_| DecodeError::Text)?;
                Ok(Some(text.into()))
            }
        }
    )* };
}

texts! {
    String;
    TopicName;
}

impl Value for Bytes {
    const KIND: Kind = Kind::Bytes;
    fn encode(&self, out: &mut BytesMut, encoding: Encoding) -> Result<(), EncodeError> {
        Self::encode_nullable(Some(self), out, encoding)
    }
    fn decode(input: &mut Bytes, encoding: Encoding) -> Result<Self, DecodeError> {
        Self::decode_nullable(input, encoding)?.ok_or(DecodeError::Null)
    }
}

impl Nullable for Bytes {
    fn encode_nullable(value: Option<&Self>, out: &mut BytesMut, encoding: Encoding) -> Result<(), EncodeError> {
        write_length(out, encoding.flexible, value.map(Bytes::len), i32::MAX as usize)?;
        out.extend_from_slice(value.map(|bytes| &bytes[..]).unwrap_or_default());
        Ok(())
    }

    fn decode_nullable(input: &mut Bytes, encoding: Encoding) -> Result<Option<Self>, DecodeError> {
        let Some(length) = read_length(input, encoding.flexible)? else { return Ok(None) };
        if length > input.len() {
            return Err(DecodeError::TooShort);
        }
        Ok(Some(input.split_to(length)))
    }
}
