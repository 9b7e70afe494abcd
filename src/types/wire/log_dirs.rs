//! DescribeLogDirs v1 to v5. The codec crate (`kafka_protocol`) does not yet support v5, which reports cordoned
//! directories (KIP-1066). A v5 response can be encoded here, but not decoded.

use anyhow::{Result, bail};
use bytes::BytesMut;
use kafka_protocol::messages::{DescribeLogDirsRequest, describe_log_dirs_response as codec};
use kafka_protocol::protocol::buf::{ByteBuf, ByteBufMut};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message, Request, VersionRange};

use crate::messages::describe_log_dirs_response::DescribeLogDirsResponse;
use crate::schema::Message as _;

const NEWEST_IN_CODEC: i16 = 4;

/// The request. Its layout is the same in all flexible versions.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DescribeLogDirs(pub DescribeLogDirsRequest);

/// The codec crate's response, plus a cordoned flag per directory. A cordoned directory accepts no new partitions.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Response {
    /// The response without the cordoned flags.
    pub body: kafka_protocol::messages::DescribeLogDirsResponse,
    /// One flag for each result in `body`: true if its directory is cordoned. Missing elements mean false.
    pub cordoned: Vec<bool>,
}

impl From<kafka_protocol::messages::DescribeLogDirsResponse> for Response {
    fn from(body: kafka_protocol::messages::DescribeLogDirsResponse) -> Self {
        Self { body, cordoned: Vec::new() }
    }
}

impl Request for DescribeLogDirs {
    const KEY: i16 = 35;
    type Response = Response;
}

macro_rules! versions_1_to_5 {
    ($($type:ty),*) => { $( impl Message for $type {
        const VERSIONS: VersionRange = VersionRange { min: 1, max: 5 };
        const DEPRECATED_VERSIONS: Option<VersionRange> = None;
    } )* };
}
versions_1_to_5!(DescribeLogDirs, Response);

impl HeaderVersion for DescribeLogDirs {
    fn header_version(version: i16) -> i16 {
        DescribeLogDirsRequest::header_version(version.min(NEWEST_IN_CODEC))
    }
}

impl Encodable for DescribeLogDirs {
    fn encode<B: ByteBufMut>(&self, buf: &mut B, version: i16) -> Result<()> {
        self.0.encode(buf, version.min(NEWEST_IN_CODEC))
    }
    fn compute_size(&self, version: i16) -> Result<usize> {
        self.0.compute_size(version.min(NEWEST_IN_CODEC))
    }
}

impl Decodable for DescribeLogDirs {
    fn decode<B: ByteBuf>(buf: &mut B, version: i16) -> Result<Self> {
        DescribeLogDirsRequest::decode(buf, version.min(NEWEST_IN_CODEC)).map(Self)
    }
}

impl HeaderVersion for Response {
    fn header_version(version: i16) -> i16 {
        kafka_protocol::messages::DescribeLogDirsResponse::header_version(version.min(NEWEST_IN_CODEC))
    }
}

impl Encodable for Response {
    fn encode<B: ByteBufMut>(&self, buf: &mut B, version: i16) -> Result<()> {
        if version <= NEWEST_IN_CODEC {
            return self.body.encode(buf, version);
        }
        // Convert the codec crate's response to the type that knows v5: encode it in a version that both types know,
        // and decode it as the other type.
        let mut bytes = BytesMut::new();
        self.body.encode(&mut bytes, NEWEST_IN_CODEC)?;
        let mut response = DescribeLogDirsResponse::decode_body(&mut bytes.split().freeze(), NEWEST_IN_CODEC)?;
        for (dir, is_cordoned) in response.results.iter_mut().zip(&self.cordoned) {
            dir.is_cordoned = *is_cordoned;
        }
        response.encode_body(&mut bytes, version)?;
        buf.put_slice(&bytes);
        Ok(())
    }

    fn compute_size(&self, version: i16) -> Result<usize> {
        let size = self.body.compute_size(version.min(NEWEST_IN_CODEC))?;
        Ok(if version <= NEWEST_IN_CODEC { size } else { size + self.body.results.len() })
    }
}

impl Decodable for Response {
    fn decode<B: ByteBuf>(buf: &mut B, version: i16) -> Result<Self> {
        if version <= NEWEST_IN_CODEC {
            let body = kafka_protocol::messages::DescribeLogDirsResponse::decode(buf, version)?;
            return Ok(body.into());
        }
        bail!("decoding DescribeLogDirs responses newer than v4 is not supported")
    }
}

/// The result for one directory.
pub type Dir = codec::DescribeLogDirsResult;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_5_adds_one_byte_per_directory() {
        let response = Response {
            body: kafka_protocol::messages::DescribeLogDirsResponse::default()
                .with_results(vec![Dir::default().with_total_bytes(7).with_usable_bytes(5)]),
            cordoned: vec![true],
        };
        let mut bytes = BytesMut::new();
        response.encode(&mut bytes, 5).unwrap();
        assert_eq!(bytes.len(), response.compute_size(5).unwrap());
        // The expected fields: throttle time, error code, one result (error code, empty path, no topics, total bytes,
        // usable bytes, cordoned flag, no tagged fields), no tagged fields.
        let expected = [[0; 6].as_slice(), &[2, 0, 0, 1, 1, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 5, 1, 0, 0]];
        assert_eq!(bytes[..], expected.concat());
    }
}
