//! ListTransactions v0 to v2: the transactional ids whose coordinator is this broker, filtered by state, producer id,
//! duration and a regular expression (KIP-664, KIP-994, KIP-1152; `TransactionStateManager.listTransactionStates`).

use std::collections::BTreeSet;

use coordinator_runtime::coordinator_result;
use java_regex::re2::{Alphabet, Pattern};
use kafka_protocol::messages::list_transactions_response::TransactionState;
use kafka_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, ProducerId, Timestamp};
use requests::Authorization;
use requests::FileSlice;
use requests::text::text;
use sorting::Collect as _;
use transactions::{List, State, Transaction};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

/// The state names in Kafka's `TransactionState` enum. The coordinator never writes the last two states to its log.
const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

impl Handle<ListTransactionsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: ListTransactionsRequest,
    ) -> HandlerResponse<ListTransactionsResponse, FileSlice> {
        let error =
            |error: ErrorCode| HandlerResponse::from(ListTransactionsResponse::default().with_error_code(error.code()));
        let Some(filter) = Filter::of(&request, host::clock::now()) else {
            return error(ErrorCode::InvalidRegularExpression);
        };
        let authorization = self.authorization(context);
        let pending = self.transactions.send_to_all(&List);
        let unknown = request.state_filters.into_iter().filter(|state| !STATES.contains(&state.as_str()));
        let response = ListTransactionsResponse::default().with_unknown_state_filters(unknown.collect());
        HandlerResponse::from_future(async move {
            let mut partition_states = Vec::with_capacity(pending.len());
            for pending in pending {
                match coordinator_result(pending).await {
                    Ok(state) => partition_states.push(state),
                    // Skip a `__transaction_state` partition that has moved: the new leader lists those transactions.
                    Err(ErrorCode::NotCoordinator) => {}
                    Err(other) => return error(other),
                }
            }
            match host::task::blocking(move || filter.list(&partition_states, &authorization)).await {
                Ok(listed) => response.with_transaction_states(listed).into(),
                Err(_) => error(ErrorCode::UnknownServerError),
            }
        })
        .await
    }
}

/// The filters of a request. All of them must match.
struct Filter {
    producer_ids: BTreeSet<ProducerId>,
    states: BTreeSet<String>,
    /// If set, only transactions that started before this time match.
    started_before: Option<Timestamp>,
    id: Option<Pattern>,
}

impl Filter {
    /// Returns `None` if the regular expression is invalid or too large.
    fn of(request: &ListTransactionsRequest, now: Timestamp) -> Option<Self> {
        let pattern = request.transactional_id_pattern.as_deref().filter(|pattern| !pattern.is_empty());
        let id = match pattern {
            None => None,
            Some(pattern) => Some(Pattern::new(pattern, Alphabet::Unicode).ok()?),
        };
        Some(Self {
            producer_ids: request.producer_id_filters.iter().map(|id| ProducerId(id.0)).collect_set(),
            states: request.state_filters.iter().map(ToString::to_string).collect_set(),
            started_before: (request.duration_filter >= 0).then(|| now.plus_ms(-request.duration_filter)),
            id,
        })
    }

    fn list(&self, partition_states: &[State], authorization: &Authorization) -> Vec<TransactionState> {
        let all = partition_states.iter().flat_map(State::iter);
        let included = all.filter(|(id, transaction)| {
            self.includes(id, transaction) && authorization.transactional_id(AclOperation::Describe, id)
        });
        let listed = included.map(|(id, transaction)| {
            TransactionState::default()
                .with_transactional_id(text(&**id).into())
                .with_producer_id(transaction.producer.id.0.into())
                .with_transaction_state(text(transaction.state.name()))
        });
        listed.collect()
    }

    fn includes(&self, id: &str, transaction: &Transaction) -> bool {
        (self.producer_ids.is_empty() || self.producer_ids.contains(&transaction.producer.id))
            && (self.states.is_empty() || self.states.contains(transaction.state.name()))
            && self.started_before.is_none_or(|before| transaction.start < before)
            && self.id.as_ref().is_none_or(|pattern| pattern.matches(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_ids_as_in_re2j() {
        let matches = |pattern: &str, id| {
            let request = ListTransactionsRequest::default().with_transactional_id_pattern(Some(text(pattern)));
            Some(Filter::of(&request, Timestamp(0))?.id?.matches(id))
        };
        assert_eq!(matches("a|ab", "ab"), Some(true));
        assert_eq!(matches("a", "ab"), Some(false));
        assert_eq!(matches("a)(b", "ab"), None);
        assert_eq!(matches(r"\Qa.b\E[\w-.]+\pL", "a.b-1.é"), Some(true));
    }
}
