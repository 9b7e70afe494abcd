//! A coordinator that is cut off, and does not know of its successor.

use client::protocol::string;
use kafka_protocol::messages::{EndTxnRequest, InitProducerIdRequest};
use model::ErrorCode;

use crate::lab::{Lab, SECOND};

#[test]
fn a_deposed_coordinator_does_not_deny_that_a_transaction_is_open() {
    let lab = Lab::start();
    lab.create("__transaction_state", 1, &[1, 2, 3], &[]);
    let init = InitProducerIdRequest::default().with_transactional_id(Some(string("x").into()));
    let init = init.with_transaction_timeout_ms(60_000);
    lab.within(5 * SECOND, "broker 1 coordinates", || lab.call(1, 4, &init).error_code == 0);
    let producer = lab.call(1, 4, &init);
    let commit = EndTxnRequest::default().with_transactional_id(string("x").into()).with_committed(true);
    let commit = commit.with_producer_id(producer.producer_id).with_producer_epoch(producer.producer_epoch);
    assert_eq!(lab.call(1, 5, &commit).error_code, ErrorCode::InvalidTxnState.code());

    for other in [2, 3, 4] {
        lab.node(1).cut_to(lab.node(other));
        lab.node(other).cut_to(lab.node(1));
    }
    lab.within(15 * SECOND, "broker 2 is elected", || lab.leader(2, "__transaction_state") == Some(2));
    let pending = lab.send(1, 5, &commit);
    lab.world.run_for(SECOND);
    lab.world.heal();
    lab.within(30 * SECOND, "broker 1 responds", || pending.lock().is_some());
    let code = pending.lock().take().unwrap().error_code;
    assert!([ErrorCode::NotCoordinator.code(), ErrorCode::CoordinatorNotAvailable.code()].contains(&code), "{code}");
}
