//! Decoding and encoding errors.

/// Why bytes cannot be decoded as a message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The message has no such version.
    #[error("there is no version {0} of this message")]
    Version(i16),
    /// The input ends inside a field, or a length exceeds the remaining input.
    #[error("the bytes end before the message does")]
    TooShort,
    /// A negative length where null is not allowed.
    #[error("a field that may not be null is null")]
    Null,
    /// A varint of more than 32 bits.
    #[error("a variable-length number is longer than 32 bits")]
    Varint,
    /// A string that is not UTF-8, or longer than 32,767 bytes.
    #[error("a string is not valid UTF-8, or exceeds 32767 bytes")]
    Text,
    /// A tagged field whose value does not have the declared size.
    #[error("tagged field {0} does not match its declared size")]
    TagSize(u32),
    /// An unknown frame version or record type.
    #[error("{0} {1} is not known here")]
    Unknown(&'static str, i64),
    /// Bytes follow the message.
    #[error("{0} bytes follow the end of the message")]
    Trailing(usize),
}

/// Why a message cannot be encoded in a version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// The message has no such version.
    #[error("there is no version {0} of this message")]
    Version(i16),
    /// A field has a value, but does not exist in this version.
    #[error("field {field} is set, but does not exist in version {version}")]
    NotInVersion {
        /// The field's name.
        field: &'static str,
        /// The requested version.
        version: i16,
    },
    /// Null where this version requires a value.
    #[error("a field that may not be null is null")]
    Null,
    /// A string of more than 32,767 bytes, or an array of more than 2^31-1 elements.
    #[error("a string or array is too long")]
    TooLong,
}
