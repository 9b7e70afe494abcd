//! Decompresses gzip as Java does (`GZIPInputStream`): concatenated gzip streams ("members") are all read, and bytes
//! after the last one are ignored. A producer's member is refused if its header has reserved flags or a very long name.
//! Java accepts such a header, but librdkafka and earlier releases of Ottla cannot read the batch.

use std::io::{self, Read};

use flate2::{Crc, Decompress, FlushDecompress, Status};

use super::compression::Provenance;

/// The magic number, and the only compression method (deflate).
const MAGIC: [u8; 3] = [0x1f, 0x8b, 8];
const HAS_CHECKSUM: u8 = 2;
const HAS_EXTRA: u8 = 4;
const HAS_NAME: u8 = 8;
const HAS_COMMENT: u8 = 16;
const RESERVED_FLAGS: u8 = 0xe0;
/// The longest name or comment that Ottla 0.5.0 and earlier can read.
const MAX_USUAL_TEXT: usize = 65_535;

/// The zeros that a gzip stream (a "member") in a stored batch reads if it refers to bytes before its own start.
///
/// No Kafka consumer can read such a member, so a producer's is refused. But Ottla 0.5.0 and earlier accepted it, and
/// read those bytes as zeros. Stored batches are read in the same way. Otherwise one such batch would stop the
/// compaction of its log for good. The member's checksum proves that the result is the one that was validated.
static BEFORE_START: [u8; 32 << 10] = [0; 32 << 10];

/// Decompresses all members.
pub(super) struct Reader<'a> {
    rest: &'a [u8],
    provenance: Provenance,
    position: Position,
    inflater: Decompress,
    /// The checksum and the length of what the current member has yielded.
    crc: Crc,
}

enum Position {
    Start,
    InMember,
    /// The member's data has ended. Its trailer is checked only by the next read, so that an invalid record among the
    /// last bytes is reported before a wrong checksum, as in Kafka.
    AtTrailer,
    End,
}

impl<'a> Reader<'a> {
    pub(super) fn new(bytes: &'a [u8], provenance: Provenance) -> Self {
        Self { rest: bytes, provenance, position: Position::Start, inflater: Decompress::new(false), crc: Crc::new() }
    }

    fn begin_first_member(&mut self) -> io::Result<()> {
        let header = Header::read(self.rest).ok_or(io::ErrorKind::InvalidData)?;
        if header.is_unusual && self.provenance == Provenance::Producer {
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.begin_member(header.body)
    }

    fn begin_member(&mut self, body: &'a [u8]) -> io::Result<()> {
        self.rest = body;
        self.position = Position::InMember;
        if self.provenance == Provenance::Log {
            self.inflater.set_dictionary(&BEFORE_START)?;
        }
        Ok(())
    }

    /// Decompresses more of the current member into `out`, and returns the number of bytes written.
    fn inflate(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read_before = self.inflater.total_in();
        let written_before = self.inflater.total_out();
        let status = self.inflater.decompress(self.rest, out, FlushDecompress::None)?;
        let read = (self.inflater.total_in() - read_before) as usize;
        let written = (self.inflater.total_out() - written_before) as usize;
        self.rest = self.rest.get(read..).unwrap_or_default();
        self.crc.update(out.get(..written).unwrap_or_default());
        if status == Status::StreamEnd {
            self.position = Position::AtTrailer;
        } else if read == 0 && written == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(written)
    }

    /// Checks the member's trailer, and begins the next member if there is one.
    fn end_member(&mut self) -> io::Result<()> {
        let (checksum, rest) = self.rest.split_first_chunk().ok_or(io::ErrorKind::UnexpectedEof)?;
        let (length, rest) = rest.split_first_chunk().ok_or(io::ErrorKind::UnexpectedEof)?;
        if u32::from_le_bytes(*checksum) != self.crc.sum() || u32::from_le_bytes(*length) != self.crc.amount() {
            return Err(io::ErrorKind::InvalidData.into());
        }
        // Treat trailing bytes that do not begin with a header as the end of the stream, as Java does.
        self.position = Position::End;
        let Some(header) = Header::read(rest) else { return Ok(()) };
        // If a later member has an unusual header, Java reads that member, but Ottla 0.5.0 and earlier ignored it as
        // trailing bytes. Stored batches are still read in that way. So a producer's batch must be refused here, or the
        // member's records would be lost once it is stored.
        if header.is_unusual {
            return match self.provenance {
                Provenance::Producer => Err(io::ErrorKind::InvalidData.into()),
                Provenance::Log => Ok(()),
            };
        }
        self.inflater.reset(false);
        self.crc.reset();
        self.begin_member(header.body)
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let mut written = 0;
        while written == 0 && !out.is_empty() {
            match self.position {
                Position::Start => self.begin_first_member()?,
                Position::AtTrailer => self.end_member()?,
                Position::InMember => written = self.inflate(out)?,
                Position::End => break,
            }
        }
        Ok(written)
    }
}

/// The header of a member (RFC 1952, 2.3).
struct Header<'a> {
    /// All bytes after the header.
    body: &'a [u8],
    /// True if the header has reserved flags, or a name or a comment of 64 KiB or more.
    is_unusual: bool,
}

