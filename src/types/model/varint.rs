//! Unsigned varints (`ByteUtils.readUnsignedVarint`). The records in a batch are read by faster code of their own.

/// Why a varint cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Error {
    /// The input ends within the number.
    Truncated,
    /// The number has more than 32 bits.
    TooLong,
}

/// Reads a varint of at most five bytes.
///
/// # Errors
/// The input ends too early, or the number is too large.
#[inline]
pub fn read(mut next_byte: impl FnMut() -> Option<u8>) -> Result<u32, Error> {
    let mut value = 0;
    for shift in [0, 7, 14, 21, 28] {
        let byte = next_byte().ok_or(Error::Truncated)?;
        if shift == 28 && byte > 0x0f {
            break;
        }
        value |= u32::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err(Error::TooLong)
}

/// Appends a varint.
pub fn write(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}
