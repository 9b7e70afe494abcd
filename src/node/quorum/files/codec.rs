//! Encodes and decodes the primitive types in the Raft journal and the voters' messages. Lengths are compact, as in
//! KIP-482.

/// The bytes are not a valid encoding of the expected type and version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the bytes are malformed")]
pub struct Malformed;

/// Encoder.
#[derive(Default)]
pub(crate) struct Writer(pub(crate) Vec<u8>);

impl Writer {
    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    pub(crate) fn u64(&mut self, value: u64) {
        self.bytes(&value.to_be_bytes());
    }

    pub(crate) fn i32(&mut self, value: i32) {
        self.bytes(&value.to_be_bytes());
    }

    pub(crate) fn i64(&mut self, value: i64) {
        self.bytes(&value.to_be_bytes());
    }

    /// Writes the length of a compact array or string. It is encoded as `length + 1`, because 0 means null.
    pub(crate) fn length(&mut self, length: usize) {
        model::varint::write(&mut self.0, length as u64 + 1);
    }

    pub(crate) fn string(&mut self, text: &str) {
        self.length(text.len());
        self.bytes(text.as_bytes());
    }

    /// Writes length-prefixed bytes.
    pub(crate) fn blob(&mut self, bytes: &[u8]) {
        self.length(bytes.len());
        self.bytes(bytes);
    }
}

/// Decoder.
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8], Malformed> {
        let (taken, rest) = self.0.split_at_checked(length).ok_or(Malformed)?;
        self.0 = rest;
        Ok(taken)
    }

    fn fixed<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        self.take(N)?.try_into().map_err(|_| Malformed)
    }

    pub(crate) fn u8(&mut self) -> Result<u8, Malformed> {
        self.fixed().map(u8::from_be_bytes)
    }

    pub(crate) fn u64(&mut self) -> Result<u64, Malformed> {
        self.fixed().map(u64::from_be_bytes)
    }

    pub(crate) fn i32(&mut self) -> Result<i32, Malformed> {
        self.fixed().map(i32::from_be_bytes)
    }

    pub(crate) fn i64(&mut self) -> Result<i64, Malformed> {
        self.fixed().map(i64::from_be_bytes)
    }

    pub(crate) fn uuid(&mut self) -> Result<[u8; 16], Malformed> {
        self.fixed()
    }

    fn unsigned(&mut self) -> Result<usize, Malformed> {
        Ok(model::varint::read(|| self.u8().ok()).map_err(|_| Malformed)? as usize)
    }

    /// Reads length-prefixed bytes.
    pub(crate) fn blob(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.unsigned()?.checked_sub(1).ok_or(Malformed)?;
        self.take(length)
    }

    pub(crate) fn string(&mut self) -> Result<String, Malformed> {
        let length = self.unsigned()?.checked_sub(1).ok_or(Malformed)?;
        String::from_utf8(self.take(length)?.to_vec()).map_err(|_| Malformed)
    }

    pub(crate) fn array<T>(
        &mut self,
        mut read_element: impl FnMut(&mut Self) -> Result<T, Malformed>,
    ) -> Result<Vec<T>, Malformed> {
        let length = self.unsigned()?.checked_sub(1).ok_or(Malformed)?;
        // Do not preallocate: the length is untrusted.
        let mut out = Vec::new();
        for _ in 0..length {
            out.push(read_element(self)?);
        }
        Ok(out)
    }
}
