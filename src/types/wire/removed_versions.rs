//! Serves the request versions that Apache Kafka 4 has removed (KIP-896), for clients that work with Kafka 3.
//!
//! Such a request is translated to the oldest version that Kafka 4 still has, and the response is translated back. So
//! no handler and no controller ever sees a removed version.

mod table;
#[cfg(test)]
mod tests;

use bytes::Bytes;

use crate::guard::MAX_ENTRIES;
use crate::{ApiKey, Chunk, EncodedResponse, Malformed, Slice};

/// How a removed version is served.
#[derive(Debug)]
pub struct RemovedVersion {
    api: ApiKey,
    version: i16,
    /// The version to which the request is translated. `None` if requests of the removed version are refused. In that
    /// case, the steps in the field `request` build the body of the error response from the client's request.
    served_as: Option<i16>,
    request: &'static [Step],
    response: &'static [Step],
}

/// What is done with the next field of a message. Whatever follows the last step is copied.
#[derive(Debug)]
enum Step {
    /// Copies this many bytes.
    Keep(usize),
    KeepString,
    /// Copies the length of an array, and takes the steps for each element.
    Each(&'static [Step]),
    /// Takes the steps, and discards their output.
    Omit(&'static [Step]),
    Insert(&'static [u8]),
    /// Turns an offset into a list with that one offset. The offset -1 becomes an empty list.
    OffsetAsList,
}

/// What becomes of a request in a removed version.
#[derive(Debug, PartialEq, Eq)]
pub enum Rewritten {
    /// The request in a version that is served, without its length prefix.
    Request(Bytes),
    /// The whole response.
    Response(Bytes),
}

impl RemovedVersion {
    /// Returns true if a broker serves this API from version 0 on, although Apache Kafka 4 does not.
    pub fn exists_for(api_key: i16) -> bool {
        table::ALL.iter().any(|removed| removed.api as i16 == api_key)
    }

    /// Returns the removed version that the header of a request names, if any.
    pub fn of(frame: &[u8]) -> Option<&'static Self> {
        let [0, key, 0, version @ 0..=1, ..] = *frame else { return None };
        table::ALL.iter().find(|removed| removed.api as i16 == i16::from(key) && removed.version == i16::from(version))
    }

    /// Rewrites a request with its header.
    pub fn rewrite_request(&self, frame: &[u8]) -> Result<Rewritten, Malformed> {
        let mut rewriter = Rewriter { rest: frame, out: Vec::new(), entries_left: MAX_ENTRIES };
        let Some(version) = self.served_as else {
            // The response starts with a length prefix and the correlation id. So copy the request's first 8 bytes: the
            // API key, the version and the correlation id. `with_length` then overwrites the first 4 with the length.
            rewriter.run(&[Step::Keep(8), Step::Omit(&[Step::KeepString])])?;
            rewriter.run(self.request)?;
            return Ok(Rewritten::Response(with_length(rewriter.out)));
        };
        rewriter.run(&[Step::Keep(8), Step::KeepString])?;
        let mut request = rewriter.finish(self.request)?;
        request[2..4].copy_from_slice(&version.to_be_bytes());
        Ok(Rewritten::Request(request.into()))
    }

    /// Rewrites the response to a rewritten request.
    pub fn rewrite_response<S: Slice>(&'static self, mut response: EncodedResponse<S>) -> EncodedResponse<S> {
        if let EncodedResponse::Later(later) = response {
            return EncodedResponse::Later(Box::pin(async move { self.rewrite_response(later.await) }));
        }
        if let EncodedResponse::Ready(chunks) | EncodedResponse::Throttled(chunks, _) = &mut response {
            match self.rewrite_chunks(chunks) {
                Ok(frame) => *chunks = vec![Chunk::Bytes(frame)],
                Err(error) => return EncodedResponse::Unencodable(error.to_string()),
            }
        }
        response
    }

    fn rewrite_chunks<S>(&self, chunks: &[Chunk<S>]) -> Result<Bytes, Malformed> {
        let mut frame = Vec::new();
        for chunk in chunks {
            let Chunk::Bytes(bytes) = chunk else { return Err(Malformed::Truncated) };
            frame.extend_from_slice(bytes);
        }
        let mut rewriter = Rewriter { rest: &frame, out: Vec::new(), entries_left: usize::MAX };
        rewriter.keep(8)?;
        rewriter.finish(self.response).map(with_length)
    }
}

fn with_length(mut frame: Vec<u8>) -> Bytes {
    let length = i32::try_from(frame.len() - 4).unwrap_or(i32::MAX);
    frame[..4].copy_from_slice(&length.to_be_bytes());
    frame.into()
}

struct Rewriter<'a> {
    rest: &'a [u8],
    out: Vec<u8>,
    entries_left: usize,
}

impl Rewriter<'_> {
    fn finish(mut self, steps: &[Step]) -> Result<Vec<u8>, Malformed> {
        self.run(steps)?;
        self.keep(self.rest.len())?;
        Ok(self.out)
    }

    fn run(&mut self, steps: &[Step]) -> Result<(), Malformed> {
        steps.iter().try_for_each(|step| self.step(step))
    }

    fn step(&mut self, step: &Step) -> Result<(), Malformed> {
        match *step {
            Step::Keep(bytes) => self.keep(bytes)?,
            Step::KeepString => {
                let length = usize::try_from(i16::from_be_bytes(self.peek()?)).unwrap_or(0);
                self.keep(2 + length)?;
            }
            Step::Each(steps) => {
                let count = usize::try_from(i32::from_be_bytes(self.peek()?)).unwrap_or(0);
                self.entries_left = self.entries_left.checked_sub(count).ok_or(Malformed::TooMany(MAX_ENTRIES))?;
                self.keep(4)?;
                (0..count).try_for_each(|_| self.run(steps))?;
            }
            Step::Omit(steps) => {
                let before = self.out.len();
                self.run(steps)?;
                self.out.truncate(before);
            }
            Step::Insert(bytes) => self.out.extend_from_slice(bytes),
            Step::OffsetAsList => match i64::from_be_bytes(self.peek()?) {
                -1 => self.run(&[Step::Insert(&[0, 0, 0, 0]), Step::Omit(&[Step::Keep(8)])])?,
                _ => self.run(&[Step::Insert(&[0, 0, 0, 1]), Step::Keep(8)])?,
            },
        }
        Ok(())
    }

    fn peek<const N: usize>(&self) -> Result<[u8; N], Malformed> {
        self.rest.first_chunk().copied().ok_or(Malformed::Truncated)
    }

    fn keep(&mut self, bytes: usize) -> Result<(), Malformed> {
        self.out.extend_from_slice(self.rest.split_off(..bytes).ok_or(Malformed::Truncated)?);
        Ok(())
    }
}
