//! Encodes a response that consists of one long list, one element at a time. Only the encoded bytes stay in memory.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::ResponseHeader;
use kafka_protocol::protocol::{Encodable, HeaderVersion};

use crate::schema::write_varint;
use crate::{ApiKey, Chunk, Context};

/// Buffer size at which a new chunk is started, in bytes.
const PIECE: usize = 64 << 10;

/// A response with a throttle time and one list, such as DescribeConfigs. Call [`Listing::push`] for each element, then
/// [`Listing::finish`].
#[derive(Debug)]
pub struct Listing {
    version: i16,
    is_flexible: bool,
    /// Length prefix, header, and all fields before the first element.
    head: BytesMut,
    pieces: Vec<Bytes>,
    last: BytesMut,
    len: usize,
}

impl Listing {
    /// Starts a response of type `T`. The caller must then push exactly `count` elements.
    ///
    /// # Errors
    /// The header cannot be encoded.
    pub fn new<T: HeaderVersion>(context: &Context, count: usize) -> Result<Self, String> {
        Self::with_header(context, T::header_version(context.version()), count)
    }

    fn with_header(context: &Context, header_version: i16, count: usize) -> Result<Self, String> {
        let (version, is_flexible) = (context.version(), context.shape().flexible <= context.version());
        let mut head = BytesMut::with_capacity(32);
        head.put_i32(0); // The length prefix, which `finish` fills in.
        let header = ResponseHeader::default().with_correlation_id(context.correlation_id());
        header.encode(&mut head, header_version).map_err(|error| error.to_string())?;
        if context.key() != ApiKey::DescribeGroups || version > 0 {
            head.put_i32(0); // The throttle time.
        }
        let count = u32::try_from(count).map_err(|error| error.to_string())?;
        if is_flexible {
            write_varint(&mut head, count + 1);
        } else {
            head.put_u32(count);
        }
        Ok(Self { version, is_flexible, head, pieces: Vec::new(), last: BytesMut::new(), len: 0 })
    }

    /// Returns the encoded size of the elements so far, in bytes.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns true if there are no elements yet.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Adds an element.
    ///
    /// # Errors
    /// The element sets a field that this version of the response does not have.
    pub fn push<T: Encodable>(&mut self, element: &T) -> Result<(), String> {
        let before = self.last.len();
        element.encode(&mut self.last, self.version).map_err(|error| error.to_string())?;
        self.len += self.last.len() - before;
        if self.last.len() >= PIECE {
            self.pieces.push(std::mem::take(&mut self.last).freeze());
        }
        Ok(())
    }

    /// Returns the chunks of the response.
    ///
    /// # Errors
    /// The response is longer than a frame can be.
    pub fn finish<S>(mut self) -> Result<Vec<Chunk<S>>, String> {
        if self.is_flexible {
            self.last.put_u8(0); // No tagged fields.
        }
        let length = self.head.len() - 4 + self.len + usize::from(self.is_flexible);
        let length = i32::try_from(length).map_err(|error| error.to_string())?;
        self.head[..4].copy_from_slice(&length.to_be_bytes());
        let pieces = self.pieces.into_iter().chain([self.last.freeze()]);
        Ok([self.head.freeze()].into_iter().chain(pieces).map(Chunk::Bytes).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kafka_protocol::messages::describe_groups_response::DescribedGroup;
    use kafka_protocol::messages::{DescribeGroupsResponse, GroupId};
    use kafka_protocol::protocol::{Decodable, StrBytes};
    use model::SecurityProtocol;

    use super::*;
    use crate::{Api, Header, Session};

    #[test]
    fn the_codec_decodes_a_listing_in_every_version() {
        let api = Api { key: ApiKey::DescribeGroups, min: 0, max: 6, shape: &crate::request_shapes::DescribeGroups };
        let session = Arc::new(Session::new([127, 0, 0, 1].into(), "PLAINTEXT".into(), SecurityProtocol::Plaintext));
        for (version, count) in (0..=6).flat_map(|version| [0, 1, 200, 20_000].map(|count| (version, count))) {
            let header = Header { api, version, correlation_id: 7, client_id: None, is_unknown_api_versions: false };
            let context = Context::new(header, session.clone());
            let group = |n: usize| GroupId(StrBytes::from_string(format!("group {n}")));
            let groups: Vec<_> = (0..count).map(|n| DescribedGroup::default().with_group_id(group(n))).collect();
            let mut listing = Listing::new::<DescribeGroupsResponse>(&context, count).unwrap();
            groups.iter().for_each(|group| listing.push(group).unwrap());
            let mut frame = BytesMut::new();
            for chunk in listing.finish::<()>().unwrap() {
                let Chunk::Bytes(bytes) = chunk else { panic!("the listing contains a file slice") };
                frame.extend_from_slice(&bytes);
            }
            let mut frame = frame.freeze();
            assert_eq!(frame.split_to(4)[..], (frame.len() as i32).to_be_bytes());
            let header = ResponseHeader::decode(&mut frame, DescribeGroupsResponse::header_version(version)).unwrap();
            assert_eq!(header.correlation_id, 7);
            assert_eq!(DescribeGroupsResponse::decode(&mut frame, version).unwrap().groups, groups, "{version}");
            assert!(frame.is_empty());
        }
    }
}
