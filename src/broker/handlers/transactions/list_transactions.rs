//! ListTransactions v0 to v2: the transactional ids whose coordinator is this broker, filtered by state, producer id,
//! duration and a regular expression (KIP-664, KIP-994, KIP-1152; `TransactionStateManager.listTransactionStates`).

use std::collections::BTreeSet;

use coordinator_runtime::coordinator_result;
use kafka_protocol::messages::list_transactions_response::TransactionState;
use kafka_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, ProducerId, Timestamp};
use regex::{Regex, RegexBuilder};
use requests::Authorization;
use requests::FileSlice;
use requests::text::text;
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

/// The maximum size of a compiled regular expression, in bytes.
const REGEX_SIZE_LIMIT: usize = 1 << 20;

/// Regex tokens that start a potentially large character class or combine two classes. A class can need kilobytes of
/// memory, and building a case-insensitive class can take milliseconds. [`REGEX_SIZE_LIMIT`] does not bound this cost,
/// because it is checked only after the classes are built. The number of classes therefore has its own limit.
const CLASS_SYNTAX: [&str; 8] = ["[", r"\p", r"\P", r"\w", r"\W", "&&", "--", "~~"];

/// The maximum number of occurrences of [`CLASS_SYNTAX`] in a regular expression.
const MAX_CLASSES: usize = 100;
const MAX_CLASSES_IGNORING_CASE: usize = 8;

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
    id: Option<Regex>,
}

impl Filter {
    /// Returns `None` if the regular expression is invalid or too large.
    fn of(request: &ListTransactionsRequest, now: Timestamp) -> Option<Self> {
        let pattern = request.transactional_id_pattern.as_deref().filter(|pattern| !pattern.is_empty());
        let id = match pattern {
            None => None,
            Some(pattern) => Some(compile(pattern)?),
        };
        Some(Self {
            producer_ids: request.producer_id_filters.iter().map(|id| ProducerId(id.0)).collect(),
            states: request.state_filters.iter().map(ToString::to_string).collect(),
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
            && self.id.as_ref().is_none_or(|regex| regex.is_match(id))
    }
}

/// Compiles a regular expression, anchored so that it must match the whole transactional id.
fn compile(pattern: &str) -> Option<Regex> {
    let mut flags = pattern.split("(?").skip(1).flat_map(|rest| rest.chars().take_while(char::is_ascii_alphabetic));
    let max_classes = if flags.any(|flag| flag == 'i') { MAX_CLASSES_IGNORING_CASE } else { MAX_CLASSES };
    if CLASS_SYNTAX.into_iter().flat_map(|syntax| pattern.matches(syntax)).count() > max_classes {
        return None;
    }
    let build = |pattern: &str| RegexBuilder::new(pattern).size_limit(REGEX_SIZE_LIMIT).build().ok();
    // Validate the bare pattern first: an unbalanced `)` would close the group that wraps it below.
    build(pattern)?;
    build(&format!(r"\A(?:{pattern})\z"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_regular_expression_matches_whole_ids() {
        let matches = |pattern, id| compile(pattern).map(|regex| regex.is_match(id));
        assert_eq!(matches("a|ab", "ab"), Some(true));
        assert_eq!(matches("a", "ab"), Some(false));
        assert_eq!(matches("a)(b", "ab"), None);
    }

    #[test]
    fn the_number_of_character_classes_is_limited() {
        assert!(compile(&"[ab]".repeat(100)).is_some());
        assert!(compile(&"[ab]".repeat(101)).is_none());
        assert!(compile(&r"\p{Any}".repeat(101)).is_none());
        assert!(compile(&r"(?i)\p{Any}".repeat(9)).is_none());
        assert!(compile(&r"orders\.1|".repeat(200)).is_some(), "a long list of ids should be accepted");
    }
}
