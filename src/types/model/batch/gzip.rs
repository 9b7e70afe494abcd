//! Decompresses gzip as Java does (`GZIPInputStream`): concatenated gzip streams ("members") are all read, and bytes
//! after the last one are ignored.

use std::io::{self, Read};

use flate2::bufread::GzDecoder;

/// Decompresses all members.
pub(super) struct Reader<'a> {
    member: GzDecoder<&'a [u8]>,
    is_first: bool,
}

impl<'a> Reader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { member: GzDecoder::new(bytes), is_first: true }
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.member.read(out) {
                Ok(0) if !out.is_empty() && !self.member.get_ref().is_empty() && self.member.header().is_some() => {
                    self.member = GzDecoder::new(*self.member.get_ref());
                    self.is_first = false;
                }
                // Treat trailing bytes that are not a gzip member as the end of the stream, as Java does.
                Err(_) if !self.is_first && self.member.header().is_none() => return Ok(0),
                read => return read,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::write::GzEncoder;

    use super::*;

    #[test]
    fn bytes_after_the_last_member_are_ignored() {
        let member = |text: &str| {
            let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(text.as_bytes()).unwrap();
            encoder.finish().unwrap()
        };
        let read = |bytes: &[u8]| {
            let mut out = String::new();
            Reader::new(bytes).read_to_string(&mut out).map(|_| out).map_err(|error| error.kind())
        };
        let two = [member("one,"), member("two")].concat();
        assert_eq!(read(&two).as_deref(), Ok("one,two"));
        assert_eq!(read(&[&two, b"\0\0rubbish".as_slice()].concat()).as_deref(), Ok("one,two"));
        assert!(read(b"rubbish").is_err());
        assert!(read(&member("one")[..15]).is_err(), "an incomplete first member should be rejected");
    }
}