impl<'a> Header<'a> {
    /// Returns `None` if `bytes` do not begin with a header that Java accepts.
    fn read(bytes: &'a [u8]) -> Option<Self> {
        let (flags, rest) = bytes.strip_prefix(&MAGIC)?.split_first()?;
        let mut is_unusual = flags & RESERVED_FLAGS != 0;
        // Skip the modification time, the extra flags and the operating system.
        let mut rest = rest.get(6..)?;
        if flags & HAS_EXTRA != 0 {
            let (length, extra) = rest.split_first_chunk()?;
            rest = extra.get(usize::from(u16::from_le_bytes(*length))..)?;
        }
        for text in [HAS_NAME, HAS_COMMENT] {
            if flags & text != 0 {
                let length = rest.iter().position(|byte| *byte == 0)?;
                is_unusual |= length > MAX_USUAL_TEXT;
                rest = rest.get(length + 1..)?;
            }
        }
        if flags & HAS_CHECKSUM != 0 {
            let mut crc = Crc::new();
            crc.update(bytes.get(..bytes.len() - rest.len())?);
            rest = rest.strip_prefix(&(crc.sum() as u16).to_le_bytes())?;
        }
        Some(Self { body: rest, is_unusual })
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::write::GzEncoder;

    use super::*;

    fn member(text: &str) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(text.as_bytes()).unwrap();
        encoder.finish().unwrap()
    }

    fn read(bytes: &[u8]) -> Option<String> {
        io::read_to_string(Reader::new(bytes, Provenance::Producer)).ok()
    }

    #[test]
    fn bytes_after_the_last_member_are_ignored() {
        let members = [member("one,"), member(""), member("two")].concat();
        for trailing in [b"".as_slice(), b"\0\0rubbish", &member("three")[..9]] {
            assert_eq!(read(&[&members, trailing].concat()).as_deref(), Some("one,two"));
        }
        assert_eq!(read(b"rubbish"), None);
    }

    #[test]
    fn a_member_must_be_complete_and_match_its_trailer() {
        let whole = member("one");
        for length in 0..whole.len() {
            assert_eq!(read(&whole[..length]), None, "the first {length} bytes");
        }
        for at in whole.len() - 8..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            assert_eq!(read(&damaged), None, "byte {at}");
            assert_eq!(read(&[whole.clone(), damaged].concat()), None, "byte {at} of a second member");
        }
    }

    #[test]
    fn a_later_member_with_an_unusual_header_is_refused_unless_it_is_stored() {
        let mut second = member("two");
        second[3] = RESERVED_FLAGS;
        let bytes = [member("one"), second].concat();
        assert_eq!(read(&bytes), None);
        assert_eq!(io::read_to_string(Reader::new(&bytes, Provenance::Log)).unwrap(), "one");
    }

    #[test]
    fn headers_are_read_as_in_java() {
        let body = &member("one")[10..];
        let header = |flags: u8, fields: &[u8]| [&MAGIC[..], &[flags], &[0; 6], fields].concat();
        let long_name = [vec![b'n'; 70_000], vec![0]].concat();
        let mut full = header(HAS_CHECKSUM | HAS_EXTRA | HAS_NAME | HAS_COMMENT, b"\x02\0\0\0name\0comment\0");
        let mut crc = Crc::new();
        crc.update(&full);
        full.extend((crc.sum() as u16).to_le_bytes());
        assert_eq!(read(&[&full, body].concat()).as_deref(), Some("one"));
        for unusual in [header(0xe0, b""), header(HAS_NAME, &long_name)] {
            let bytes = [&unusual, body].concat();
            assert_eq!(read(&bytes), None, "a producer's unusual header should be refused");
            assert_eq!(io::read_to_string(Reader::new(&bytes, Provenance::Log)).unwrap(), "one");
        }
        full[4] ^= 1;
        assert_eq!(read(&[&full, body].concat()), None, "a wrong header checksum should be rejected");
    }
}
