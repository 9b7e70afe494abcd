//! Reads and writes Protobuf's encoding by field numbers. We do not use generated types, because they would drop custom
//! options.

use std::collections::BTreeMap;

use prost_reflect::prost::encoding::{WireType, decode_key, decode_varint, encode_varint};

use crate::limits::Budget;
use crate::{Invalid, Result, malformed};

/// The value of a field.
#[derive(Clone, Copy)]
pub enum Item<'a> {
    /// An integer, or the bits of a floating-point number.
    Number(u64),
    /// A string, a message or packed numbers.
    Bytes(&'a [u8]),
}

pub fn damaged() -> Invalid {
    malformed!("the schema is neither Protobuf text nor a valid FileDescriptorProto in base64")
}

/// Takes the next field of a message, and returns its number and value; `None` if it is malformed.
pub fn field<'a>(bytes: &mut &'a [u8]) -> Option<(u32, Item<'a>)> {
    let (number, wire_type) = decode_key(bytes).ok()?;
    Some((number, item(wire_type, bytes)?))
}

pub fn item<'a>(wire_type: WireType, bytes: &mut &'a [u8]) -> Option<Item<'a>> {
    Some(match wire_type {
        WireType::Varint => Item::Number(decode_varint(bytes).ok()?),
        WireType::SixtyFourBit => Item::Number(u64::from_le_bytes(bytes.split_off(..8)?.try_into().ok()?)),
        WireType::ThirtyTwoBit => Item::Number(u32::from_le_bytes(bytes.split_off(..4)?.try_into().ok()?).into()),
        WireType::LengthDelimited => {
            let length = usize::try_from(decode_varint(bytes).ok()?).ok()?;
            Item::Bytes(bytes.split_off(..length)?)
        }
        WireType::StartGroup | WireType::EndGroup => return None,
    })
}

/// One level of an encoded message.
pub struct Record<'a> {
    pub fields: BTreeMap<i32, Vec<Item<'a>>>,
    budget: &'a Budget,
}

impl<'a> Record<'a> {
    /// Reads a message from all occurrences of its field. Protobuf merges such occurrences into one message.
    pub fn read(parts: &[Item<'a>], budget: &'a Budget) -> Result<Self> {
        budget.node()?;
        let mut fields = BTreeMap::<_, Vec<_>>::new();
        for part in parts {
            let Item::Bytes(mut bytes) = *part else { return Err(damaged()) };
            while !bytes.is_empty() {
                budget.spend(8)?;
                let (number, item) = field(&mut bytes).ok_or_else(damaged)?;
                fields.entry(number.cast_signed()).or_default().push(item);
            }
        }
        Ok(Self { fields, budget })
    }

    pub fn items(&self, number: i32) -> &[Item<'a>] {
        self.fields.get(&number).map_or(&[], Vec::as_slice)
    }

    pub fn number(&self, number: i32) -> Option<i32> {
        if let Item::Number(value) = self.items(number).last()? { Some(*value as i32) } else { None }
    }

    pub fn strings(&self, number: i32) -> Result<Vec<&'a str>> {
        let string = |item: &Item<'a>| if let Item::Bytes(bytes) = *item { str::from_utf8(bytes).ok() } else { None };
        self.items(number).iter().map(|item| string(item).ok_or_else(damaged)).collect()
    }

    pub fn string(&self, number: i32) -> Result<Option<&'a str>> {
        Ok(self.strings(number)?.pop())
    }

    pub fn record(&self, number: i32) -> Result<Self> {
        Self::read(self.items(number), self.budget)
    }

    pub fn records(&self, number: i32) -> impl Iterator<Item = Result<Self>> {
        self.items(number).iter().map(|item| Self::read(&[*item], self.budget))
    }
}

/// Collects fields in any order, and writes them in the order of their numbers.
#[derive(Default)]
pub struct Builder(BTreeMap<i32, Vec<u8>>);

impl Builder {
    pub fn named(name: &str) -> Self {
        let mut builder = Self::default();
        builder.string(1, name);
        builder
    }

    /// Writes a key, and a number or a length.
    pub fn bits(&mut self, number: i32, wire_type: WireType, bits: u64) -> &mut Vec<u8> {
        let out = self.0.entry(number).or_default();
        encode_varint(u64::from(number.cast_unsigned()) << 3 | wire_type as u64, out);
        match wire_type {
            WireType::SixtyFourBit => out.extend(bits.to_le_bytes()),
            WireType::ThirtyTwoBit => out.extend((bits as u32).to_le_bytes()),
            _ => encode_varint(bits, out),
        }
        out
    }

    pub fn number(&mut self, number: i32, value: i32) {
        self.bits(number, WireType::Varint, i64::from(value).cast_unsigned());
    }

    pub fn bytes(&mut self, number: i32, bytes: &[u8]) {
        self.bits(number, WireType::LengthDelimited, bytes.len() as u64).extend_from_slice(bytes);
    }

    pub fn string(&mut self, number: i32, text: &str) {
        self.bytes(number, text.as_bytes());
    }

    pub fn record(&mut self, number: i32, record: Self) {
        self.bytes(number, &record.finish());
    }

    pub fn unless_empty(&mut self, number: i32, record: Self) {
        if !record.0.is_empty() {
            self.record(number, record);
        }
    }

    pub fn finish(self) -> Vec<u8> {
        self.0.into_values().collect::<Vec<_>>().concat()
    }
}
