//! Encodes and decodes a single field. In a given version, a field is untagged, tagged or absent.

use bytes::{BufMut, Bytes, BytesMut};

use super::{DecodeError, EncodeError, Encoding, Placement, Tags, Value, read_varint, write_varint};

/// Encodes an untagged field; tagged fields are left to [`TagsWriter`]. A field that this version lacks is
/// skipped if it is ignorable or has its default value; otherwise encoding fails.
pub fn write<T: Value>(
    field: &Placement,
    value: &T,
    default: impl FnOnce() -> T,
    out: &mut BytesMut,
    encoding: Encoding,
) -> Result<(), EncodeError> {
    if field.versions.contains(encoding.version) && (field.tag.is_none() || encoding.flexible) {
        return if field.tag.is_none() { value.encode(out, encoding.of(field)) } else { Ok(()) };
    }
    if field.ignorable || *value == default() {
        Ok(())
    } else {
        Err(EncodeError::NotInVersion { field: field.name, version: encoding.version })
    }
}

/// Encodes the tagged fields at the end of a structure, in the order of their tags. Most structures have at most one
/// tagged field, so the fields are written straight to the output, and sorted afterwards only if necessary.
pub struct TagsWriter<'a> {
    out: &'a mut BytesMut,
    encoding: Encoding,
    /// Position of the tagged field count, for which one byte is reserved.
    start: usize,
    count: u32,
    last: Option<u32>,
    is_sorted: bool,
}

impl<'a> TagsWriter<'a> {
    /// Starts an empty list of tagged fields at the end of `out`.
    pub fn new(out: &'a mut BytesMut, encoding: Encoding) -> Self {
        let start = out.len();
        if encoding.flexible {
            out.put_u8(0);
        }
        Self { out, encoding, start, count: 0, last: None, is_sorted: true }
    }

    /// Encodes `value` if it is a tagged field in this version and differs from its default.
    pub fn write<T: Value>(
        &mut self,
        field: &Placement,
        value: &T,
        default: impl FnOnce() -> T,
    ) -> Result<(), EncodeError> {
        let Some(tag) = field.tag.filter(|_| self.encoding.flexible && field.versions.contains(self.encoding.version))
        else {
            return Ok(());
        };
        if *value == default() {
            return Ok(());
        }
        write_varint(self.out, tag);
        let size_at = self.out.len();
        self.out.put_u8(0);
        value.encode(self.out, self.encoding.of(field))?;
        let size = u32::try_from(self.out.len() - size_at - 1).map_err(|_| EncodeError::TooLong)?;
        put_varint_at(self.out, size_at, size);
        self.is_sorted &= self.last.is_none_or(|last| last < tag);
        self.last = Some(tag);
        self.count += 1;
        Ok(())
    }

    /// Adds the unknown tagged fields and writes the final count.
    pub fn end(mut self, unknown: &Tags) -> Result<(), EncodeError> {
        if !self.encoding.flexible {
            return Ok(());
        }
        if !self.is_sorted || !unknown.is_empty() {
            return self.sort(unknown);
        }
        put_varint_at(self.out, self.start, self.count);
        Ok(())
    }

    /// Rewrites the count and all tagged fields, including the `unknown` ones, in tag order.
    fn sort(&mut self, unknown: &Tags) -> Result<(), EncodeError> {
        let mut written = self.out.split_off(self.start + 1).freeze();
        self.out.truncate(self.start);
        let mut tags = Tags::new();
        while !written.is_empty() {
            let read = |input: &mut Bytes| read_varint(input).map_err(|_| EncodeError::TooLong);
            let (tag, size) = (read(&mut written)?, read(&mut written)?);
            tags.insert(tag, written.split_to(size as usize));
        }
        for (tag, bytes) in unknown {
            tags.entry(*tag).or_insert_with(|| bytes.clone());
        }
        write_varint(self.out, tags.len() as u32);
        for (tag, bytes) in &tags {
            write_varint(self.out, *tag);
            write_varint(self.out, u32::try_from(bytes.len()).map_err(|_| EncodeError::TooLong)?);
            self.out.extend_from_slice(bytes);
        }
        Ok(())
    }
}

/// Replaces the placeholder byte at `position` with a varint, shifting the following bytes if it needs more room.
fn put_varint_at(out: &mut BytesMut, position: usize, value: u32) {
    if let (Ok(byte @ ..0x80), Some(place)) = (u8::try_from(value), out.get_mut(position)) {
        *place = byte;
        return;
    }
    let rest = out.split_off(position + 1);
    out.truncate(position);
    write_varint(out, value);
    out.extend_from_slice(&rest);
}

/// Decodes a field if it is untagged and exists in this version; otherwise leaves it at its default.
pub fn read<T: Value>(
    field: &Placement,
    value: &mut T,
    input: &mut Bytes,
    encoding: Encoding,
) -> Result<(), DecodeError> {
    if field.tag.is_none() && field.versions.contains(encoding.version) {
        *value = T::decode(input, encoding.of(field))?;
    }
    Ok(())
}

/// Decodes the tagged field with this tag from its bytes. Returns `None` if the tag is unknown.
type TakeTag<'a> = dyn FnMut(u32, &mut Bytes) -> Option<Result<(), DecodeError>> + 'a;

/// Reads the tagged fields at the end of a structure. Each goes to `take`, or else into `unknown`.
pub fn read_tags(
    input: &mut Bytes,
    encoding: Encoding,
    unknown: &mut Tags,
    take: &mut TakeTag<'_>,
) -> Result<(), DecodeError> {
    if !encoding.flexible {
        return Ok(());
    }
    for _ in 0..read_varint(input)? {
        let tag = read_varint(input)?;
        let size = read_varint(input)? as usize;
        if size > input.len() {
            return Err(DecodeError::TooShort);
        }
        let mut bytes = input.split_to(size);
        match take(tag, &mut bytes) {
            Some(taken) => taken?,
            None => drop(unknown.insert(tag, bytes)),
        }
    }
    Ok(())
}

/// Decodes a tagged field from its bytes.
pub fn read_tag<T: Value>(
    field: &Placement,
    value: &mut T,
    bytes: &mut Bytes,
    encoding: Encoding,
) -> Result<(), DecodeError> {
    *value = T::decode(bytes, encoding.of(field))?;
    if bytes.is_empty() { Ok(()) } else { Err(DecodeError::TagSize(field.tag.unwrap_or_default())) }
}
