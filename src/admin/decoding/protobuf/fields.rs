//! Splits a Protobuf message into its fields, which needs no schema.

use std::collections::BTreeMap;

use prost_reflect::prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field,
};

use crate::output::{DecodeError, take_at_most};

/// The maximum number of values in one message. This bounds the memory: a value may take only two bytes on the wire,
/// but takes 24 bytes once it is parsed.
const MAX_VALUES: usize = 1 << 20;

/// One occurrence of a field.
#[derive(Clone, Copy, Debug)]
pub enum Wire<'a> {
    Varint(u64),
    Fixed32(u32),
    Fixed64(u64),
    /// A string, bytes, a message, a group or packed numbers. The flag is false if these bytes are only the start of
    /// the value.
    Bytes(&'a [u8], bool),
}

/// The occurrences of each field of a message, by field number.
#[derive(Debug, Default)]
pub struct Fields<'a> {
    pub values: BTreeMap<u32, Vec<Wire<'a>>>,
    /// True if only the start of the message was read, so that it may have more fields.
    pub has_more: bool,
}

impl<'a> Fields<'a> {
    /// Adds the fields in `bytes`, which may be only the start of a message unless `is_whole`.
    pub fn read(&mut self, mut bytes: &'a [u8], is_whole: bool) -> Result<(), DecodeError> {
        self.has_more |= !is_whole;
        for _ in 0..MAX_VALUES {
            if bytes.is_empty() {
                return Ok(());
            }
            let is_near_end = bytes.len() < 16;
            match field(&mut bytes) {
                Ok((_, Wire::Bytes(_, false))) if is_whole => return Err(DecodeError::Truncated),
                Ok((number, value)) => self.values.entry(number).or_default().push(value),
                Err(error) if !is_whole && (is_near_end || error == DecodeError::Truncated) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Err(DecodeError::TooLarge)
    }

    /// Encodes the fields as the encoder would: in the order of their numbers, and with the shortest varints.
    pub fn encoded(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for (number, values) in &self.values {
            for value in values {
                match *value {
                    Wire::Varint(value) => {
                        encode_key(*number, WireType::Varint, &mut out);
                        encode_varint(value, &mut out);
                    }
                    Wire::Fixed32(bits) => {
                        encode_key(*number, WireType::ThirtyTwoBit, &mut out);
                        out.extend(bits.to_le_bytes());
                    }
                    Wire::Fixed64(bits) => {
                        encode_key(*number, WireType::SixtyFourBit, &mut out);
                        out.extend(bits.to_le_bytes());
                    }
                    Wire::Bytes(bytes, _) => {
                        encode_key(*number, WireType::LengthDelimited, &mut out);
                        encode_varint(bytes.len() as u64, &mut out);
                        out.extend(bytes);
                    }
                }
            }
        }
        out
    }
}

fn field<'a>(bytes: &mut &'a [u8]) -> Result<(u32, Wire<'a>), DecodeError> {
    let (number, wire_type) = decode_key(bytes).map_err(|_| DecodeError::Mismatch("a field has an invalid tag"))?;
    if wire_type != WireType::StartGroup {
        return Ok((number, value(wire_type, bytes)?));
    }
    let start = *bytes;
    skip_field(wire_type, number, bytes, DecodeContext::default()).map_err(|_| DecodeError::Truncated)?;
    let length = (start.len() - bytes.len()).saturating_sub(prost_reflect::prost::encoding::key_len(number));
    Ok((number, Wire::Bytes(&start[..length], true)))
}

/// Reads a value that is not a group.
pub fn value<'a>(wire_type: WireType, bytes: &mut &'a [u8]) -> Result<Wire<'a>, DecodeError> {
    Ok(match wire_type {
        WireType::Varint => Wire::Varint(varint(bytes)?),
        WireType::ThirtyTwoBit => Wire::Fixed32(u32::from_le_bytes(array(bytes)?)),
        WireType::SixtyFourBit => Wire::Fixed64(u64::from_le_bytes(array(bytes)?)),
        WireType::LengthDelimited => {
            let length = varint(bytes)?;
            let (taken, is_whole) = take_at_most(bytes, length);
            Wire::Bytes(taken, is_whole)
        }
        WireType::StartGroup | WireType::EndGroup => {
            return Err(DecodeError::Mismatch("a group ends that is not open"));
        }
    })
}

pub fn varint(bytes: &mut &[u8]) -> Result<u64, DecodeError> {
    let error = if bytes.len() < 10 { DecodeError::Truncated } else { DecodeError::Mismatch("a number is too long") };
    decode_varint(bytes).map_err(|_| error)
}

fn array<const N: usize>(bytes: &mut &[u8]) -> Result<[u8; N], DecodeError> {
    take_at_most(bytes, N as u64).0.try_into().map_err(|_| DecodeError::Truncated)
}
