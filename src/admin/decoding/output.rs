//! The JSON text that a decoder writes, with its limits.

use std::fmt::{Display, Write as _};

use chrono::{DateTime, SecondsFormat, Utc};

use crate::Types;

/// The maximum nesting depth of a value, which bounds the decoders' stack. Protobuf's own parsers have the same limit.
pub const MAX_DEPTH: usize = 100;
/// About the memory of an entry in [`Types::branches`], without its texts.
const ENTRY_BYTES: usize = 64;

/// Why a value was not decoded to its end.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes end before the value does.
    #[error("it ends earlier than its schema says")]
    Truncated,
    /// The output has reached its limit.
    #[error("it is too large once decoded")]
    TooLarge,
    /// The value has too many levels.
    #[error("it is nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    /// The bytes were not written with this schema.
    #[error("it does not match its schema: {0}")]
    Mismatch(&'static str),
    /// The bytes are not what the chosen decoder reads.
    #[error("it is not {0}")]
    Not(&'static str),
}

pub type Written = Result<(), DecodeError>;

/// What decoding yields in addition to the stored fields and the name of their type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Detail {
    /// Nothing.
    #[default]
    Plain,
    /// [`Types::branches`], which is needed to encode a copy of the value.
    Branches,
    /// The Protobuf fields that are not stored because they have their default value. A search needs them.
    Defaults,
}

/// The decoder's output: JSON without white space. After an error, it holds the start of the value.
#[derive(Debug)]
pub struct Output {
    text: String,
    max_bytes: usize,
    depth: usize,
    pub detail: Detail,
    pub types: Types,
}

impl Output {
    pub fn new(max_bytes: usize) -> Self {
        Self::with(max_bytes, Detail::Plain)
    }

    pub fn with(max_bytes: usize, detail: Detail) -> Self {
        Self { text: String::new(), max_bytes, depth: 0, detail, types: Types::default() }
    }

    /// Records which branch a union has taken. The memory for that counts against the output limit.
    pub fn branch(&mut self, pointer: &str, name: &str) -> Written {
        let bytes = ENTRY_BYTES + pointer.len() + name.len();
        if self.text.len() + bytes > self.max_bytes {
            return Err(DecodeError::TooLarge);
        }
        self.max_bytes -= bytes;
        self.types.branches.insert(pointer.to_owned(), name.to_owned());
        Ok(())
    }

    pub fn into_text(self) -> String {
        self.text
    }

    /// Appends text that is JSON already.
    pub fn raw(&mut self, text: &str) -> Written {
        let fitting = text.floor_char_boundary(self.max_bytes - self.text.len());
        self.text.push_str(&text[..fitting]);
        if fitting == text.len() { Ok(()) } else { Err(DecodeError::TooLarge) }
    }

    /// Appends what needs no quotes, such as an integer.
    pub fn plain(&mut self, value: impl Display) -> Written {
        self.raw(&value.to_string())
    }

    /// Appends a float. JSON has no numbers for NaN and the infinities, so they become strings.
    pub fn float<F: Into<f64> + Copy + std::fmt::Debug>(&mut self, value: F) -> Written {
        match value.into() {
            f64::INFINITY => self.string("Infinity"),
            f64::NEG_INFINITY => self.string("-Infinity"),
            wide if wide.is_nan() => self.string("NaN"),
            _ => self.raw(&format!("{value:?}")),
        }
    }

    pub fn string(&mut self, text: &str) -> Written {
        self.characters(text.chars(), true)
    }

    /// Appends a string. If `is_whole` is false, the characters are only the start of the string: the closing quote is
    /// left out, and the result is `Truncated`.
    pub fn characters(&mut self, characters: impl Iterator<Item = char>, is_whole: bool) -> Written {
        self.raw("\"")?;
        let mut escaped = String::new();
        for character in characters {
            escaped.clear();
            match character {
                '"' | '\\' => escaped.extend(['\\', character]),
                '\n' => escaped.push_str("\\n"),
                '\r' => escaped.push_str("\\r"),
                '\t' => escaped.push_str("\\t"),
                _ if character.is_control() => _ = write!(escaped, "\\u{:04x}", u32::from(character)),
                _ => escaped.push(character),
            }
            self.raw(&escaped)?;
        }
        if is_whole { self.raw("\"") } else { Err(DecodeError::Truncated) }
    }

    /// Appends UTF-8 bytes as a string. If `is_whole` is false, the bytes are only the start of the string.
    pub fn utf8(&mut self, bytes: &[u8], is_whole: bool) -> Written {
        let text = utf8(bytes, is_whole).ok_or(DecodeError::Mismatch("a string is not UTF-8"))?;
        self.characters(text.chars(), is_whole)
    }

    /// Appends a time in the form of RFC 3339.
    pub fn time(&mut self, time: DateTime<Utc>) -> Written {
        self.string(&time.to_rfc3339_opts(SecondsFormat::AutoSi, true))
    }

    /// Opens an object or an array.
    pub fn open(&mut self, bracket: &str) -> Written {
        self.depth += 1;
        if self.depth > MAX_DEPTH { Err(DecodeError::TooDeep) } else { self.raw(bracket) }
    }

    pub fn close(&mut self, bracket: &str) -> Written {
        self.depth -= 1;
        self.raw(bracket)
    }

    /// Starts the next item of an array or entry of an object.
    pub fn item(&mut self) -> Written {
        if self.text.ends_with(['[', '{']) { Ok(()) } else { self.raw(",") }
    }

    /// Starts the next entry of an object, up to its value.
    pub fn key(&mut self, name: &str) -> Written {
        self.item()?;
        self.string(name)?;
        self.raw(":")
    }
}

/// Returns bytes as text, if they are UTF-8. If `is_whole` is false, they may end in the middle of a character, and
/// that character is dropped.
pub fn utf8(bytes: &[u8], is_whole: bool) -> Option<&str> {
    match std::str::from_utf8(bytes) {
        Ok(text) => Some(text),
        Err(error) if !is_whole && error.error_len().is_none() => utf8(&bytes[..error.valid_up_to()], true),
        Err(_) => None,
    }
}

/// Returns true for text that a person could have written.
pub fn is_printable(text: &str) -> bool {
    !text.chars().any(|it| it.is_control() && !matches!(it, '\t' | '\n' | '\r'))
}

/// Takes `length` bytes from the start of `bytes`, or all that are there. Also returns whether there were enough.
pub fn take_at_most<'a>(bytes: &mut &'a [u8], length: u64) -> (&'a [u8], bool) {
    let (taken, rest) = bytes.split_at(usize::try_from(length).unwrap_or(usize::MAX).min(bytes.len()));
    *bytes = rest;
    (taken, taken.len() as u64 == length)
}
