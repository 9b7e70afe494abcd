//! Encodes and decodes each field type, in flexible and in non-flexible versions (KIP-482).

use std::collections::BTreeMap;
use std::fmt::Debug;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use model::{
    BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, PartitionIndex, ProducerEpoch, ProducerId, Sequence,
    Timestamp, Uuid,
};

use super::{DecodeError, EncodeError, Kind, Message, Placement};

/// Tagged fields by tag.
pub type Tags = BTreeMap<u32, Bytes>;

/// The encoding of a value: the version of its message, and whether the value is nullable or tagged.
#[derive(Clone, Copy, Debug)]
pub struct Encoding {
    /// The message's version.
    pub version: i16,
    /// True if this version has compact lengths and tagged fields.
    pub flexible: bool,
    /// True if the value may be null.
    pub nullable: bool,
    /// True if the value is a tagged field. In a tagged field, a null structure is encoded as 0 instead of -1.
    pub tagged: bool,
}

impl Encoding {
    /// Returns the encoding of a message at `version`; `None` if there is no such version.
    pub fn version<M: Message>(version: i16) -> Option<Self> {
        // Read `versions` and `flexible` at compile time, so that the rest of `M::LAYOUT` stays out of the binary.
        let versions = const { M::LAYOUT.versions };
        let flexible = const { M::LAYOUT.flexible }.contains(version);
        versions.contains(version).then_some(Self { version, flexible, nullable: false, tagged: false })
    }

    /// Returns the encoding of a field.
    pub(super) fn of(self, field: &Placement) -> Self {
        Self { nullable: field.nullable.contains(self.version), tagged: field.tag.is_some(), ..self }
    }

    /// Writes a nullable structure: a marker byte, followed by the structure unless it is null.
    #[doc(hidden)]
    pub fn write_struct<T: Value>(value: Option<&T>, out: &mut BytesMut, encoding: Self) -> Result<(), EncodeError> {
        let null = if encoding.tagged { 0 } else { -1 };
        out.put_i8(if value.is_some() { 1 } else { null });
        value.map_or(Ok(()), |value| value.encode(out, encoding))
    }

    /// Reads a nullable structure: a marker byte, followed by the structure unless it is null.
    #[doc(hidden)]
    pub fn read_struct<T: Value>(input: &mut Bytes, encoding: Self) -> Result<Option<T>, DecodeError> {
        let min_present_marker = if encoding.tagged { 1 } else { 0 };
        let present = input.try_get_i8().map_err(|_| DecodeError::TooShort)? >= min_present_marker;
        present.then(|| T::decode(input, encoding)).transpose()
    }
}

/// The type of a field.
pub trait Value: Sized + Clone + Debug + PartialEq {
    /// The corresponding type in Kafka's schemas.
    const KIND: Kind;
    /// True if values of this type can be null.
    const NULLABLE: bool = false;

    /// Appends the encoded value to `out`.
    fn encode(&self, out: &mut BytesMut, encoding: Encoding) -> Result<(), EncodeError>;

    /// Decodes a value from the front of `input`. Never panics, and never preallocates from a length field.
    fn decode(input: &mut Bytes, encoding: Encoding) -> Result<Self, DecodeError>;
}

/// A type that can be wrapped in `Option` to declare a nullable field.
pub trait Nullable: Value {
    /// Appends the encoded value, or null.
    fn encode_nullable(value: Option<&Self>, out: &mut BytesMut, encoding: Encoding) -> Result<(), EncodeError>;

    /// Decodes the value. Returns `None` if it is null.
    fn decode_nullable(input: &mut Bytes, encoding: Encoding) -> Result<Option<Self>, DecodeError>;
}

impl<T: Nullable> Value for Option<T> {
    const KIND: Kind = T::KIND;
    const NULLABLE: bool = true;

    fn encode(&self, out: &mut BytesMut, encoding: Encoding) -> Result<(), EncodeError> {
        match self {
            None if !encoding.nullable => Err(EncodeError::Null),
            Some(value) if !encoding.nullable => value.encode(out, encoding),
            value => T::encode_nullable(value.as_ref(), out, encoding),
        }
    }

    fn decode(input: &mut Bytes, encoding: Encoding) -> Result<Self, DecodeError> {
        if encoding.nullable { T::decode_nullable(input, encoding) } else { T::decode(input, encoding).map(Some) }
    }
}

macro_rules! fixed {
    ($( $type:ty, $kind:ident, $put:ident, $get:ident; )*) => { $(
        impl Value for $type {
            const KIND: Kind = Kind::$kind;
            fn encode(&self, out: &mut BytesMut, _: Encoding) -> Result<(), EncodeError> {
                out.$put(*self);
                Ok(())
            }
            fn decode(input: &mut Bytes, _: Encoding) -> Result<Self, DecodeError> {
                input.$get().map_err(|_| DecodeError::TooShort)
            }
        }
    )* };
}

fixed! {
    i8, Int8, put_i8, try_get_i8;
    i16, Int16, put_i16, try_get_i16;
    u16, Uint16, put_u16, try_get_u16;
    i32, Int32, put_i32, try_get_i32;
    u32, Uint32, put_u32, try_get_u32;
    i64, Int64, put_i64, try_get_i64;
    f64, Float64, put_f64, try_get_f64;
}

