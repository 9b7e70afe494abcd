//! Validates the length fields of a request or response before the codec crate (kafka-protocol) decodes it.
//!
//! The codec accepts an array that declares as many elements as the frame has bytes left, and reserves memory for all
//! of them before it reads the first. A decoded element can take over a hundred bytes, so a request of 20 MB could make
//! it allocate gigabytes. The check walks over the request's [`Shape`]; it takes a few nanoseconds per field and no
//! memory.

mod invalid_utf8;

pub use invalid_utf8::replace_invalid_utf8;

/// Why a request or response is malformed. The connection that it arrived on is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// A length, a string or an array extends beyond the end of the frame.
    #[error("a length exceeds the end of the message")]
    Truncated,
    /// A negative length other than -1, or a length prefix longer than five bytes.
    #[error("invalid length")]
    Length,
    /// A string in a request is longer than the limit.
    #[error("a string of {0} bytes exceeds the limit of 32767")]
    LongString(usize),
    /// More entries (array elements and tagged fields) than the limit.
    #[error("more than {0} array elements and tagged fields")]
    TooMany(usize),
    /// A request combines very long names with very many entries; see `MAX_REPEATED_BYTES`.
    #[error("the request combines very long names with too many array elements")]
    Repeated,
    /// The content of a tagged field does not have the declared size.
    #[error("tagged field {0} does not match its declared size")]
    Tag(u32),
}

/// Maximum number of entries (array elements and tagged fields) in a request. An entry of a few bytes on the wire takes
/// hundreds of bytes in memory.
pub const MAX_ENTRIES: usize = 250_000;

/// Maximum length of a string in bytes. As in Kafka, it also applies to compact strings, even though their varint
/// prefix could express a greater length.
pub(crate) const MAX_STRING: usize = i16::MAX as usize;

/// Limit on the bytes that a handler may have to copy or compare for the strings of one request. A handler may use a
/// string once for each entry that is listed with it, so the string counts that many times. For example, a topic name
/// of 100 bytes with 50 partitions counts as about 5,000 bytes. Topic names of legal length (up to 249 bytes) cannot
/// reach this limit by themselves.
const MAX_REPEATED_BYTES: usize = 64 << 20;

/// The layout of a message.
#[derive(Debug)]
pub struct Shape {
    /// The first version with compact lengths and tagged fields (KIP-482).
    pub(crate) flexible: i16,
    pub(crate) fields: &'static [Field],
}

/// A field: its versions, its tag, and its type.
#[derive(Debug)]
pub struct Field {
    pub(crate) from: i16,
    pub(crate) to: i16,
    pub(crate) tag: Option<u32>,
    pub(crate) kind: Kind,
    pub(crate) is_error_code: bool,
}

pub(crate) const fn is_error_code(name: &str) -> bool {
    matches!(name.as_bytes(), b"error_code" | b"partition_error_code" | b"acknowledge_error_code")
}

