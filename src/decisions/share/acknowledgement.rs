//! The acknowledgements in a request (`ShareAcknowledgementBatch`).

use std::ops::Range;

use model::{ErrorCode, Offset};

/// What a member says about a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The offset has no record for the application, for example because it is a transaction marker.
    Gap,
    /// The record was processed.
    Accept,
    /// The record should be delivered again.
    Release,
    /// The record cannot be processed.
    Reject,
    /// The member needs more time (KIP-1222).
    Renew,
}

impl AcknowledgeType {
    /// All types, in the order of their ids.
    pub const ALL: [Self; 5] = [Self::Gap, Self::Accept, Self::Release, Self::Reject, Self::Renew];
}

/// Consecutive offsets with one acknowledge type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    /// The offsets; never empty.
    pub offsets: Range<Offset>,
    /// Their type.
    pub kind: AcknowledgeType,
}

impl Acknowledgement {
    /// Parses the acknowledgement batches of one partition (`KafkaApis.validateAcknowledgementBatches`). Each batch has
    /// a first offset, a last offset, and either one type for all its offsets or one type for each. `may_renew` is the
    /// request's `IsRenewAck`.
    ///
    /// # Errors
    /// INVALID_REQUEST if the batches are out of order, or their types are unknown or do not match the offsets.
    pub fn parse<'a>(
        batches: impl IntoIterator<Item = (i64, i64, &'a [i8])>,
        may_renew: bool,
    ) -> Result<Vec<Self>, ErrorCode> {
        let kind_of = |id: i8| {
            let kind = usize::try_from(id).ok().and_then(|id| AcknowledgeType::ALL.get(id).copied());
            kind.filter(|kind| may_renew || *kind != AcknowledgeType::Renew).ok_or(ErrorCode::InvalidRequest)
        };
        let (mut parsed, mut previous_last) = (Vec::new(), -1);
        for (first, last, types) in batches {
            if first > last || first < previous_last || last == i64::MAX {
                return Err(ErrorCode::InvalidRequest);
            }
            previous_last = last;
            if let [id] = types {
                parsed.push(Self { offsets: Offset(first)..Offset(last + 1), kind: kind_of(*id)? });
                continue;
            }
            if last.abs_diff(first) + 1 != types.len() as u64 {
                return Err(ErrorCode::InvalidRequest);
            }
            let mut start = Offset(first);
            for equal in types.chunk_by(i8::eq) {
                let end = start.plus(equal.len() as i64);
                parsed.push(Self { offsets: start..end, kind: kind_of(equal[0])? });
                start = end;
            }
        }
        Ok(parsed)
    }
}
