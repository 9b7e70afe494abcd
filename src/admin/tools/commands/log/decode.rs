//! Decodes the records of internal topics.

use std::path::Path;

use model::CLUSTER_METADATA;
use model::batch::{Batch, ControlRecord, Record};
use replication::producers::END_OF_MIRROR;

/// The kind of records in a segment, which depends on its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    Metadata,
    Groups,
    Transactions,
    ShareState,
    /// Client data, which is not decoded.
    Other,
}

impl Content {
    /// Infers the kind of records in a file from the name of its directory.
    pub fn of(path: &Path) -> Self {
        let dir = path.parent().and_then(Path::file_name).and_then(|name| name.to_str()).unwrap_or_default();
        match dir.rsplit_once('-').map(|(topic, _)| topic) {
            Some(CLUSTER_METADATA) => Self::Metadata,
            Some("__consumer_offsets") => Self::Groups,
            Some("__transaction_state") => Self::Transactions,
            Some("__share_group_state") => Self::ShareState,
            _ => Self::Other,
        }
    }

    /// Describes a record; `None` if it is client data or cannot be decoded.
    pub fn describe(self, batch: &Batch<'_>, record: &Record<'_>) -> Option<String> {
        if batch.is_control() {
            let kind = ControlRecord::of(record).ok()?.kind;
            return Some(if kind == END_OF_MIRROR { "EndOfMirror".to_owned() } else { format!("{kind:?}") });
        }
        match self {
            Self::Metadata => {
                let value = record.value?.to_vec().into();
                metadata::Record::decode(&value).ok().map(|record| format!("{record:?}"))
            }
            Self::Groups => {
                let record = groups::Record::decode(record.key?, record.value).ok()??;
                Some(format!("{record:?}"))
            }
            Self::Transactions => {
                let record = transactions::Record::decode(record.key?, record.value).ok()??;
                let state = record.transaction.map_or("tombstone".to_owned(), |state| format!("{state:?}"));
                Some(format!("{} = {state}", record.id))
            }
            Self::ShareState => {
                let offset = batch.base_offset().plus(record.offset_delta.into());
                let record = share_state::Record::decode(record.key?, record.value, offset).ok()??;
                Some(format!("{} = {:?}", record.key, record.change))
            }
            Self::Other => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use model::batch::{BatchError, EndTransactionMarker, for_each_record};
    use model::{ProducerEpoch, ProducerId, Timestamp};

    use super::*;

    #[test]
    fn the_directory_determines_the_kind_of_records() {
        let of = |dir: &str| Content::of(&Path::new("/data").join(dir).join("00000000000000000000.log"));
        assert_eq!(of("__cluster_metadata-0"), Content::Metadata);
        assert_eq!(of("__consumer_offsets-49"), Content::Groups);
        assert_eq!(of("__transaction_state-3"), Content::Transactions);
        assert_eq!(of("orders-0"), Content::Other);
    }

    #[test]
    fn a_transaction_marker_is_described_by_its_type() {
        let marker = EndTransactionMarker { commit: false, coordinator_epoch: 0, timestamp: Timestamp(0) };
        let bytes = marker.batch(ProducerId(7), ProducerEpoch(0)).unwrap();
        let batch = Batch::first(&bytes).unwrap();
        let mut found = Vec::new();
        let visit = |record: Record<'_>| {
            found.extend(Content::Other.describe(&batch, &record));
            Ok::<(), BatchError>(())
        };
        for_each_record(&batch, 1000, visit).unwrap();
        assert_eq!(found, ["Abort"]);
    }
}
