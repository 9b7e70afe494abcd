//! Finds the error codes in an encoded response of any API, by walking over the layout of the response. So no handler
//! has to count its own errors, and the errors in forwarded responses are counted too.

use std::sync::LazyLock;

use crate::guard::{Field, Kind, Shape};
use crate::{ApiKey, Chunk, Context, Slice, response_shapes, tool_response_shapes};

/// The layouts of the responses that Ottla only sends and never receives. The other tables of layouts lack them,
/// because those tables cover only what Ottla decodes. A layout here may omit the fields after its last error code.
mod beginnings {
    crate::guard::shapes! {
        AddOffsetsToTxn, flexible 3+ { throttle_time_ms 0+: int32; error_code 0+: int16; }
        EndTxn, flexible 3+ { throttle_time_ms 0+: int32; error_code 0+: int16; }
        GetTelemetrySubscriptions, flexible 0+ { throttle_time_ms 0+: int32; error_code 0+: int16; }
        Heartbeat, flexible 4+ { throttle_time_ms 1+: int32; error_code 0+: int16; }
        JoinGroup, flexible 6+ { throttle_time_ms 2+: int32; error_code 0+: int16; }
        OffsetForLeaderEpoch, flexible 4+ {
            throttle_time_ms 2+: int32;
            topics 0+: array {
                topic 0+: string;
                partitions 0+: array { error_code 0+: int16; partition 0+: int32; epoch 1+: int32; end 0+: int64; }
            }
        }
        PushTelemetry, flexible 0+ { throttle_time_ms 0+: int32; error_code 0+: int16; }
        SyncGroup, flexible 4+ { throttle_time_ms 1+: int32; error_code 0+: int16; }
    }
}

static BY_KEY: LazyLock<Vec<Option<&'static Shape>>> = LazyLock::new(|| {
    let all = [response_shapes::ALL, tool_response_shapes::ALL, beginnings::ALL].concat();
    let of_key = |key: i16| {
        let api = format!("{:?}", ApiKey::try_from(key).ok()?);
        all.iter().find(|(name, _)| *name == api).map(|(_, shape)| *shape)
    };
    (0..128).map(of_key).collect()
});

/// The layout of the response to one request.
#[derive(Clone, Copy, Debug)]
pub struct ResponseLayout {
    /// The API.
    pub api: ApiKey,
    version: i16,
    shape: &'static Shape,
}

impl ResponseLayout {
    /// Returns `None` if the layout is not known.
    pub fn of(context: &Context) -> Option<Self> {
        let api = context.key();
        Some(Self { api, version: context.version(), shape: (*BY_KEY.get(api as usize)?)? })
    }

    /// Calls `visit` with each nonzero error code in `frame`, which must include its length prefix and header.
    pub fn for_each_error<S: Slice>(self, frame: &[Chunk<S>], visit: &mut dyn FnMut(i16)) {
        let is_flexible = self.version >= self.shape.flexible;
        let mut walk = Walk { chunks: frame, position: 0, version: self.version, is_flexible, visit };
        // Skip the length, the correlation id and, in a flexible header, the count of tagged fields.
        walk.position = 8 + usize::from(self.api.response_header_version(self.version) > 0);
        walk.group(self.shape.fields);
    }
}

struct Walk<'a, S> {
    chunks: &'a [Chunk<S>],
    /// The next byte to read, counted from the start of the first of `chunks`. It may lie in a later chunk.
    position: usize,
    version: i16,
    is_flexible: bool,
    visit: &'a mut dyn FnMut(i16),
}

impl<S: Slice> Walk<'_, S> {
    fn byte(&mut self) -> Option<u8> {
        while self.position >= self.chunks.first()?.size() {
            self.position -= self.chunks.split_off_first()?.size();
        }
        let Chunk::Bytes(bytes) = self.chunks.first()? else { return None };
        self.position += 1;
        Some(bytes[self.position - 1])
    }

    fn int16(&mut self) -> Option<i16> {
        Some(i16::from_be_bytes([self.byte()?, self.byte()?]))
    }

    fn varint(&mut self) -> Option<usize> {
        Some(model::varint::read(|| self.byte()).ok()? as usize)
    }

    /// Reads the length of a string, a byte array or an array. Returns 0 if the value is null.
    fn length(&mut self, kind: &Kind) -> Option<usize> {
        let length = match kind {
            _ if self.is_flexible => return Some(self.varint()?.saturating_sub(1)),
            Kind::Text => self.int16()?.into(),
            _ => i32::from_be_bytes([self.byte()?, self.byte()?, self.byte()?, self.byte()?]),
        };
        Some(usize::try_from(length).unwrap_or(0))
    }

    fn group(&mut self, fields: &[Field]) -> Option<()> {
        let version = self.version;
        for field in fields.iter().filter(|field| field.tag.is_none() && (field.from..=field.to).contains(&version)) {
            if !field.is_error_code {
                self.value(&field.kind)?;
                continue;
            }
            let code = self.int16()?;
            if code != 0 {
                (self.visit)(code);
            }
        }
        let tagged_fields = if self.is_flexible { self.varint()? } else { 0 };
        for _ in 0..tagged_fields {
            self.varint()?;
            let size = self.varint()?;
            self.position += size;
        }
        Some(())
    }

    fn value(&mut self, kind: &Kind) -> Option<()> {
        let size = match kind {
            Kind::Fixed(size) => *size,
            Kind::Text | Kind::Blob => self.length(kind)?,
            Kind::ArrayOf(Kind::Fixed(size)) => size * self.length(kind)?,
            Kind::ArrayOf(element) => return (0..self.length(kind)?).try_for_each(|_| self.value(element)),
            Kind::Nullable(_) if self.byte()? >= 0x80 => 0,
            Kind::Nullable(fields) | Kind::Group(fields) => return self.group(fields),
        };
        self.position += size;
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use bytes::{Bytes, BytesMut};
    use kafka_protocol::messages::fetch_response::{FetchResponse, FetchableTopicResponse, PartitionData};
    use kafka_protocol::protocol::Encodable;

    use super::*;

    struct InFile(usize);

    impl Slice for InFile {
        fn len(&self) -> usize {
            self.0
        }
    }

    #[test]
    fn an_error_is_found_behind_records_that_are_sent_from_a_file() {
        for (version, header) in [(4, 8), (12, 9), (17, 9)] {
            let with_records = PartitionData::default().with_records(Some(Bytes::from(vec![7; 300])));
            let partitions = vec![with_records, PartitionData::default().with_error_code(6)];
            let topics = vec![FetchableTopicResponse::default().with_partitions(partitions)];
            let mut frame = BytesMut::zeroed(header);
            FetchResponse::default().with_responses(topics).encode(&mut frame, version).unwrap();
            let frame = frame.freeze();
            let at = frame.iter().position(|byte| *byte == 7).unwrap();
            let chunks =
                [Chunk::Bytes(frame.slice(..at)), Chunk::Slice(InFile(300)), Chunk::Bytes(frame.slice(at + 300..))];
            let mut found = Vec::new();
            let layout = ResponseLayout { api: ApiKey::Fetch, version, shape: BY_KEY[1].unwrap() };
            layout.for_each_error(&chunks, &mut |code| found.push(code));
            assert_eq!(found, [6], "version {version}");
        }
    }
}