/// The type of a field. It has only the detail that is needed to skip over the field.
#[derive(Debug)]
pub enum Kind {
    /// A fixed number of bytes.
    Fixed(usize),
    /// A string with a length prefix.
    Text,
    /// Bytes or records with a length prefix.
    Blob,
    /// An array with a length prefix.
    ArrayOf(&'static Kind),
    /// A structure.
    Group(&'static [Field]),
    /// A nullable structure: a byte that is negative for null, then its fields.
    Nullable(&'static [Field]),
}

/// Declares a [`Shape`] for each message. Each field is declared with its name, versions, tag and type. Booleans and
/// floats are declared as integers of the same size. `flexible 32767+` means that no version is flexible (KIP-482).
macro_rules! shapes {
    ($( $api:ident, flexible $flexible:literal + { $($fields:tt)* } )*) => { $(
        #[doc = concat!("The layout of ", stringify!($api), ".")]
        #[allow(non_upper_case_globals)]
        pub static $api: $crate::guard::Shape =
            $crate::guard::Shape { flexible: $flexible, fields: $crate::guard::fields!([] $($fields)*) };
    )*
        /// All layouts with the names of their APIs.
        pub static ALL: &[(&str, &$crate::guard::Shape)] = &[$( (stringify!($api), &$api) ),*];
    };
}

macro_rules! fields {
    ([$($done:tt)*]) => { &[$($done)*] };
    // Parse a field's name, versions (`3+` or `3-12`) and optional tag. The `@kind` rules then parse its type.
    ([$($done:tt)*] $name:tt $from:literal + $(tag $tag:literal)? : $($rest:tt)*) => {
        $crate::guard::fields!(@kind [$($done)*] ($name, $from, i16::MAX, [$($tag)?]) $($rest)*)
    };
    ([$($done:tt)*] $name:tt $from:literal - $to:literal $(tag $tag:literal)? : $($rest:tt)*) => {
        $crate::guard::fields!(@kind [$($done)*] ($name, $from, $to, [$($tag)?]) $($rest)*)
    };
    (@kind [$($done:tt)*] $v:tt array { $($sub:tt)* } $($rest:tt)*) => {
        $crate::guard::fields!([$($done)* $crate::guard::field!($v $crate::guard::Kind::ArrayOf(&$crate::guard::Kind::Group($crate::guard::fields!([] $($sub)*)))),] $($rest)*)
    };
    (@kind [$($done:tt)*] $v:tt group { $($sub:tt)* } $($rest:tt)*) => {
        $crate::guard::fields!([$($done)* $crate::guard::field!($v $crate::guard::Kind::Group($crate::guard::fields!([] $($sub)*))),] $($rest)*)
    };
    (@kind [$($done:tt)*] $v:tt nullable { $($sub:tt)* } $($rest:tt)*) => {
        $crate::guard::fields!([$($done)* $crate::guard::field!($v $crate::guard::Kind::Nullable($crate::guard::fields!([] $($sub)*))),] $($rest)*)
    };
    (@kind [$($done:tt)*] $v:tt array $kind:ident; $($rest:tt)*) => {
        $crate::guard::fields!([$($done)* $crate::guard::field!($v $crate::guard::Kind::ArrayOf(&$crate::guard::kind!($kind))),] $($rest)*)
    };
    (@kind [$($done:tt)*] $v:tt $kind:ident; $($rest:tt)*) => {
        $crate::guard::fields!([$($done)* $crate::guard::field!($v $crate::guard::kind!($kind)),] $($rest)*)
    };
}

macro_rules! field {
    (($name:tt, $from:expr, $to:expr, [$($tag:literal)?]) $($kind:tt)*) => {
        $crate::guard::Field {
            from: $from,
            to: $to,
            tag: [$(Some($tag),)? None][0],
            kind: $($kind)*,
            is_error_code: $crate::guard::is_error_code(stringify!($name)),
        }
    };
}

macro_rules! kind {
    (int8) => {
        $crate::guard::Kind::Fixed(1)
    };
    (int16) => {
        $crate::guard::Kind::Fixed(2)
    };
    (int32) => {
        $crate::guard::Kind::Fixed(4)
    };
    (int64) => {
        $crate::guard::Kind::Fixed(8)
    };
    (uuid) => {
        $crate::guard::Kind::Fixed(16)
    };
    (string) => {
        $crate::guard::Kind::Text
    };
    (bytes) => {
        $crate::guard::Kind::Blob
    };
    (records) => {
        $crate::guard::Kind::Blob
    };
}

pub(super) use {field, fields, kind, shapes};

/// Checks the body of a request against the layout of `version`. Returns the number of entries (array elements and
/// tagged fields).
pub fn check(shape: &Shape, version: i16, body: &[u8]) -> Result<usize, Malformed> {
    let mut walk = Walk::new(shape, version, body);
    walk.group(shape.fields)?;
    if walk.repeated_bytes > MAX_REPEATED_BYTES { Err(Malformed::Repeated) } else { Ok(walk.entries) }
}

/// Checks the body of a response. The number of entries is not limited, because it grows with the cluster.
pub(crate) fn check_response(shape: &Shape, version: i16, body: &[u8]) -> Result<(), Malformed> {
    let mut walk = Walk { is_request: false, ..Walk::new(shape, version, body) };
    walk.group(shape.fields)
}

#[derive(Clone, Copy)]
struct Walk<'a> {
    rest: &'a [u8],
    version: i16,
    flexible: bool,
    entries: usize,
    /// The running total that is checked against [`MAX_REPEATED_BYTES`].
    repeated_bytes: usize,
    /// True if [`MAX_ENTRIES`] and [`MAX_STRING`] apply.
    is_request: bool,
}

impl<'a> Walk<'a> {
    /// Starts at the beginning of a request's body.
    fn new(shape: &Shape, version: i16, body: &'a [u8]) -> Self {
        let flexible = version >= shape.flexible;
        Self { rest: body, version, flexible, entries: 0, repeated_bytes: 0, is_request: true }
    }

    fn skip(&mut self, n: usize) -> Result<(), Malformed> {
        self.rest = self.rest.get(n..).ok_or(Malformed::Truncated)?;
        Ok(())
    }

    fn byte(&mut self) -> Result<u8, Malformed> {
        let (first, rest) = self.rest.split_first().ok_or(Malformed::Truncated)?;
        self.rest = rest;
        Ok(*first)
    }

    fn int<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        let (first, rest) = self.rest.split_first_chunk::<N>().ok_or(Malformed::Truncated)?;
        self.rest = rest;
        Ok(*first)
    }

    fn varint(&mut self) -> Result<u32, Malformed> {
        model::varint::read(|| self.byte().ok()).map_err(|error| match error {
            model::varint::Error::Truncated => Malformed::Truncated,
            model::varint::Error::TooLong => Malformed::Length,
        })
    }

    /// Reads a length in the encoding of this version; `None` is null. In non-flexible versions, `long` selects a
    /// four-byte length instead of a two-byte one.
    fn length(&mut self, long: bool) -> Result<Option<usize>, Malformed> {
        let length = if self.flexible {
            i64::from(self.varint()?) - 1
        } else if long {
            i64::from(i32::from_be_bytes(self.int()?))
        } else {
            i64::from(i16::from_be_bytes(self.int()?))
        };
        match length {
            -1 => Ok(None),
            _ => usize::try_from(length).map(Some).map_err(|_| Malformed::Length),
        }
    }

    fn entry(&mut self) -> Result<(), Malformed> {
        self.entries += 1;
        if self.entries > MAX_ENTRIES && self.is_request { Err(Malformed::TooMany(MAX_ENTRIES)) } else { Ok(()) }
    }

    fn one(&mut self, kind: &Kind) -> Result<(), Malformed> {
        match kind {
            Kind::Fixed(n) => self.skip(*n),
            Kind::Text => match self.length(false)?.unwrap_or(0) {
                n if n > MAX_STRING && self.is_request => Err(Malformed::LongString(n)),
                n => self.skip(n),
            },
            Kind::Blob => self.length(true)?.map_or(Ok(()), |n| self.skip(n)),
            Kind::ArrayOf(element) => {
                let length = self.length(true)?.unwrap_or(0);
                // Every element takes at least one byte, so reject a count that exceeds the remaining bytes.
                if length > self.rest.len() {
                    return Err(Malformed::Truncated);
                }
                for _ in 0..length {
                    self.entry()?;
                    self.one(element)?;
                }
                Ok(())
            }
            Kind::Group(fields) => self.group(fields),
            Kind::Nullable(fields) => {
                if (self.byte()? as i8) < 0 {
                    return Ok(());
                }
                self.group(fields)
            }
        }
    }

    fn group(&mut self, fields: &[Field]) -> Result<(), Malformed> {
        let version = self.version;
        let in_version = |field: &&Field| field.from <= version && version <= field.to;
        let (entries_before, mut string_bytes) = (self.entries, 0);
        for field in fields.iter().filter(|f| f.tag.is_none()).filter(in_version) {
            let unread = self.rest.len();
            self.one(&field.kind)?;
            if matches!(field.kind, Kind::Text) {
                string_bytes += unread - self.rest.len();
            }
        }
        self.repeated_bytes += string_bytes * (self.entries - entries_before);
        if !self.flexible {
            return Ok(());
        }
        for _ in 0..self.varint()? {
            self.entry()?;
            let (tag, size) = (self.varint()?, self.varint()? as usize);
            let content = self.rest.get(..size).ok_or(Malformed::Truncated)?;
            if let Some(field) = fields.iter().filter(in_version).find(|f| f.tag == Some(tag)) {
                let mut inside = Walk { rest: content, entries: self.entries, ..*self };
                inside.one(&field.kind)?;
                if !inside.rest.is_empty() {
                    return Err(Malformed::Tag(tag));
                }
                self.entries = inside.entries;
            }
            self.skip(size)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request_shapes;

    #[test]
    fn declared_lengths_are_checked_against_the_frame() {
        // Metadata v1: an array of 2^31-1 topics, declared in four bytes.
        assert_eq!(check(&request_shapes::Metadata, 1, &[0x7f, 0xff, 0xff, 0xff]), Err(Malformed::Truncated));
        assert_eq!(check(&request_shapes::Metadata, 1, &[0xff, 0xff, 0xff, 0xfe]), Err(Malformed::Length));
        // Metadata v9: the array length is a varint, here of five bytes.
        assert_eq!(check(&request_shapes::Metadata, 9, &[0xff, 0xff, 0xff, 0xff, 0x0f, 0]), Err(Malformed::Truncated));
        assert_eq!(check(&request_shapes::Metadata, 9, &[0xff, 0xff, 0xff, 0xff, 0xff, 1]), Err(Malformed::Length));
    }

    #[test]
    fn entries_are_counted_and_limited() {
        let mut body = 100_000i32.to_be_bytes().to_vec();
        body.extend(std::iter::repeat_n(0, 200_000));
        assert_eq!(check(&request_shapes::Metadata, 1, &body), Ok(100_000));
        let mut body = 300_000i32.to_be_bytes().to_vec();
        body.extend(std::iter::repeat_n(0, 600_000));
        assert_eq!(check(&request_shapes::Metadata, 1, &body), Err(Malformed::TooMany(MAX_ENTRIES)));
    }

    #[test]
    fn a_tagged_field_must_fit_in_the_frame() {
        // DescribeCluster v2: three one-byte fields, then one unknown tagged field of two bytes.
        assert_eq!(check(&request_shapes::DescribeCluster, 2, &[0, 1, 0, 1, 99, 2, 7, 7]), Ok(1));
        assert_eq!(check(&request_shapes::DescribeCluster, 2, &[0, 1, 0, 1, 99, 3, 7, 7]), Err(Malformed::Truncated));
    }

    #[test]
    fn a_request_with_a_long_topic_name_and_many_partitions_is_rejected() {
        // ElectLeaders v0: one topic with its partitions, then a timeout.
        let elect = |name_len: u16, partitions: u32| {
            let (text, numbers) = (vec![b'x'; name_len.into()], vec![0; 4 * partitions as usize + 4]);
            let body =
                [&[0, 0, 0, 1][..], &name_len.to_be_bytes(), &text, &partitions.to_be_bytes(), &numbers].concat();
            check(&request_shapes::ElectLeaders, 0, &body)
        };
        assert_eq!(elect(249, 249_999), Ok(MAX_ENTRIES));
        assert_eq!(elect(32_767, 2_000), Ok(2_001));
        assert_eq!(elect(32_767, 3_000), Err(Malformed::Repeated));
    }

    #[test]
    fn compact_strings_are_limited_to_32767_bytes() {
        // FindCoordinator v3: a key, its type, no tags.
        let body = |prefix: [u8; 3], key: Vec<u8>| [prefix.to_vec(), key, vec![0, 0]].concat();
        let shape = &request_shapes::FindCoordinator;
        assert_eq!(check(shape, 3, &body([0x80, 0x80, 2], vec![b'x'; 32_767])), Ok(0));
        assert!(check(shape, 3, &body([0x81, 0x80, 2], vec![b'x'; 32_768])).is_err());
        // Each invalid byte would become U+FFFD (three bytes), which makes the string too long.
        assert!(replace_invalid_utf8(shape, 3, &body([0x80, 0x80, 2], vec![0xff; 32_767])).is_none());
    }
}
