//! Requests that wait for a block of producer ids.

use model::ErrorCode;

use crate::{Effect, EndTxn, InitProducerId, ReplyTo, TransactionalId};

/// A request that waits for a new producer id.
pub(crate) enum Waiting {
    /// The transactional id is new, or the epochs of its producer id are exhausted.
    Init(ReplyTo<InitProducerId>, InitProducerId),
    /// The transaction uses the last epoch of its producer id.
    End(ReplyTo<EndTxn>, EndTxn),
}

impl Waiting {
    pub(crate) fn id(&self) -> &TransactionalId {
        match self {
            Self::Init(_, request) => &request.id,
            Self::End(_, request) => &request.id,
        }
    }

    /// Returns the request's error response.
    pub(crate) fn fail(self, error: ErrorCode) -> Effect {
        match self {
            Self::Init(to, _) => Effect::response(to, Err(error)),
            Self::End(to, _) => Effect::response(to, Err(error)),
        }
    }
}
