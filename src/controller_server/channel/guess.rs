//! Finds the active controller by trial. A node learns of an election through its metadata log, so it does not while
//! that log's disk stalls. Its broker would then be fenced, and go on leading the partitions of its other disks.
//!
//! A guess is harmless: a controller that is not active refuses every request.

use std::collections::BTreeSet;

use client::Address;
use model::NodeId;

use super::{Controllers, Route};

/// A controller to try.
#[derive(Clone, Copy, Debug)]
pub(super) struct Guess {
    controller: NodeId,
    /// The leader in this node's status. The guess is void once that changes.
    instead_of: Option<NodeId>,
}

impl Controllers {
    /// Sends this node's own requests to the next controller, because the present one has not accepted them for a while.
    pub fn try_next_controller(&self) {
        let instead_of = self.status.borrow().leader;
        let mut others: BTreeSet<NodeId> = self.images.borrow().image.controllers.keys().copied().collect();
        others.extend(self.local.addresses.voters().map(|(id, _)| id));
        others.remove(&self.node_id);
        let present = self.valid_guess().or(instead_of);
        let next = others.iter().find(|id| Some(**id) > present).or(others.first());
        if let Some(&controller) = next.filter(|next| Some(**next) != present) {
            self.guess.send_replace(Some(Guess { controller, instead_of }));
        }
    }

    pub(super) fn guessed_route(&self) -> Option<Route> {
        let node = self.valid_guess()?;
        let (host, port) = self.local.address_of(node)?;
        Some(Route::Remote(Address { node, host, port }))
    }

    /// Returns a future that ends when the leader or the guess is no longer what it is now.
    pub(super) fn next_change_of_route(&self) -> impl Future<Output = ()> + use<> {
        let (mut status, mut guess) = (self.status.clone(), self.guess.subscribe());
        let leader = status.borrow().leader;
        async move {
            tokio::select! {
                biased;
                true = async { status.wait_for(|status| status.leader != leader).await.is_ok() } => {}
                Ok(()) = guess.changed() => {}
                else => std::future::pending().await,
            }
        }
    }

    fn valid_guess(&self) -> Option<NodeId> {
        let guess = (*self.guess.borrow())?;
        let status = self.status.borrow();
        if status.active || status.leader != guess.instead_of {
            // Forget it, or it would be valid again whenever the leader is unknown.
            self.guess.send_if_modified(|guess| {
                *guess = None;
                false
            });
            return None;
        }
        Some(guess.controller)
    }
}