impl Value for bool {
    const KIND: Kind = Kind::Bool;
    fn encode(&self, out: &mut BytesMut, _: Encoding) -> Result<(), EncodeError> {
        out.put_u8(u8::from(*self));
        Ok(())
    }
    fn decode(input: &mut Bytes, _: Encoding) -> Result<Self, DecodeError> {
        input.try_get_u8().map(|byte| byte != 0).map_err(|_| DecodeError::TooShort)
    }
}

impl Value for Uuid {
    const KIND: Kind = Kind::Uuid;
    fn encode(&self, out: &mut BytesMut, _: Encoding) -> Result<(), EncodeError> {
        out.extend_from_slice(self.as_bytes());
        Ok(())
    }
    fn decode(input: &mut Bytes, _: Encoding) -> Result<Self, DecodeError> {
        let mut bytes = [0; 16];
        input.try_copy_to_slice(&mut bytes).map_err(|_| DecodeError::TooShort)?;
        Ok(Self::from_bytes(bytes))
    }
}

macro_rules! numbers {
    ($( $name:ident($inner:ty); )*) => { $(
        impl Value for $name {
            const KIND: Kind = <$inner>::KIND;
            fn encode(&self, out: &mut BytesMut, encoding: Encoding) -> Result<(), EncodeError> {
                self.0.encode(out, encoding)
            }
            fn decode(input: &mut Bytes, encoding: Encoding) -> Result<Self, DecodeError> {
                <$inner>::decode(input, encoding).map(Self)
            }
        }
    )* };
}

numbers! {
    BrokerEpoch(i64); LeaderEpoch(i32); NodeId(i32); Offset(i64); PartitionEpoch(i32); PartitionIndex(i32);
    ProducerEpoch(i16); ProducerId(i64); Sequence(i32); Timestamp(i64);
}

impl<T: Value> Value for Vec<T> {
    const KIND: Kind = Kind::Array(&T::KIND);
    fn encode(&self, out: &mut BytesMut, encoding: Encoding) -> Result<(), EncodeError> {
        Self::encode_nullable(Some(self), out, encoding)
    }
    fn decode(input: &mut Bytes, encoding: Encoding) -> Result<Self, DecodeError> {
        Self::decode_nullable(input, encoding)?.ok_or(DecodeError::Null)
    }
}

impl<T: Value> Nullable for Vec<T> {
    fn encode_nullable(value: Option<&Self>, out: &mut BytesMut, encoding: Encoding) -> Result<(), EncodeError> {
        write_length(out, encoding.flexible, value.map(Vec::len), i32::MAX as usize)?;
        let element_encoding = Encoding { nullable: false, tagged: false, ..encoding };
        value.into_iter().flatten().try_for_each(|element| element.encode(out, element_encoding))
    }

    fn decode_nullable(input: &mut Bytes, encoding: Encoding) -> Result<Option<Self>, DecodeError> {
        let Some(length) = read_length(input, encoding.flexible)? else { return Ok(None) };
        if length > input.len() {
            return Err(DecodeError::TooShort); // Fail early: every element takes at least one byte.
        }
        let element_encoding = Encoding { nullable: false, tagged: false, ..encoding };
        let mut elements = Vec::new(); // Not preallocated: `length` is untrusted.
        for _ in 0..length {
            elements.push(T::decode(input, element_encoding)?);
        }
        Ok(Some(elements))
    }
}

/// Writes the length of an array or of bytes. Null has length -1. Flexible versions write the length plus one.
pub(super) fn write_length(
    out: &mut BytesMut,
    flexible: bool,
    length: Option<usize>,
    max: usize,
) -> Result<(), EncodeError> {
    if length.is_some_and(|length| length > max) {
        return Err(EncodeError::TooLong);
    }
    match (length, flexible) {
        (None, true) => write_varint(out, 0),
        (None, false) => out.put_i32(-1),
        (Some(length), true) => write_varint(out, length as u32 + 1),
        (Some(length), false) => out.put_i32(length as i32),
    }
    Ok(())
}

/// Reads a length as written by [`write_length`].
pub(super) fn read_length(input: &mut Bytes, flexible: bool) -> Result<Option<usize>, DecodeError> {
    if flexible {
        Ok((read_varint(input)? as usize).checked_sub(1))
    } else {
        let length = input.try_get_i32().map_err(|_| DecodeError::TooShort)?;
        Ok(usize::try_from(length).ok())
    }
}

/// Writes an unsigned varint (`ByteUtils.writeUnsignedVarint`).
pub fn write_varint(out: &mut BytesMut, mut value: u32) {
    while value >= 0x80 {
        out.put_u8(value as u8 | 0x80);
        value >>= 7;
    }
    out.put_u8(value as u8);
}

/// Reads an unsigned varint of at most five bytes (`ByteUtils.readUnsignedVarint`).
pub fn read_varint(input: &mut Bytes) -> Result<u32, DecodeError> {
    model::varint::read(|| input.try_get_u8().ok()).map_err(|error| match error {
        model::varint::Error::Truncated => DecodeError::TooShort,
        model::varint::Error::TooLong => DecodeError::Varint,
    })
}
