//! Reads the schema ids of a batch's records, in the pass that validates them.

use super::scan::{VISIBLE_BYTES, Visitor, scan};
use super::{Batch, PartialRecord, Scan};
use crate::{RecordPart, SchemaDemand, SchemaId, SchemaTag, SubjectStrategy};

const KEY_HEADER: &[u8] = b"__key_schema_id";
const VALUE_HEADER: &[u8] = b"__value_schema_id";

// The scan truncates fields to `VISIBLE_BYTES`. A truncated header name must not equal one of the two names above, and
// a schema id must never be truncated.
const _: () = assert!(VALUE_HEADER.len() < VISIBLE_BYTES && SchemaId::MAX_LEN <= VISIBLE_BYTES);

/// Does what [`for_each_partial_record`](super::for_each_partial_record) does, and also passes the tags that must be
/// checked: the key's, and then the value's. A null key or value needs no schema. As in deserializers, a schema id in a
/// header takes precedence over the id in the key or value.
pub fn for_each_tagged_record(
    batch: &Batch<'_>,
    limit: usize,
    demand: SchemaDemand,
    visit: impl FnMut(PartialRecord, [Option<SchemaTag>; 2]),
) -> Scan {
    let key = PartReader::new(RecordPart::Key, demand.key);
    let value = PartReader::new(RecordPart::Value, demand.value);
    scan(batch, limit, &mut TagReader { key, value, visit })
}

struct TagReader<F> {
    key: PartReader,
    value: PartReader,
    visit: F,
}

impl<F: FnMut(PartialRecord, [Option<SchemaTag>; 2])> Visitor for TagReader<F> {
    /// On a topic with schemas, a batch that is too large gets MESSAGE_TOO_LARGE, whatever its records look like.
    const DECOMPRESSES_ALL: bool = true;

    #[inline(always)]
    fn key(&mut self, key: Option<&[u8]>) {
        self.key.read_field(key);
    }

    #[inline(always)]
    fn value(&mut self, value: Option<&[u8]>) {
        self.value.read_field(value);
    }

    #[inline]
    fn header(&mut self, key: &[u8], value: Option<&[u8]>) {
        match key {
            KEY_HEADER => self.key.read_header(value),
            VALUE_HEADER => self.value.read_header(value),
            _ => {}
        }
    }

    #[inline(always)]
    fn record(&mut self, record: PartialRecord) {
        (self.visit)(record, [self.key.tag, self.value.tag]);
    }
}

/// Finds the tag of the current record's key, or that of its value.
struct PartReader {
    part: RecordPart,
    /// `None` if this part needs no schema.
    strategy: Option<SubjectStrategy>,
    /// The id in the key or value itself.
    own_id: Option<SchemaId>,
    tag: Option<SchemaTag>,
}

impl PartReader {
    fn new(part: RecordPart, strategy: Option<SubjectStrategy>) -> Self {
        Self { part, strategy, own_id: None, tag: None }
    }

    #[inline(always)]
    fn read_field(&mut self, field: Option<&[u8]>) {
        let Some(strategy) = self.strategy else { return };
        let Some(field) = field else {
            self.tag = None;
            return;
        };
        self.own_id = SchemaId::read(field);
        self.tag = Some(SchemaTag { part: self.part, strategy, id: self.own_id });
    }

    /// Only the last header of a name counts. If that header is null, the id in the key or value applies.
    fn read_header(&mut self, header: Option<&[u8]>) {
        if let Some(tag) = &mut self.tag {
            tag.id = header.map_or(self.own_id, SchemaId::read);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;
    use crate::batch::{BatchBuilder, BatchSettings, Compression, Header};

    #[test]
    fn ids_are_found_in_records_that_are_larger_than_the_window() {
        let field = |id: u8| [&[0, 0, 0, 0, id][..], &[7; 100_000]].concat();
        let guid = [1; 17];
        let long_name = [VALUE_HEADER, &[b'x'; 100]].concat();
        let in_header = Header { key: VALUE_HEADER, value: Some(&guid) };
        let null_header = Header { key: VALUE_HEADER, value: None };
        let other_header = Header { key: &long_name, value: Some(&guid) };
        let demand = SchemaDemand { key: Some(SubjectStrategy::Topic), value: Some(SubjectStrategy::Record) };
        let number = |id| Some(Some(SchemaId::Number(id)));
        let expected =
            [[number(1), number(2)], [None, Some(SchemaId::read(&guid))], [Some(None), number(4)], [number(5), None]];
        for compression in [Compression::None, Compression::Gzip, Compression::Lz4] {
            let mut builder = BatchBuilder::new(BatchSettings { compression, ..BatchSettings::default() });
            builder.append(Some(&field(1)), Some(&field(2)), &[other_header], Timestamp(1));
            builder.append(None, Some(&field(3)), &[in_header], Timestamp(1));
            builder.append(Some(b"plain"), Some(&field(4)), &[in_header, null_header], Timestamp(1));
            builder.append(Some(&field(5)), None, &[in_header], Timestamp(1));
            let bytes = builder.build().unwrap();
            let mut ids = Vec::new();
            let scan = for_each_tagged_record(&Batch::first(&bytes).unwrap(), usize::MAX, demand, |_, tags| {
                ids.push(tags.map(|tag| Some(tag?.id)));
            });
            assert_eq!(scan.outcome, Ok(()));
            assert_eq!(ids, expected, "{compression:?}");
        }
    }
}
